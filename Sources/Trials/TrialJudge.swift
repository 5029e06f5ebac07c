import Consensus
import Inspection
import Primitives

public struct TrialRuling: Hashable, Sendable {
  public enum Decision: Hashable, Sendable {
    case wait, promote, drop
  }

  public var decision: Decision
  /// Without a capital and a full stop.
  public var reason: String
  let judgedSeconds: Int
  /// The trial is dropped because requests have failed.
  var blamesRequests: Bool = false
}

/// Judges one trial by the answers of the nodes. It stores nothing: the nodes keep all steps, so a successor asks for them and
/// reaches the same sums.
public struct TrialJudge: Sendable {
  /// A node of the baseline that began to count so much later, after a restart or a partition, has other steps.
  private static let latenessMilliseconds: UInt64 = 5_000

  public let trial: Trial
  private var evidence: TrialEvidence?
  private var judgedSteps: Int = 0
  private var heard: [NodeName: Instant]
  /// Stands until the log has it, whatever comes later.
  private var harm: String?
  private var blamesRequests: Bool = false

  public init(_ trial: Trial, at now: Instant) {
    self.trial = trial
    heard = trial.lives.mapValues { _ in now }
  }

  public var questions: [NodeName: TrialQuestion] {
    trial.lives.merging(trial.baseline) { life, _ in life }.mapValues { _ in
      TrialQuestion(trial: trial.number, from: judgedSteps, wantsPast: evidence == nil)
    }
  }

  /// - Parameters:
  ///   - answers: to `questions`.
  ///   - gone: members that are dead or have left.
  public mutating func rule(on answers: [NodeName: TrialAnswer], gone: Set<NodeName>, _ control: ControlState, at now: Instant)
    -> TrialRuling
  {
    if let object = trial.changedObject(in: control) { return ruling(.drop, "\(object.name) was changed meanwhile") }
    for node in trial.nodes {
      if answers[node]?.ageMilliseconds != nil { heard[node] = now }
      if harm == nil { harm = loss(of: node, answers[node], isGone: gone.contains(node), at: now) }
    }
    let obstacle = harm == nil ? take(answers, gone: gone) : nil
    if let harm {
      var dropped = ruling(.drop, harm)
      dropped.blamesRequests = blamesRequests
      return dropped
    }
    if let obstacle { return ruling(.wait, obstacle) }
    guard let evidence, judgedSteps > 0 else { return ruling(.wait, "no step is analyzed yet") }
    let others = evidence.baseline.requests > 0 ? ", \(evidence.baseline.failedText) on the other nodes" : ""
    let counts = "\(evidence.candidate.failedText) requests failed or were refused on \(names)\(others)"
    guard judgedSteps == trial.steps else {
      return ruling(.wait, evidence.worst(on: names).map { "inconclusive: \($0.sentence)" } ?? counts)
    }
    guard evidence.candidate.requests >= TrialLimits.requestsMin else {
      return ruling(
        .drop,
        "not analyzed: \(evidence.candidate.requests) of \(TrialLimits.requestsMin) requests that it concerns came to \(names)")
    }
    return ruling(.promote, counts)
  }

  private var names: String { trial.nodes.map(\.string).joined(separator: ", ") }

  private func ruling(_ decision: TrialRuling.Decision, _ reason: String) -> TrialRuling {
    TrialRuling(decision: decision, reason: reason, judgedSeconds: judgedSteps * TrialLimits.stepSeconds)
  }

  private func loss(of node: NodeName, _ answer: TrialAnswer?, isGone: Bool, at now: Instant) -> String? {
    if let answer {
      if answer.life != trial.lives[node] { return "the trial node \(node) has crashed or was restarted" }
      if let trouble = answer.trouble { return "the trial node \(node) is not ready: \(trouble)" }
      if answer.ageMilliseconds != nil, answer.served != trial.number {
        return "no verdict came in time, and \(node) has gone back to the configuration by itself"
      }
    } else if isGone {
      return "the trial node \(node) has crashed, was stopped or is cut off"
    }
    guard now - (heard[node] ?? now) >= TrialLimits.silence else { return nil }
    return "the trial node \(node) \(answer == nil ? "does not answer" : "does not get to serve the change")"
  }

  /// Judges the steps that all have closed. Returns what keeps it from that.
  private mutating func take(_ answers: [NodeName: TrialAnswer], gone: Set<NodeName>) -> String? {
    if let node = trial.nodes.first(where: { answers[$0]?.ageMilliseconds == nil }) { return "waiting for \(node)" }
    let own = trial.nodes.compactMap { answers[$0] }
    if evidence == nil { evidence = TrialEvidence(scope: trial.scope, past: own.flatMap { $0.past ?? [] }) }
    let living = trial.baseline.filter { answers[$0.key] != nil || !gone.contains($0.key) }
    let silent = living.filter { answers[$0.key]?.ageMilliseconds == nil && $0.value > 0 }
    func requests(_ nodes: [NodeName: UInt64]) -> Double { nodes.values.reduce(0) { $0 + Double($1) } }
    if !silent.isEmpty, 5 * requests(silent) >= requests(living) {
      return
        "waiting for \(silent.keys.sorted().map(\.string).joined(separator: ", ")), with a fifth or more of the other requests"
    }
    let age = own.compactMap(\.ageMilliseconds).min() ?? 0
    let others = living.keys.compactMap { answers[$0] }.filter { answer in
      answer.ageMilliseconds.map { $0 >= age - min(age, Self.latenessMilliseconds) } ?? false
    }
    let closed = (own + others).map(\.steps.count).min() ?? 0
    for step in 0..<min(closed, trial.steps - judgedSteps) where harm == nil {
      evidence?.observe(
        trialNodes: TrialEvidence.sum(own.flatMap { $0.steps[step] }),
        others: TrialEvidence.sum(others.flatMap { $0.steps[step] }))
      judgedSteps += 1
      if let worst = evidence?.worst(on: names), worst.doubt >= Judge.takeBackDoubt {
        (harm, blamesRequests) = (worst.sentence, true)
      }
      if harm == nil, let silent = evidence?.silence.sentence(on: names) { harm = "not analyzed: \(silent)" }
    }
    return nil
  }
}
