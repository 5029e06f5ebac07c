import Primitives
import Telemetry

/// One node's calls of the last 15 minutes by source and result, with a baseline for each caller and service.
///
/// Other nodes ask only for the services that have trouble, so a healthy mesh sends none of this.
public struct CallDetails: Sendable {
  private struct Name: Hashable, Sendable {
    var source: CallSource
    var result: CallResult
  }

  private struct Counted: Sendable {
    var step: UInt64
    var durations: DurationCounts
  }

  /// Beyond the last minute, this many steps are merged into one block.
  private static let stepsOfBlock: UInt64 = 30

  /// Oldest first.
  private var counts: [Name: [Counted]] = [:]
  private var waiting: [Name: DurationCounts] = [:]
  /// Since when each pair has had a long wait at every reading.
  private var waitingSince: [CallPair: UInt64] = [:]
  private var learners: [CallPair: BaselineEstimator] = [:]
  /// The last time step in which each service had a failure, and the last in which it had any other anomaly.
  private var failed: [CallParty: UInt64] = [:]
  private var odd: [CallParty: UInt64] = [:]
  private var step: UInt64

  public init(step: UInt64) { self.step = step }

  // MARK: Counting

  /// Counts calls in the current step, and feeds their baseline. Calls that still wait are kept apart, in `waiting`.
  ///
  /// - Parameter start: when the earliest of these calls began, in milliseconds since 1970.
  public mutating func add(_ source: CallSource, _ result: CallResult, _ durations: DurationCounts, start: UInt64) {
    if source.caller.kind == .gateway, result.kind == .request, !source.isAtGateway, !source.isReceived {
      // Count the request in the gateway's total. A failure counts as a success here, as it is reported at its service.
      var entrance = CallSource(ServiceCall(source.caller, to: source.caller))
      if result.flags.contains(.noRouteFound) { entrance.path = source.path }
      add(
        entrance, result.answer == .failure ? CallResult(.request, status: 200) : result, DurationCounts([durations.total]),
        start: start)
    }
    // A TCP result with status 200 also counts as an answered round trip.
    if result.isOpaque, result.kind != .roundTrip, result.status == 200 {
      add(source, CallResult(.roundTrip, status: 200), durations, start: start)
    }
    guard source.called.kind != .nowhere, result.kind != .connectionUsed else { return }
    if !source.isReceived { learn(source.pair, result, durations, start: start) }
    var name = Name(source: source, result: result)
    if result.answer == .success, result.status != 0 { name.result.status = 200 }
    guard !result.isWaiting else {
      if Self.isLongWait(name, durations) { waitingSince[source.pair] = min(start, waitingSince[source.pair] ?? start) }
      return waiting[name, default: DurationCounts()].add(durations)
    }
    if counts.count >= InspectionLimits.factRowsMax, counts[name] == nil {
      // The table is full: keep only the caller and the service, in up to as many rows again.
      name.source = source.withoutWay
      guard counts.count < 2 * InspectionLimits.factRowsMax || counts[name] != nil else { return }
    }
    Self.add(Counted(step: step, durations: durations), to: &counts[name, default: []])
  }

  private static func add(_ new: Counted, to steps: inout [Counted]) {
    if steps.last?.step == new.step { steps[steps.count - 1].durations.add(new.durations) } else { steps.append(new) }
  }

  private mutating func learn(_ pair: CallPair, _ result: CallResult, _ durations: DurationCounts, start: UInt64) {
    if learners.count < InspectionLimits.seriesCallsMax || learners[pair] != nil {
      learners[pair, default: BaselineEstimator(at: start)].add(result, durations, start: start)
    }
    guard result.answer != .success || durations.count(above: HealthRules.quickMilliseconds) > 0 else { return }
    if result.answer == .failure || isDoubtful(pair) { failed[pair.called] = step } else { odd[pair.called] = step }
  }

  /// Whether the pair's calls are worse than usual, or may turn out so.
  public func isDoubtful(_ pair: CallPair) -> Bool { learners[pair]?.isDoubtful ?? true }

  /// Clears the counts of waiting requests, which the workers report afresh each time.
  public mutating func forgetWaiting() {
    let stillWaiting = Set(waiting.filter { Self.isLongWait($0.key, $0.value) }.keys.map(\.source.pair))
    waitingSince = waitingSince.filter { stillWaiting.contains($0.key) }
    waiting = [:]
  }

  private static func isLongWait(_ name: Name, _ durations: DurationCounts) -> Bool {
    !name.source.isReceived && durations.count(above: LatencyGap.longMilliseconds) > 0
  }

  /// Advances to a time step of `CallSeries`. Steps go backwards only after a large backward clock jump.
  public mutating func advance(to number: UInt64) {
    if number < step { self = CallDetails(step: number) }
    guard number > step else { return }
    step = number
    for index in counts.indices {
      var kept: [Counted] = []
      for var one in counts.values[index] where number - one.step <= CallSeriesSteps.count {
        if number - one.step > CallSeriesSteps.minute { one.step -= one.step % Self.stepsOfBlock }
        Self.add(one, to: &kept)
      }
      counts.values[index] = kept
    }
    for name in counts.filter(\.value.isEmpty).keys { counts[name] = nil }
    let now = number * CallSeriesSteps.milliseconds
    for pair in learners.filter({ $0.value.lastCalled + InspectionLimits.usualMilliseconds < now }).keys {
      learners[pair] = nil
    }
    for index in learners.indices { learners.values[index].closeStep(at: now) }
    failed = failed.filter { number - $0.value <= CallSeriesSteps.minute }
    odd = odd.filter { number - $0.value <= CallSeriesSteps.minute }
  }

  // MARK: Telling

  public var suspects: Suspects { Suspects(failing: failed.keys.map(\.id), odd: odd.keys.map(\.id)) }

  /// The rows that this node reports to the one that diagnoses, for as many services as fit.
  ///
  /// - Parameters:
  ///   - services: the ids of the services to break down. The calls to all other services are summed for each pair of nodes.
  ///   - nodeCount: the number of nodes that are asked. They share the limit on rows.
  ///   - elapsed: the seconds since the current step began.
  public func breakdown(of services: [String], nodeCount: Int, elapsed: Double) -> CallBreakdown {
    let ranks = Dictionary(services.enumerated().map { (CallParty(id: $1), $0) }) { first, _ in first }
    var rows: [Name: CallBreakdown.Row] = [:]
    func add(_ steps: [Counted], to counted: Name) {
      var name = counted
      // Also keep the round-trip samples of the TCP services that a suspect service calls.
      let isSample = name.result.kind == .roundTrip
      let keepsDetails: Bool = ranks[name.source.called] != nil || (isSample && ranks[name.source.caller] != nil)
      if !keepsDetails {
        guard !isSample, !name.source.isReceived, !name.source.toNode.isEmpty else { return }
        name.source = name.source.onlyNodes
      }
      var row = rows.removeValue(forKey: name) ?? CallBreakdown.Row(source: name.source, result: name.result)
      for one in steps { row.periods[min(Int(step - one.step), CallBreakdown.Row.minute)].add(one.durations) }
      rows[name] = row
    }
    for (name, steps) in counts { add(steps, to: name) }
    for (name, durations) in waiting { add([Counted(step: step, durations: durations)], to: name) }
    var breakdown = CallBreakdown()
    breakdown.seconds = Double(CallSeriesSteps.minute) * CallSeriesSteps.seconds + elapsed
    var room = max(InspectionLimits.breakdownRowsMin, InspectionLimits.breakdownRowsMax / max(1, nodeCount))
    let byService = Dictionary(grouping: rows.values) { ranks[$0.source.called] ?? .max }
    // Include each service whole or not at all, since partial rows would give wrong shares.
    for (_, all) in byService.sorted(by: { $0.key < $1.key }) {
      let reported = all.count <= room ? all : Self.withoutWays(all)
      guard reported.count <= room else { continue }
      room -= reported.count
      breakdown.rows += reported
    }
    for row in breakdown.rows where !row.source.isReceived {
      breakdown.usual[row.source.pair] = learners[row.source.pair]?.usual
      breakdown.waitingSince[row.source.pair] = waitingSince[row.source.pair]
    }
    return breakdown
  }

  /// Merges the rows by caller, service and result, dropping their nodes, replicas, versions, routes and paths.
  private static func withoutWays(_ rows: [CallBreakdown.Row]) -> [CallBreakdown.Row] {
    Dictionary(grouping: rows) { Name(source: $0.source.withoutWay, result: $0.result) }.map { name, parts in
      parts.reduce(into: CallBreakdown.Row(source: name.source, result: name.result)) { sum, part in
        for period in sum.periods.indices { sum.periods[period].add(part.periods[period]) }
      }
    }
  }
}

/// The ids of the services whose calls of the last minute are worth a closer look.
public struct Suspects: Hashable, Sendable, Codable {
  /// Calls to these have failed, or are worse than usual.
  private var failing: [String]
  /// Services whose calls were slow or unsuccessful, but no more so than usual.
  private var odd: [String]

  public init(failing: [String] = [], odd: [String] = []) {
    self.failing = Array(failing.sorted().prefix(InspectionLimits.suspectsMax))
    self.odd = Array(odd.sorted().prefix(InspectionLimits.suspectsMax))
  }

  public mutating func add(_ other: Suspects) {
    failing += other.failing
    odd += other.odd
  }

  public var failingServices: [String] { Array(Set(failing).sorted().prefix(InspectionLimits.suspectsMax)) }

  /// All suspect services, with the failing ones first.
  public var services: [String] {
    Array((Set(failing).sorted() + Set(odd).subtracting(failing).sorted()).prefix(InspectionLimits.suspectsMax))
  }
}
