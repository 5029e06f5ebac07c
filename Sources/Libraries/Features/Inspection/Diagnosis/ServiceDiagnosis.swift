import Telemetry

/// Finds what is wrong with the calls to one service, and where.
struct ServiceDiagnosis: Sendable {
  /// The most scopes reported for one symptom of one service; nobody reads more.
  private static let placesMax: Int = 3
  /// The time that a service's first long polls get to succeed. It must be a histogram bucket bound.
  private static let patienceSeconds: Double = 30

  /// The calls as counted by the callers' nodes, and as counted by the service's own nodes.
  private let sent: [CallBreakdown.Row]
  private let received: [CallBreakdown.Row]
  private let breakdown: CallBreakdown
  private let circumstances: CallCircumstances
  /// The services that have callers themselves, and so may pass the requests of strangers on.
  private var innerServices: Set<CallParty> { circumstances.calledServices }

  init(_ rows: [CallBreakdown.Row], of breakdown: CallBreakdown, _ circumstances: CallCircumstances) {
    self.circumstances = circumstances
    sent = rows.filter { !$0.source.isReceived }
    received = rows.filter(\.source.isReceived)
    self.breakdown = breakdown
  }

  var findings: [CallFinding] {
    Symptom.all.reduce(into: []) { found, symptom in
      // Report only one slowness symptom, since they mostly overlap.
      if symptom.isSlowness, found.contains(where: \.symptom.isSlowness) { return }
      found += findings(of: symptom)
    }
  }

  /// The `Symptom.bound` of each row of `sent`. It is computed once for each pair and result.
  private func durationBounds(for symptom: Symptom) -> [Double?] {
    var cache: [CallPair: [CallResult: Double?]] = [:]
    return sent.map { row -> Double? in
      let pair = row.source.pair
      if let bound = cache[pair, default: [:]][row.result] { return bound }
      let bound = symptom.bound(for: row.result, breakdown.usual[pair])
      cache[pair, default: [:]][row.result] = .some(bound)
      return bound
    }
  }

  /// Finds the scope that best explains the symptom, sets its calls aside, and repeats that with the remaining calls.
  private func findings(of symptom: Symptom) -> [CallFinding] {
    let bounds: [Double?] = durationBounds(for: symptom)
    let isSeen = zip(sent, bounds).contains { row, bound in
      bound.map { bound in row.periods.contains { $0.count(above: bound) > 0 } } == true
    }
    guard isSeen else { return [] }
    let all = zip(sent, bounds).map { JudgedRow($0, symptom, badAbove: $1) }
    var rest = all
    var found: [CallFinding] = []
    for _ in 0..<Self.placesMax where rest.tally(0..<CallBreakdown.Row.minute).failures > 0 {
      let place = FaultScope(of: rest)
      if let finding = CallFinding(symptom, at: place, among: rest).flatMap({ confirmed($0, among: all) }) {
        found.append(finding)
      }
      guard let place else { break }
      // Also drop calls of unknown scope, which may lie in it: those from before a path was known to fail.
      rest.removeAll { !place.excludes($0.source) }
    }
    return found
  }

  /// Completes a finding with its baseline, its impact and whether the network is to blame. Nil if the calls are no fault.
  private func confirmed(_ suspected: CallFinding, among all: [JudgedRow]) -> CallFinding? {
    var finding = suspected
    if let regression = finding.symptom.regression {
      finding.usual = usual(ifWorse: finding, by: regression, among: all)
    }
    // A caller that makes many calls for each request can fail by a rare fault. The failed requests then lead here.
    let isRare: Bool = finding.tally.share < HealthRules.failedShareMin
    let impactIfRare: CallFinding.Impact? = finding.result.answer == .failure && !finding.symptom.isSlowness ? .unproven : nil
    guard let impact = isRare ? impactIfRare : impact(of: finding, among: all) else { return nil }
    finding.impact = impact == .unproven || finding.losesCalls ? impact : .degraded
    guard !finding.result.isOpaque else { return finding }
    finding.isAnsweredInTime = isAnsweredInTime(finding)
    if finding.isAnsweredInTime || isLateAtUnheardNode(finding) { finding.isOfNetwork = true }
    return finding
  }

  /// Returns nil for calls that are no fault.
  private func impact(of finding: CallFinding, among all: [JudgedRow]) -> CallFinding.Impact? {
    switch finding.symptom {
    case .refusal: finding.service.kind != .gateway || costsSuccesses(refusals: finding, among: all) ? .loss : .unproven
    case .noEndpoint where finding.hasPaused && finding.tally.share < 1: nil
    case .failure, .networkFailure, .noEndpoint: finding.noticed >= HealthRules.failuresMin || finding.isLasting ? .loss : nil
    case .silence where hasNoSuccess(finding) || hasFallenSilent(finding): .loss
    case .silence: finding.result.isOpaque ? .unproven : nil
    case .lostSuccesses: impact(ofUnsuccessful: finding, among: all)
    case .slowMajority where !finding.isLasting || finding.tally.share < HealthRules.majority: nil
    case .slowTail, .slowMajority: finding.usual == nil ? nil : .degraded
    }
  }

  /// Whether a gateway refuses calls that used to succeed, and not just strangers. Lost paths count only after a change of the
  /// configuration, since nothing else removes a route.
  private func costsSuccesses(refusals finding: CallFinding, among all: [JudgedRow]) -> Bool {
    let hasLostRoute: Bool = hasLostPaths(finding) && circumstances.onsets.change(before: finding) != nil
    return hasLostRoute || hasDisplacedSuccesses(finding, among: all)
  }

  /// Weighs 3xx, 4xx and cancelled calls, which a healthy service has too.
  private func impact(ofUnsuccessful finding: CallFinding, among all: [JudgedRow]) -> CallFinding.Impact? {
    guard finding.usual != nil || hasNoSuccess(finding) else { return finding.result.answer == .failure ? .unproven : nil }
    let isFrequent = finding.tally.share >= HealthRules.rejectedShareMax
    if finding.result.answer == .failure { return isFrequent ? .loss : .degraded }
    guard finding.usual != nil else { return .degraded }
    let mayBeScan = finding.callers.allSatisfy { $0.kind != .service || innerServices.contains($0) }
    let isConfinedToServers: Bool = finding.place?.dimension.isOfServers == true
    if mayBeScan, !isConfinedToServers, !hasLostPaths(finding),
      !hasDisplacedSuccesses(finding, among: all)
    {
      let hasBegunWithChange: Bool = circumstances.onsets.change(before: finding) != nil
      return finding.result.status == 429 || hasBegunWithChange ? .degraded : .unproven
    }
    guard isFrequent else { return .degraded }
    return finding.service.kind != .gateway && finding.callers.isSubset(of: innerServices) ? .innerLoss : .loss
  }

  /// The summed baselines of the callers whose calls have become worse; nil if there are none.
  /// Baselines are not kept by route or replica, so all of a caller's calls are compared.
  private func usual(ifWorse finding: CallFinding, by regression: Regression, among all: [JudgedRow]) -> Tally? {
    let pairs = Set(finding.badRows.map(\.source.pair))
    var sum = Tally()
    for (pair, rows) in Dictionary(grouping: all, by: \.source.pair) where pairs.contains(pair) {
      guard let usual = breakdown.usual[pair] else { continue }
      let bound: Double = rows.compactMap(\.bound).max() ?? 0
      let before = regression.isAboutTime ? usual.answers.tally(slowerThan: bound) : regression.tally(of: usual.answers)
      let now = rows.tally(finding.periods)
      // If the bad calls are confined to a few servers or to paths that used to succeed, half the usual evidence is enough.
      let isLocated: Bool = finding.place?.dimension.isOfServers == true || (!regression.isAboutTime && hasLostPaths(finding))
      let isConfined: Bool = isLocated && regression.isClear(finding.tally, after: before)
      let isNotableThere: Bool = isConfined && now.evidence(beside: before) >= Tally.notableEvidence
      guard isNotableThere || regression.isClear(now, after: before) else { continue }
      sum.add(before)
    }
    return sum.requests > 0 ? sum : nil
  }

  /// Whether most rejections are on paths that no longer succeed. A proxy names a rejection's path only if that path used to succeed.
  private func hasLostPaths(_ finding: CallFinding) -> Bool {
    let named: [JudgedRow] = finding.rows.filter { !["", FailingPaths.others].contains($0.source.path) }
    let working = Set(
      named.filter { $0.result.answer == .success && $0.tally(finding.periods).requests > 0 }.map(\.source.path))
    // An expired session or an exceeded limit is the state of one client, who may be the only one on a path.
    let lost: [JudgedRow] = named.filter { !working.contains($0.source.path) && ![401, 429].contains($0.result.status) }
    return 2 * lost.tally(finding.periods).failures > finding.tally.failures
  }

  /// A scanner adds rejected requests on top of the usual successes, whereas a fault replaces successes with rejections.
  private func hasDisplacedSuccesses(_ finding: CallFinding, among all: [JudgedRow]) -> Bool {
    let pairs = Set(finding.badRows.map(\.source.pair))
    let rows = all.filter { pairs.contains($0.source.pair) }
    let usual = pairs.compactMap { breakdown.usual[$0] }.reduce(CallBaseline()) { $0.adding($1) }
    // The pair's first period has calls for only a part of its time.
    let isNew = rows.tally(finding.periods.count..<CallBreakdown.Row.periodCount).requests == 0
    let end = min(CallBreakdown.Row.minute, finding.periods.count - (isNew ? 1 : 0))
    // No success is lost after all callers have left.
    let periods = (0..<end).drop { rows.tally($0..<($0 + 1)).requests == 0 }
    let tally = rows.tally(periods)
    let successes = Double(rows.filter { $0.result.answer == .success }.tally(periods).requests)
    guard usual.answers.successes > 0 else { return successes == 0 && tally.failures >= HealthRules.requestsMin }
    let secondsLeftInStep =
      periods.contains(0) ? Double(CallBreakdown.Row.minute) * CallSeriesSteps.seconds - breakdown.seconds : 0
    let seconds = Double(periods.count) * CallSeriesSteps.seconds - secondsLeftInStep
    let expectedSuccesses = Double(usual.successesAnHour) * seconds / 3600
    let expectedRejections = usual.callsASecond * seconds - expectedSuccesses
    let addedRejections = Double(tally.requests) - successes - expectedRejections
    let lostSuccesses = expectedSuccesses - successes
    // The loss must be in proportion to the bad calls, and beyond three standard deviations of the expected count.
    let lostShareMin: Double = max(HealthRules.lostShareMin, tally.share * 0.75)
    let significantLoss: Double = max(expectedSuccesses * lostShareMin, 3 * expectedSuccesses.squareRoot())
    return lostSuccesses > significantLoss && addedRejections > lostSuccesses / 4
  }

  /// Whether the service or replica has no successful calls at all. One that has never worked has no baseline to compare with.
  private func hasNoSuccess(_ finding: CallFinding) -> Bool {
    guard !finding.result.isOpaque, finding.result.answer != .redirect,
      finding.rows.allSatisfy({ $0.result.answer != .success || $0.tally(finding.periods).requests == 0 })
    else { return false }
    if let place = finding.place { return place.dimension.isOfServers }
    guard finding.rows.allSatisfy({ (breakdown.usual[$0.source.pair]?.answers.successes ?? 0) == 0 }) else { return false }
    guard finding.symptom != .silence else {
      return finding.badRows.contains { $0.row.periods[0].count(above: Self.patienceSeconds * 1000) > 0 }
    }
    let earlier = (Int(Self.patienceSeconds / CallSeriesSteps.seconds) + 1)..<CallBreakdown.Row.periodCount
    // Constant 404s may be normal, as for a denylist lookup, and so may an idle stream.
    let isCancelledOrLimited: Bool = [0, 429].contains(finding.result.status) && finding.result.kind == .request
    return isCancelledOrLimited && finding.tally.failures >= HealthRules.requestsMin
      && finding.rows.tally(earlier).failures > 0
  }

  /// Whether a server that used to answer in time now leaves its callers waiting, and answers none of them.
  private func hasFallenSilent(_ finding: CallFinding) -> Bool {
    let waits = finding.badRows.reduce(into: DurationCounts()) { $0.add($1.row.periods[0]) }
    let idle = finding.result.isOpaque ? waits.count(above: HealthRules.idleConnectionMilliseconds) : 0
    let overdue = waits.count(above: Double(CallOutcome.unansweredAfterSeconds) * 1000) - idle
    let answers = finding.rows.filter { [.request, .roundTrip].contains($0.result.kind) && $0.result.status != 0 }
    let leavesCallersWaiting: Bool = overdue >= HealthRules.failuresMin || finding.isLasting
    guard leavesCallersWaiting, answers.tally(CallBreakdown.Row.latest).requests == 0 else { return false }
    return finding.badRows.allSatisfy { row in
      guard let baseline = breakdown.usual[row.source.pair] else { return false }
      return baseline.answers.successes > 0 && !baseline.hasLongPolls
    }
  }

  /// Whether the slow calls all went to or from a node that is hard to reach. Nothing is then known against their servers.
  private func isLateAtUnheardNode(_ finding: CallFinding) -> Bool {
    finding.milliseconds != nil
      && finding.badRows.allSatisfy { row in
        guard let link = row.source.link else { return false }
        return circumstances.unheard.contains(link.from) || circumstances.unheard.contains(link.to)
      }
  }

  /// Whether the servers' nodes saw quick responses to nearly all the calls that the callers' nodes saw as slow.
  private func isAnsweredInTime(_ finding: CallFinding) -> Bool {
    guard let time = finding.milliseconds, !received.isEmpty, finding.result.cause != .heldByNode,
      finding.badRows.allSatisfy({ $0.source.link != nil && breakdown.nodes.contains($0.source.toNode) })
    else { return false }
    let nodes = Set(finding.badRows.map(\.source.toNode))
    let there = received.filter { $0.source.toNode.isEmpty || nodes.contains($0.source.toNode) }
    let late: UInt64 = there.reduce(0) { $0 + $1.durations(inLast: finding.periods.count + 1).count(above: time / 2) }
    return !there.isEmpty && Double(late) * FaultScope.contrast < Double(finding.tally.failures)
  }
}
