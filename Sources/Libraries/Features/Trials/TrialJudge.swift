import Consensus
import Inspection
import Primitives

public struct TrialRuling: Hashable, Sendable {
  public enum Decision: Hashable, Sendable {
    case wait, promote, drop
  }

  public var decision: Decision
  /// A clause with no initial capital and no full stop.
  public var reason: String
  let judgedSeconds: Int
  /// The trial is dropped because requests have failed.
  var blamesRequests: Bool = false
}

/// Evaluates a trial from the nodes' reports. It persists nothing: the nodes keep all steps, so after a failover the new
/// evaluator reaches the same sums.
public struct TrialJudge: Sendable {
  /// A baseline node that began counting later than this, after a restart or partition, has misaligned steps.
  private static let latenessMilliseconds: UInt64 = 5_000

  public let trial: Trial
  private var comparison: TrialComparison?
  private var chain: TrialChain?
  /// The histories reported before the first step was evaluated.
  private var pasts: [NodeName: [TrialAnswer.Count]] = [:]
  private var judgedSteps: Int = 0
  /// For how long the earliest trial node has had the change.
  private var served: Duration = .zero
  /// When each trial node last reported its counts.
  private var heard: [NodeName: Instant]
  /// The reason to drop the trial. Later results do not clear it while it waits to be committed to the Raft log.
  private var harm: String?
  private var blamesRequests: Bool = false

  public init(_ trial: Trial, at now: Instant) {
    self.trial = trial
    heard = trial.lives.mapValues { _ in now }
  }

  public var questions: [NodeName: TrialQuestion] {
    (trial.nodes + trial.baseline.keys).reduce(into: [:]) { questions, node in
      questions[node] = TrialQuestion(
        number: trial.number, firstStep: judgedSteps, wantsPast: judgedSteps == 0 && pasts[node] == nil)
    }
  }

  /// Evaluates the new steps, and decides. Harm drops the trial at once. A promotion needs all steps, enough requests, no
  /// remaining doubt, and requests for every affected pair unless `allowsUntried` is set.
  ///
  /// - Parameters:
  ///   - answers: each node's answer to its entry in `questions`.
  ///   - gone: members that are dead or have left.
  public mutating func rule(on answers: [NodeName: TrialAnswer], gone: Set<NodeName>, _ control: ControlState, at now: Instant)
    -> TrialRuling
  {
    if let object = trial.changedObject(in: control) { return ruling(.drop, "\(object.name) was changed meanwhile") }
    for node in trial.nodes {
      if answers[node]?.ageMilliseconds != nil { heard[node] = now }
      if harm == nil { harm = loss(of: node, answers[node], isGone: gone.contains(node), at: now) }
    }
    let obstacle = harm == nil ? evaluateSteps(answers, gone: gone) : nil
    if let harm { return ruling(.drop, harm, blamesRequests: blamesRequests) }
    if let obstacle { return ruling(.wait, obstacle) }
    guard let comparison, judgedSteps > 0 else { return ruling(.wait, "no step is analyzed yet") }
    let others = comparison.baseline.requests > 0 ? ", \(comparison.baseline.failedText) on the other nodes" : ""
    let counts =
      "\(comparison.candidate.failedText) requests failed or were refused on \(names)\(others)"
      + comparison.latency(on: names, withDifferences: judgedSteps == trial.steps)
    guard judgedSteps == trial.steps else {
      return ruling(.wait, comparison.failures(on: names, doubted: Tally.weakEvidence).map { "inconclusive: \($0)" } ?? counts)
    }
    if let loss = forecast ?? comparison.cutCalls(on: names) {
      return ruling(.drop, "\(loss); if that is intended, apply the change without --trial; \(counts)")
    }
    guard comparison.candidate.requests >= TrialLimits.requestsMin else {
      return ruling(
        .drop,
        "not analyzed: \(comparison.candidate.requests) of \(TrialLimits.requestsMin) requests that it concerns came to \(names)"
      )
    }
    if let doubted = comparison.doubtedAtTheEnd(on: names) { return ruling(.drop, "inconclusive: \(doubted); try it longer") }
    let silent = TrialPair.list(comparison.untried, besides: trial.furtherUncovered)
    let untriedTimeout = TrialPair.list(trial.nodes.flatMap { answers[$0]?.outlasting ?? [] }, besides: 0).map {
      "the new timeout on the streams or connections of \($0) that were open before the trial"
    }
    let gap =
      silent.map { "\($0) had no request on \(names); try it longer or on more nodes" }
      ?? untriedTimeout.map { "\($0); reopen them during a trial" }
    if let gap, !trial.allowsUntried { return ruling(.drop, "not tried: \(gap), or add --allow-untried; \(counts)") }
    let gaps = [silent, untriedTimeout].compactMap(\.self).map { "; not tried: \($0)" }
    return ruling(.promote, "\(counts)\(gaps.joined()); bodies were not compared")
  }

  /// Overrides a promotion if `top` shows an error that began with the change. It waits as long as the trial nodes can.
  ///
  /// - Parameter began: when the trial began, in milliseconds since 1970.
  public func objection(among errors: [ActiveError], since began: UInt64) -> TrialRuling? {
    let services = chain?.changedServices ?? []
    guard let error = errors.first(where: { $0.follows(began, at: services) }) else { return nil }
    return served < .seconds(trial.seconds) + TrialLimits.hold
      ? ruling(.wait, "the promotion waits for an error in top to end: \(error.text)")
      : ruling(.drop, "top has an error that began during the trial: \(error.text)")
  }

  private var forecast: String? {
    guard trial.forecastRefusals > 0 else { return nil }
    return "it would refuse \(trial.forecastRefusals) of the recorded calls, which apply --dry-run lists"
  }

  private var names: String { trial.nodes.map(\.string).joined(separator: ", ") }

  private func ruling(_ decision: TrialRuling.Decision, _ reason: String, blamesRequests: Bool = false) -> TrialRuling {
    TrialRuling(
      decision: decision, reason: reason, judgedSeconds: judgedSteps * TrialLimits.stepSeconds, blamesRequests: blamesRequests)
  }

  /// Says why a trial node can no longer take part; nil if it still can.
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

  /// Detects hung requests, which may end too late to be counted. The pre-trial level allows for long polls.
  private func hanging(_ ofTrialNodes: [TrialAnswer]) -> String? {
    // Each node's series has its count before the trial, and then one count for each step.
    let series = ofTrialNodes.compactMap(\.unanswered).map { $0.prefix(judgedSteps + 1).map(Double.init) }
    let beforeTrial = series.compactMap(\.first).reduce(0, +)
    let during = series.flatMap { $0.dropFirst() }.reduce(0, +)
    let stepsWithHangs = (1...judgedSteps).count { step in series.contains { $0.count > step && $0[step] > 0 } }
    guard stepsWithHangs >= TrialLimits.stepsMin - 1, during > 3 * beforeTrial * Double(judgedSteps),
      during >= max(10, Regression.tolerance * Double(comparison?.candidate.requests ?? 0))
    else { return nil }
    return
      "\(Int(during)) requests on \(names) have had no response for 10 s, beside \(comparison?.candidate.requests ?? 0) that have ended"
  }

  /// Evaluates the steps that all nodes have completed. Returns the reason if it has to wait.
  private mutating func evaluateSteps(_ answers: [NodeName: TrialAnswer], gone: Set<NodeName>) -> String? {
    if judgedSteps == 0 { pasts.merge(answers.compactMapValues(\.past)) { known, _ in known } }
    if let node = trial.nodes.first(where: { answers[$0]?.ageMilliseconds == nil }) { return "waiting for \(node)" }
    let ofTrialNodes = trial.nodes.compactMap { answers[$0] }
    served = .milliseconds(ofTrialNodes.compactMap(\.ageMilliseconds).max() ?? 0)
    if comparison == nil {
      let past = trial.nodes.flatMap { pasts[$0] ?? [] }
      comparison = TrialComparison(scope: trial.scope, past: past, uncovered: trial.uncovered)
    }
    let living = trial.baseline.filter { answers[$0.key] != nil || !gone.contains($0.key) }
    let silent = living.filter { answers[$0.key]?.ageMilliseconds == nil && $0.value > 0 }
    func requests(_ nodes: [NodeName: UInt64]) -> Double { nodes.values.reduce(0) { $0 + Double($1) } }
    if !silent.isEmpty, 5 * requests(silent) >= requests(living) {
      return
        "waiting for \(silent.keys.sorted().map(\.string).joined(separator: ", ")), with a fifth or more of the other requests"
    }
    let age = ofTrialNodes.compactMap(\.ageMilliseconds).min() ?? 0
    let punctual = living.keys.filter { node in
      answers[node]?.ageMilliseconds.map { $0 >= age - min(age, Self.latenessMilliseconds) } ?? false
    }
    let ofBaselineNodes = punctual.compactMap { answers[$0] }
    let withPast = punctual.filter { pasts[$0] != nil }.compactMap { answers[$0] }
    let completedSteps = (ofTrialNodes + ofBaselineNodes).map(\.steps.count).min() ?? 0
    for step in 0..<min(completedSteps, trial.steps - judgedSteps) where harm == nil {
      let tried = ofTrialNodes.flatMap { $0.steps[step] }
      let compared = ofBaselineNodes.flatMap { $0.steps[step] }
      comparison?.observe(trialNodes: tried, others: compared)
      if chain == nil { chain = TrialChain(scope: trial.scope, past: pasts.values.flatMap { $0 }) }
      chain?.observe(tried + withPast.flatMap { $0.steps[step] })
      judgedSteps += 1
      if let failures = comparison?.failures(on: names, doubted: Tally.clearEvidence) {
        harm = failures
        blamesRequests = true
      }
      guard harm == nil, judgedSteps >= TrialLimits.stepsMin else { continue }
      if let comparison, let regression = comparison.regression(on: names, isAtEnd: judgedSteps == trial.steps) {
        harm = regression + comparison.latency(on: names)
      } else {
        harm =
          hanging(ofTrialNodes) ?? comparison?.silence.sentence(on: names).map { "not analyzed: \($0)" } ?? chain?.regression
      }
    }
    return nil
  }
}
