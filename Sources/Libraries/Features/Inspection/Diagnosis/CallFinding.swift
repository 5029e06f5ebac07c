import Primitives
import Telemetry

/// A group of failed or slow calls to one service, with the scope, such as a replica or route, that contains them.
struct CallFinding: Sendable {
  enum Impact: Sendable {
    /// The calls may be harmless, so they are reported only as another finding's cause or suspect.
    case unproven
    case degraded
    /// Inner callers get 3xx or 4xx instead of successes. If they cannot cope with that, they have an error of their own.
    case innerLoss
    case loss
  }

  let service: CallParty
  let symptom: Symptom
  /// Nil if the bad calls are spread over the whole service.
  let place: FaultScope?
  let rows: [JudgedRow]
  let periods: Range<Int>
  let tally: Tally
  /// The service's calls outside that scope.
  let elsewhere: Tally
  /// Other endpoints serve the same routes, and could take over.
  let hasSubstitutes: Bool
  /// The rows that have bad calls.
  let badRows: [JudgedRow]
  /// The most frequent result of the bad calls.
  let result: CallResult
  /// The same callers' baseline, if the current calls are clearly worse.
  var usual: Tally?
  /// The calls are lost or delayed between their nodes.
  var isOfNetwork: Bool
  /// The servers' nodes have seen quick responses to the calls that their callers saw as slow.
  var isAnsweredInTime: Bool = false
  /// The index of the finding from which this one follows.
  var cause: Int?
  /// The indices of the findings of dependencies that may be its cause, where no failed request shows that.
  var suspects: [Int] = []
  /// Whether the only caller kept working for a while despite these bad calls, although it now has a problem too.
  var wasHarmless: Bool = false
  var impact: Impact = .loss
  /// A sample of the requests among the bad calls, each followed through the calls that it caused.
  var trails: [FailedRequests.Trail] = []

  /// Returns nil if too few calls show the symptom, or if it has stopped.
  init?(_ symptom: Symptom, at place: FaultScope?, among all: [JudgedRow]) {
    rows = all.filter { place?.contains($0.source) ?? true }
    let periods = rows.present
    tally = rows.tally(periods)
    badRows = rows.filter { $0.tally(periods).failures > 0 }
    guard tally.failures >= HealthRules.failuresMin, rows.tally(0..<CallBreakdown.Row.minute).failures > 0
    else { return nil }
    let results = Dictionary(grouping: badRows, by: \.result).mapValues { $0.tally(periods).failures }
    result = results.max { ($0.value, $0.key.packed) < ($1.value, $1.key.packed) }?.key ?? badRows[0].result
    service = badRows[0].source.called
    let outsideScope: [JudgedRow] = all.filter { place?.contains($0.source) == false }
    elsewhere = all.filter { place?.excludes($0.source) == true }.tally(periods)
    let atOtherReplicas: [JudgedRow] = outsideScope.filter { !$0.source.replica.isEmpty && $0.tally(periods).requests > 0 }
    hasSubstitutes = Set(badRows.map(\.source.route)).isSubset(of: atOtherReplicas.map(\.source.route))
    isOfNetwork = symptom == .networkFailure
    self.symptom = symptom
    self.place = place
    self.periods = periods
  }

  func badCalls(in periods: Range<Int>? = nil, where isMeant: (JudgedRow) -> Bool) -> UInt64 {
    rows.filter(isMeant).tally(periods ?? self.periods).failures
  }

  /// Whether no other service is known or suspected to cause this.
  var isOwnFault: Bool { cause == nil && suspects.isEmpty }

  /// The other parties that have made the bad calls.
  var callers: Set<CallParty> { Set(badRows.map(\.source.caller)).subtracting([service]) }

  /// The bad calls that no retry has hidden.
  var noticed: UInt64 { badCalls { $0.result.kind != .retriedAttempt } }

  /// Whether the bad calls persist. Retries exist to hide brief failures, and every host is briefly busy at times.
  ///
  /// A fault begins in the middle of a period, which drops out of `periods` once later calls show that it was milder. A report
  /// must not end at that moment. So the first period counts, inside `periods` or not, if it was half as bad as the later ones.
  var isLasting: Bool {
    let searched: Range<Int> = 0..<min(periods.count + 1, CallBreakdown.Row.periodCount)
    let affected: [Int] = searched.filter { rows.tally($0..<($0 + 1)).failures > 0 }
    guard let first = affected.last else { return false }
    let wasMildAtFirst: Bool = 2 * rows.tally(first..<(first + 1)).share < rows.tally(0..<first).share
    return affected.count - (wasMildAtFirst ? 1 : 0) > CallBreakdown.Row.latest.count
  }

  /// The number of calls affected in the last minute, by which findings are sorted.
  var weight: UInt64 { badCalls(in: 0..<CallBreakdown.Row.minute) { $0.result.kind != .retriedAttempt } }

  /// Whether the finding is about connections rather than HTTP requests.
  var isOpaque: Bool { rows.allSatisfy { $0.result.kind != .request && $0.result.kind != .waiting } || result.isOpaque }

  /// Whether TCP failures have stopped. A failover ends all sessions at once, and their replacements stay open, so there are too
  /// few calls to show a recovery.
  var hasPaused: Bool { result.isOpaque && rows.tally(CallBreakdown.Row.latest).failures == 0 }

  /// Whether the bad calls have failed or were given up, rather than being slow or hidden by retries.
  var losesCalls: Bool {
    (!symptom.isSlowness || result.kind == .connectionEnded) && noticed >= HealthRules.failuresMin && !hasPaused
  }

  var level: HealthLevel { impact == .loss ? .failing : .atRisk }

  /// For a latency problem, the bucket bound in milliseconds that most of the bad calls exceed.
  var milliseconds: Double? {
    guard symptom.isSlowness || [.timeout, .callerLeft, .stalled, .heldByNode].contains(result.reason),
      result.kind != .connectionEnded
    else {
      return nil
    }
    return RequestMetrics.durationScale.shownBounds.last(where: mostlyLasts)
  }

  func mostlyLasts(longerThan milliseconds: Double) -> Bool {
    let counts = badRows.map { $0.row.durations(inLast: periods.count).count(above: max(milliseconds, $0.bound ?? 0)) }
    return counts.reduce(0, +) > tally.failures / 2
  }

  /// Whether the application may only be propagating failures or delays of its own upstream calls.
  var mayBeInherited: Bool {
    let isOfService = result.reason.isOfApplication || [.overflow, .heldByNode].contains(result.reason)
    return !isOfNetwork && isOfService && !result.flags.contains(.delayInjected)
  }
}
