import Telemetry

/// Finds what is wrong with the calls to one service, and where.
struct ServiceDiagnosis: Sendable {
  /// Nobody reads more of one symptom at one service.
  private static let placesMax: Int = 3
  /// The first long polls of a service get so long to succeed. It is the bound of a bucket.
  private static let patienceSeconds: Double = 30

  /// As the callers' nodes have counted them, and as the service's own nodes have.
  let sent: [CallBreakdown.Row]
  private let received: [CallBreakdown.Row]
  private let breakdown: CallBreakdown

  init(_ rows: [CallBreakdown.Row], of breakdown: CallBreakdown) {
    sent = rows.filter { !$0.source.isReceived }
    received = rows.filter(\.source.isReceived)
    self.breakdown = breakdown
  }

  var findings: [CallFinding] {
    Symptom.all.reduce(into: []) { found, symptom in
      // Calls that are slow in one way are mostly so in the others.
      if symptom.isSlowness, found.contains(where: \.symptom.isSlowness) { return }
      found += findings(of: symptom)
    }
  }

  func findings(of symptom: Symptom) -> [CallFinding] {
    var known: [CallPair: [CallResult: Double?]] = [:]
    let bounds = sent.map { row -> Double? in
      let pair = row.source.pair
      if let bound = known[pair, default: [:]][row.result] { return bound }
      let bound = symptom.bound(for: row.result, breakdown.usual[pair])
      known[pair, default: [:]][row.result] = .some(bound)
      return bound
    }
    let isSeen = zip(sent, bounds).contains { row, bound in
      bound.map { bound in row.periods.contains { $0.count(above: bound) > 0 } } == true
    }
    guard isSeen else { return [] }
    let all = zip(sent, bounds).map { JudgedRow($0, symptom, badAbove: $1) }
    var rest = all
    var found: [CallFinding] = []
    for _ in 0..<Self.placesMax where rest.tally(0..<CallBreakdown.Row.minute).failures > 0 {
      let periods = rest.present
      let place = FaultPlace(explaining: rest.map { ($0.source, $0.tally(periods)) })
      if let finding = CallFinding(symptom, at: place, among: rest).flatMap({ confirmed($0, among: all) }) {
        found.append(finding)
      }
      guard let place else { break }
      // Calls whose place is unknown may lie there too: those of older nodes, and those from before a path was known to fail.
      rest.removeAll { place.contains($0.source) || place.dimension.value(of: $0.source).isEmpty }
    }
    return found
  }

  private func confirmed(_ suspected: CallFinding, among all: [JudgedRow]) -> CallFinding? {
    var finding = suspected
    switch finding.symptom {
    case .refusal, .slowerThan: break
    case .failure, .networkFailure, .noEndpoint:
      guard finding.noticed >= HealthRules.failuresMin || finding.isLasting else { return nil }
      if finding.hasPaused, finding.symptom == .noEndpoint, finding.tally.share < 1 { return nil }
    case .silence: guard hasNoSuccess(finding) || hasFallenSilent(finding) else { return nil }
    case .regression(let regression):
      guard regression != .slowness || finding.isLasting else { return nil }
      finding.usual = usual(ifWorse: finding, by: regression, among: all)
      guard finding.usual != nil || regression == .lostSuccesses && hasNoSuccess(finding) else { return nil }
    }
    if isAnsweredInTime(finding) { finding.isOfNetwork = true }
    return finding
  }

  /// Compares each caller's calls with its own past. That is not known by route or replica, so all of its calls count.
  private func usual(ifWorse finding: CallFinding, by regression: Regression, among all: [JudgedRow]) -> Tally? {
    let pairs = Set(finding.badRows.map(\.source.pair))
    var sum = Tally()
    for (pair, rows) in Dictionary(grouping: all, by: \.source.pair) where pairs.contains(pair) {
      guard let usual = breakdown.usual[pair] else { continue }
      let before = regression.tallies(usual.answers, usual.answers).better
      let now = rows.tally(finding.periods)
      // That the bad calls lie at a few servers is half of the evidence.
      let isConfined = finding.place?.dimension.isOfServers == true && regression.isClear(finding.tally, after: before)
      guard regression.isClear(now, after: before) || isConfined && now.evidence(beside: before) >= Tally.notableEvidence else {
        continue
      }
      let mayBeScan = regression == .lostSuccesses && finding.isOfStrangers && finding.result.status != 429
      if !mayBeScan || hasDisplacedSuccesses(now, in: finding.periods, usual) { sum.add(before) }
    }
    return sum.requests > 0 ? sum : nil
  }

  /// A scanner adds rejected requests to the usual ones, whereas a fault turns the usual ones into those.
  private func hasDisplacedSuccesses(_ now: Tally, in periods: Range<Int>, _ usual: UsualCalls) -> Bool {
    let seconds = breakdown.seconds + Double(periods.count - CallBreakdown.Row.minute) * CallSeriesSteps.seconds
    return Double(now.requests - now.failures) < Double(usual.successesAnHour) * seconds / 3600 * (1 - now.share / 2)
  }

  /// A service or replica that has never worked has no good time to be compared with.
  private func hasNoSuccess(_ finding: CallFinding) -> Bool {
    guard !finding.result.isOpaque, finding.result.answer != .redirect,
      finding.rows.allSatisfy({ $0.result.answer != .success || $0.tally(finding.periods).requests == 0 })
    else { return false }
    if let place = finding.place { return place.dimension.isOfServers }
    guard finding.rows.allSatisfy({ breakdown.usual[$0.source.pair]?.answers.successes ?? 0 == 0 }) else { return false }
    guard finding.symptom != .silence else { return overdueCalls(of: finding) > 0 }
    let earlier = (Int(Self.patienceSeconds / CallSeriesSteps.seconds) + 1)..<CallBreakdown.Row.periodCount
    // A denylist may rightly answer 404 to every call, and a stream may have nothing to say.
    return [0, 429].contains(finding.result.status) && finding.result.kind == .request
      && finding.tally.failures >= HealthRules.requestsMin
      && finding.rows.tally(earlier).failures > 0
  }

  /// A pair with few and slow calls would take minutes to show a regression.
  private func hasFallenSilent(_ finding: CallFinding) -> Bool {
    overdueCalls(of: finding) >= HealthRules.failuresMin
      && finding.badRows.allSatisfy { breakdown.usual[$0.source.pair]?.hasLongPolls == false }
      && finding.rows.filter { $0.result.kind == .request }.tally(CallBreakdown.Row.latest).requests == 0
  }

  private func overdueCalls(of finding: CallFinding) -> UInt64 {
    finding.badRows.reduce(0) { $0 + $1.row.periods[0].count(above: Self.patienceSeconds * 1000) }
  }

  /// Whether the far nodes have seen hardly any of the calls that were late at the near ones take even a part of that time.
  private func isAnsweredInTime(_ finding: CallFinding) -> Bool {
    guard let time = finding.milliseconds, !received.isEmpty, finding.result.cause != .heldByNode,
      finding.badRows.allSatisfy({ $0.source.link != nil && breakdown.nodes.contains($0.source.toNode) })
    else { return false }
    let nodes = Set(finding.badRows.map(\.source.toNode))
    let there = received.filter { $0.source.toNode.isEmpty || nodes.contains($0.source.toNode) }
    let late: UInt64 = there.reduce(0) { $0 + $1.durations(inLast: finding.periods.count + 1).count(above: time / 2) }
    return !there.isEmpty && Double(late) * FaultPlace.contrast < Double(finding.tally.failures)
  }
}
