import Inspection
import Primitives

/// Detects calls that cease on the trial nodes, since refused connections and TLS errors cause no failed requests.
struct TrialSilence: Sendable {
  /// Requests in a step just before the trial.
  private let usual: [TrialPair: UInt64]
  /// The busy pairs that the change concerns.
  private let watched: [TrialPair]
  private var steps: [PairCalls.ByPair] = []
  /// For each watched pair seen on the other nodes, whether it was still active there in the last step.
  private var goesOn: [TrialPair: Bool] = [:]

  init(scope: TrialScope, past: [TrialAnswer.Count]) {
    let usual: [TrialPair: UInt64] = past.reduce(into: [:]) { $0[$1.pair, default: 0] += UInt64($1.pace ?? 0) }
    self.usual = usual
    watched = usual.filter { $0.value >= TrialLimits.busyRequestsMin && scope.contains($0.key) }.keys.sorted()
  }

  mutating func observe(trialNodes: PairCalls.ByPair, others: PairCalls.ByPair) {
    steps = Array(steps.suffix(TrialLimits.stepsMin - 1)) + [trialNodes]
    for pair in watched {
      let isHeard = (others[pair]?.tally.requests ?? 0) > 0
      if isHeard || goesOn[pair] != nil { goesOn[pair] = isHeard }
    }
  }

  /// Describes a pair whose traffic has stopped, unless it stopped on the other nodes too or moved to another pair.
  func sentence(on nodes: String) -> String? {
    guard steps.count == TrialLimits.stepsMin, let pair = watched.first(where: hasStoppedOnlyOnTrialNodes) else { return nil }
    let seconds = TrialLimits.stepsMin * TrialLimits.stepSeconds
    let elsewhere = goesOn[pair] == true ? ", while it goes on at the other nodes" : ""
    return "\(pair.text) was busy on \(nodes) before the trial and has had no request there for \(seconds) s\(elsewhere)"
  }

  private func hasStoppedOnlyOnTrialNodes(_ pair: TrialPair) -> Bool {
    let hasStoppedElsewhere: Bool = goesOn[pair] == false
    return pace(of: pair) == 0 && !hasStoppedElsewhere && !hasMoved(pair)
  }

  /// The pair that has ceased while `pair` has appeared.
  func predecessor(of pair: TrialPair) -> TrialPair? {
    usual.filter { $0.value > 0 && $0.key.isSibling(of: pair) && pace(of: $0.key) < Double($0.value) / 4 }
      .max { ($0.value, $0.key) < ($1.value, $1.key) }?.key
  }

  /// The pair's average requests in the last few steps on the trial nodes.
  private func pace(of pair: TrialPair) -> Double {
    steps.reduce(0.0) { $0 + Double($1[pair]?.tally.requests ?? 0) } / Double(max(1, steps.count))
  }

  /// Whether the pair's calls have moved to another pair. A quarter suffices, since `usual` is an overestimate.
  func hasMoved(_ pair: TrialPair) -> Bool {
    guard (usual[pair] ?? 0) >= TrialLimits.busyRequestsMin else { return false }
    let siblings = Set(steps.flatMap { $0.keys }).filter { $0.isSibling(of: pair) }.sorted()
    var gain: Double = 0
    for sibling in siblings { gain += max(0, pace(of: sibling) - Double(usual[sibling] ?? 0)) }
    return 4 * gain >= Double(usual[pair] ?? 0)
  }
}

extension TrialPair {
  /// Whether a change could move calls between the two pairs, which requires that the same end counts them.
  fileprivate func isSibling(of other: TrialPair) -> Bool {
    self != other && countingEnd == other.countingEnd
  }

  /// The pair reduced to the end that counts the calls, since a change can replace the other end.
  var countingEnd: TrialPair {
    side == .received ? TrialPair(side, from: Self.nowhere, to: called) : TrialPair(side, from: caller, to: Self.nowhere)
  }
}
