import Primitives

/// The next state of a release. It follows from the record and the nodes' counts alone, so a successor of the leader decides alike.
public struct ReleaseDecision: Sendable {
  /// What is known of the cluster when a release is judged.
  public struct Facts: Sendable {
    /// In milliseconds since 1970.
    public var now: UInt64
    /// The Service's selector; empty if there is none.
    public var selector: Release.Selector
    public var hasHealthyCandidate: Bool = true
    /// The workload stops on each side, as far as the evaluating node has seen them.
    public var stops: (baseline: WorkloadStops, candidate: WorkloadStops) = (WorkloadStops(), WorkloadStops())
    /// The damage to calls that `SelectorForecast` predicts for a promotion, and for a rollback.
    public var harmOfPromotion: String?
    public var harmOfRollback: String?
    /// The errors that `top` shows. They matter only for a promotion.
    public var errors: [ActiveError] = []
    /// The Service and the candidate's workloads, as errors name them.
    public var service: String = ""
    public var candidates: Set<String> = []
    /// Each node's counts for the time steps after `Release.judged`.
    public var reports: [String: ReleaseReport] = [:]
    /// Members that were asked and have not answered.
    public var silent: Set<String> = []

    public init(now: UInt64, selector: Release.Selector) {
      self.now = now
      self.selector = selector
    }
  }

  /// The release with its current statistics and status message.
  public private(set) var release: Release
  /// Whether `release` must be written to the Raft log, provided that the stored record is still the one evaluated.
  public private(set) var needsEntry: Bool = false

  private let plan: ReleasePlan
  private let facts: Facts

  public init(_ stored: Release, _ plan: ReleasePlan, _ facts: Facts) {
    release = stored
    self.plan = plan
    self.facts = facts
    followSelector()
    // The facts describe the stored candidate, so a new candidate is not evaluated until the next round.
    if release.phase.isUnderWay, release.began == stored.began {
      addSteps()
      judge()
    }
    let isMoved =
      (release.phase, release.weight, release.began, release.written, release.unhealthySince, release.heldSince)
      != (stored.phase, stored.weight, stored.began, stored.written, stored.unhealthySince, stored.heldSince)
    needsEntry =
      isMoved || release.changed != stored.changed || release.judged >= stored.judged + InspectionLimits.unrecordedStepsMax
  }

  private mutating func followSelector() {
    let selector = facts.selector
    let effect = release.effect(of: selector)
    release.written = selector
    switch effect {
    case .nothing, .isHeldBack: break
    case .resets: release = Release(canary: release.canary, selector: selector)
    case .begins: release.begin(selector, at: facts.now)
    case .returns:
      release.isReverted = release.phase == .failed
      guard release.phase.isUnderWay else { return }
      release.end(isPromoted: false, because: "the Service selects \(release.names.baseline) again", at: facts.now)
    }
  }

  private mutating func addSteps() {
    let current = CallSeriesSteps.step(at: facts.now).number
    var sums: [UInt64: ReleaseStep] = [:]
    for (node, report) in facts.reports.sorted(by: { $0.key < $1.key }) {
      for step in report.steps where step.number > release.judged && step.number < current {
        sums[step.number, default: ReleaseStep(number: step.number)].add(step)
        release.callers[node, default: 0] &+= step.attempts
      }
    }
    for step in sums.values.sorted(by: { $0.number < $1.number }) {
      release.judges.observe(step, failureLimit: plan.failureLimit)
      release.judged = step.number
      if step.isWorse { release.worseStep = step.number }
    }
  }

  /// Takes the release back, lets it wait, raises its weight or promotes it.
  /// The first of the following rules that applies wins.
  private mutating func judge() {
    let verdict = verdict
    // Clear the hold. It lasts only if `hold` renews it below.
    let heldSince: UInt64? = release.heldSince.take()
    let stopped = namesIfSignificant(stoppedNodes).map { "\(stop(of: $0)); \(verdict.sentence)" }
    if verdict.decision == .takeBack { return takeBack(because: verdict.sentence) }
    if let reason = stopped ?? crashes { return takeBack(because: reason) }
    // The candidate must run for a whole interval without stopping.
    if facts.stops.candidate.count > facts.stops.baseline.count {
      release.changed = max(release.changed, facts.stops.candidate.latest)
    }
    if plan.isSuspended {
      if release.phase != .waiting { release.move(to: .waiting, weight: release.weight, at: facts.now) }
      release.message = "the Canary is suspended"
      release.unhealthySince = nil
      return
    }
    guard facts.hasHealthyCandidate else { return awaitEndpoint() }
    if plan.skipsAnalysis { return promote(because: "the analysis was skipped") }
    if release.phase == .waiting || release.unhealthySince != nil {
      release.unhealthySince = nil
      return raise(to: max(release.weight, plan.weights[0]))
    }
    if verdict.decision == .object, namesIfSignificant(facts.silent) == nil {
      hold(by: verdict.sentence, since: heldSince, isLasting: isStillWorse || !stoppedNodes.isEmpty)
    } else if let reason = reasonToWait(verdict) {
      release.message = withStops(reason)
    } else if let next = plan.weights.first(where: { $0 > release.weight }) {
      raise(to: next)
    } else if let error = facts.errors.first(where: { concernsCandidate($0) }) {
      hold(by: "the promotion waits for an error in top to end: \(error.text)", since: heldSince, isLasting: true)
    } else {
      promote(because: verdict.sentence + reservations)
    }
  }

  private mutating func takeBack(because reason: String) {
    guard let harm = facts.harmOfRollback else { return release.end(isPromoted: false, because: reason, at: facts.now) }
    release.message = "the rollback waits: \(harm); \(reason)"
  }

  /// An objection may never clear, as when a node has stopped calling the candidate. So it ends the release at the deadline.
  private mutating func hold(by objection: String, since: UInt64?, isLasting: Bool) {
    let began: UInt64 = since ?? facts.now
    release.heldSince = began
    release.message = withStops(objection)
    guard isLasting, elapsed(since: began) >= plan.deadline else { return }
    takeBack(because: "it could not go on for \(plan.deadline.components.seconds) s: \(release.message)")
  }

  /// Whether the candidate was worse in a step within the last half of the deadline. An objection from a warm-up takes many good
  /// calls to clear, and is no reason for a rollback meanwhile.
  private var isStillWorse: Bool {
    let now: UInt64 = CallSeriesSteps.step(at: facts.now).number
    return .seconds(Double(now - min(now, release.worseStep + 1)) * CallSeriesSteps.seconds) <= plan.deadline / 2
  }

  private var stoppedNodes: Set<String> { Set(facts.reports.filter(\.value.hasStopped).keys) }

  private func stop(of nodes: String) -> String {
    "\(nodes) stopped calling \(release.names.candidate) because of its failures there"
  }

  private func withStops(_ message: String) -> String {
    stoppedNodes.isEmpty ? message : "\(message); \(stop(of: Self.list(Array(stoppedNodes))))"
  }

  /// A new error in a dependency may be the candidate's fault, unless it shows in calls on which the versions were compared.
  private func concernsCandidate(_ error: ActiveError) -> Bool {
    let compared = release.judges.peers.sharedServices.union([facts.service])
    let isOnlyAtCandidates = !error.workloads.isEmpty && error.workloads.isSubset(of: facts.candidates)
    if isOnlyAtCandidates { return true }
    return error.follows(release.began, at: [facts.service]) && error.failing.isDisjoint(with: compared)
  }

  /// Describes the differences too small to block the release, and what was not compared.
  private var reservations: String {
    let (old, new) = release.names
    let sums = release.judges.regressions
    // Leave out the failures, since the verdict already begins with them.
    var text = sums.candidate.withoutFailures.differences("on \(new)", beside: sums.baseline, "on \(old)")
    for direction in ReleasePeers.Direction.allCases {
      let names = release.judges.peers.untried(direction)
      if !names.isEmpty { text += "; only \(old) \(direction == .inbound ? "was called by" : "called") \(Self.list(names))" }
    }
    for (name, factor) in release.judges.peers.amplified(at: release.weight).prefix(InspectionLimits.namedNodesMax) {
      text += "; \(new) calls \(name) about \(factor) times as often for each request"
    }
    return "\(text); bodies were not compared"
  }

  private mutating func promote(because reason: String) {
    guard let harm = facts.harmOfPromotion else { return release.end(isPromoted: true, because: reason, at: facts.now) }
    release.message = "the promotion waits: \(harm)"
    release.unhealthySince = nil
  }

  private mutating func raise(to weight: Int) {
    release.move(to: .progressing, weight: weight, at: facts.now)
    release.message = reasonToWait(verdict) ?? verdict.sentence
  }

  private mutating func awaitEndpoint() {
    let since = release.unhealthySince ?? facts.now
    let lack = "\(release.names.candidate) has no healthy endpoint"
    guard elapsed(since: since) < plan.deadline else {
      return release.end(isPromoted: false, because: "\(lack) after \(plan.deadline.components.seconds) s", at: facts.now)
    }
    release.unhealthySince = since
    release.message = "\(lack), and gets no requests"
  }

  private var verdict: Verdict { release.judges.verdict(at: release.weight, plan, release.names) }

  private var crashes: String? {
    let (baseline, candidate): (WorkloadStops, WorkloadStops) = facts.stops
    guard !plan.skipsAnalysis, candidate.isCrashing(beside: baseline) else { return nil }
    return
      "the workloads of \(release.names.candidate) have stopped \(candidate.count) times, and those of \(release.names.baseline) \(baseline.count) times"
  }

  private func reasonToWait(_ verdict: Verdict) -> String? {
    if let silent = namesIfSignificant(facts.silent) {
      return "no counts from \(silent), which made a fifth of the requests or more; forget nodes that are gone for good"
    }
    if verdict.decision != .goOn { return verdict.sentence }
    // Evaluations are only roughly a step apart. Without this tolerance, every other interval would take a step longer.
    guard elapsed(since: release.changed) + .seconds(CallSeriesSteps.seconds / 5) < plan.interval else { return nil }
    return "the interval of \(plan.interval.components.seconds) s has not passed; \(verdict.sentence)"
  }

  /// Names those of the given nodes that made calls, if together they made at least a fifth of the attempts.
  private func namesIfSignificant(_ nodes: Set<String>) -> String? {
    let attemptsByNode = release.callers.filter { nodes.contains($0.key) }
    let part = attemptsByNode.values.reduce(0.0) { $0 + Double($1) }
    let whole = release.callers.values.reduce(0.0) { $0 + Double($1) }
    return part > 0 && part * 5 >= whole ? Self.list(Array(attemptsByNode.keys)) : nil
  }

  private func elapsed(since moment: UInt64) -> Duration { .milliseconds(facts.now - min(facts.now, moment)) }

  private static func list(_ nodes: [String]) -> String { nodes.sorted().listed(atMost: InspectionLimits.namedNodesMax) }
}
