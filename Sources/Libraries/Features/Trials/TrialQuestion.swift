import Inspection
import Telemetry

/// A query sent to a node, either to plan a trial or to poll a running one.
public struct TrialQuestion: Hashable, Sendable, Codable {
  /// Before a trial: asks for the recent requests in this scope.
  var scope: [TrialScope.Pattern]?
  /// During a trial: asks for its closed steps from `firstStep` on.
  var number: UInt64?
  var firstStep: Int = 0
  var wantsPast: Bool = false

  public var isBeforeTrial: Bool { scope != nil }
}

extension TrialQuestion {
  public init(about scope: TrialScope) { self.init(scope: scope.patterns) }
}

public struct TrialAnswer: Hashable, Sendable, Codable {
  struct Count: Hashable, Sendable, Codable {
    let pair: TrialPair
    let tally: Tally
    /// Set only in `past`: the counts for the last 10 to 20 s, and the request count of the busier time step in them.
    var latest: Tally?
    var pace: UInt32?
    /// The successes among `latest`.
    var latestSuccesses: UInt64?
    /// Nil in `pairs`.
    var answers: AnswerCounts?
    /// Responses and connections that a timeout of the configuration has cut; nil for none.
    var cuts: UInt32?
  }

  /// The incarnation of the node's process.
  private(set) var life: UInt64 = 0
  /// The trial whose change the node serves.
  private(set) var served: UInt64?
  /// Why the node is not ready.
  private(set) var trouble: String?
  /// Recent requests in the scope, by side, and all recent requests.
  var requests: [UInt64] = []
  var allRequests: UInt64 = 0
  /// Set before a trial: the pairs of the scope whose calls have worked recently.
  var pairs: [Count]?
  /// The time since the node began counting for the trial; nil if it has not begun.
  var ageMilliseconds: UInt64?
  var steps: [[Count]] = []
  /// Before the trial and at the end of each step, the requests that had been without a response for 10 to 20 s.
  var unanswered: [UInt32]?
  /// Set after the last step: the pairs affected by a new timeout that have a stream or connection predating the trial.
  var outlasting: [TrialPair]?
  /// The last ten minutes before the trial.
  var past: [Count]?

  public mutating func add(life: UInt64, served: UInt64?, trouble: String?) {
    self.life = life
    self.served = served
    self.trouble = trouble
  }

  /// A worker node's answer without its claims about calls between other namespaces.
  public func confined(to namespaces: Set<String>) -> TrialAnswer {
    func own(_ counts: [Count]) -> [Count] {
      counts.filter { namespaces.contains(($0.pair.side == .received ? $0.pair.called : $0.pair.caller).namespace) }
    }
    var answer = self
    answer.steps = steps.map(own)
    answer.past = past.map(own)
    answer.pairs = pairs.map(own)
    return answer
  }
}
