import Primitives
import Telemetry

/// Bad calls to one service, with the place to which they are confined.
struct CallFinding: Sendable {
  let service: CallParty
  let symptom: Symptom
  /// Nil where they are spread over the service.
  let place: FaultPlace?
  let rows: [JudgedRow]
  let periods: Range<Int>
  let tally: Tally
  /// The service's calls outside the place.
  let elsewhere: Tally
  /// Other endpoints serve the same routes, and could take over.
  let hasSubstitutes: Bool
  /// The rows that have bad calls.
  let badRows: [JudgedRow]
  /// The most frequent result of the bad calls.
  let result: CallResult
  /// The same callers' calls in their last good time, if these are clearly worse.
  var usual: Tally?
  /// The calls are lost or delayed between their nodes.
  var isOfNetwork: Bool
  /// The index of the finding from which this one follows.
  var cause: Int?

  /// Nil for too few bad calls, and where they have ended.
  init?(_ symptom: Symptom, at place: FaultPlace?, among all: [JudgedRow]) {
    rows = all.filter { place?.contains($0.source) ?? true }
    let periods = rows.present
    tally = rows.tally(periods)
    badRows = rows.filter { $0.tally(periods).failures > 0 }
    guard tally.failures >= HealthRules.failuresMin, tally.share >= HealthRules.failedShareMin,
      rows.tally(0..<CallBreakdown.Row.minute).failures > 0
    else { return nil }
    let results = Dictionary(grouping: badRows, by: \.result).mapValues { $0.tally(periods).failures }
    result = results.max { ($0.value, $0.key.packed) < ($1.value, $1.key.packed) }?.key ?? badRows[0].result
    service = badRows[0].source.called
    elsewhere = all.filter { place?.contains($0.source) == false && place?.dimension.value(of: $0.source) != "" }.tally(periods)
    let others = all.filter {
      place?.contains($0.source) == false && !$0.source.replica.isEmpty && $0.tally(periods).requests > 0
    }
    hasSubstitutes = Set(badRows.map(\.source.route)).isSubset(of: others.map(\.source.route))
    isOfNetwork = symptom == .networkFailure
    self.symptom = symptom
    self.place = place
    self.periods = periods
  }

  func badCalls(in periods: Range<Int>? = nil, where isMeant: (JudgedRow) -> Bool) -> UInt64 {
    rows.filter(isMeant).tally(periods ?? self.periods).failures
  }

  /// The bad calls that no retry has hidden.
  var noticed: UInt64 { badCalls { $0.result.kind != .retriedAttempt } }

  /// Retries are there to hide a moment's failures, and every host is busy for a moment.
  var isLasting: Bool { periods.count { rows.tally($0..<($0 + 1)).failures > 0 } > CallBreakdown.Row.latest.count }

  /// Findings are ordered by the calls that they have cost in the last minute.
  var weight: UInt64 { badCalls(in: 0..<CallBreakdown.Row.minute) { $0.result.kind != .retriedAttempt } }

  var isOpaque: Bool { rows.allSatisfy { $0.result.kind != .request && $0.result.kind != .waiting } || result.isOpaque }

  /// Anybody can send requests to a gateway, and have them rejected.
  var isOfStrangers: Bool { result.answer != .failure && badRows.allSatisfy { $0.source.caller.kind != .service } }

  /// A failover ends all sessions at once. Those that replace them stay open, and so are too few calls to show that it is over.
  var hasPaused: Bool { result.isOpaque && rows.tally(CallBreakdown.Row.latest).failures == 0 }

  var level: HealthLevel {
    let isHarmless = symptom.isSlowness || noticed < HealthRules.failuresMin || hasPaused
    // A rejection is the service's fault only for certain if it gives hardly anything else, and did before.
    let isUncertain =
      symptom == .regression(.lostSuccesses)
      && (tally.share < HealthRules.majority || usual == nil && result.answer != .failure)
    return isHarmless || isUncertain ? .atRisk : .failing
  }

  /// If time is what is wrong with the bad calls, the bound of a bucket above which most of them lie, in milliseconds.
  var milliseconds: Double? {
    guard symptom.isSlowness || [.timeout, .callerLeft, .stalled, .heldByNode].contains(result.reason), !result.isOpaque else {
      return nil
    }
    return RequestMetrics.durationScale.shownBounds.last(where: mostlyLasts)
  }

  func mostlyLasts(longerThan milliseconds: Double) -> Bool {
    let counts = badRows.map { $0.row.durations(inLast: periods.count).count(above: max(milliseconds, $0.bound ?? 0)) }
    return counts.reduce(0, +) > tally.failures / 2
  }

  /// Whether the application may have passed on what happened to its own calls.
  var mayBeInherited: Bool {
    let isOfService = result.reason.isOfApplication || [.overflow, .heldByNode].contains(result.reason)
    return !isOfNetwork && isOfService && !result.flags.contains(.delayInjected)
  }
}
