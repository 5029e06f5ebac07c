import Telemetry

/// A way in which calls can be bad.
enum Symptom: Hashable, Sendable {
  /// These symptoms are bad regardless of the baseline.
  case failure, networkFailure, noEndpoint, refusal
  /// Requests or connections wait for an answer.
  case silence
  /// The calls are worse than the pair's baseline: fewer succeed, a few are far slower, or most are twice as slow.
  case lostSuccesses, slowTail, slowMajority

  /// If two symptoms concern the same calls, the earlier in this list is reported.
  static let all: [Symptom] = [
    .networkFailure, .refusal, .failure, .noEndpoint, .lostSuccesses, .slowTail, .slowMajority, .silence,
  ]

  var isSlowness: Bool { self == .slowTail || self == .slowMajority || self == .silence }

  /// How the calls are compared with their baseline; nil if they are bad in any case.
  var regression: Regression? {
    switch self {
    case .lostSuccesses: .lostSuccesses
    case .slowTail, .slowMajority: .slowness
    case .failure, .networkFailure, .noEndpoint, .refusal, .silence: nil
    }
  }

  /// The milliseconds above which a call of the row is bad: 0 if each is, and nil if none is.
  func bound(for result: CallResult, _ usual: CallBaseline?) -> Double? {
    let everyCall: Double = 0
    let isRefusal = result.cause == .refusedByMesh
    let isWaiting = result.kind == .waiting
    let failure = isRefusal || isWaiting ? nil : result.outcome.failure
    switch self {
    case .failure: return failure?.isOfNetwork == false && failure != .noEndpoint ? everyCall : nil
    case .noEndpoint: return failure == .noEndpoint ? everyCall : nil
    case .networkFailure: return failure?.isOfNetwork == true ? everyCall : nil
    case .refusal: return isRefusal ? everyCall : nil
    case .silence:
      guard result.isOpaque else { return isWaiting ? Double(CallOutcome.unansweredAfterSeconds * 1000) : nil }
      guard let usual, usual.hasAnswered else { return nil }
      if result.outcome == .abandoned {
        let usuallySucceeds: Bool = Double(usual.answers.failures) < Regression.tolerance * Double(usual.answers.total)
        return usuallySucceeds ? everyCall : nil
      }
      return result.isWaiting ? usual.tailMilliseconds : nil
    case .lostSuccesses:
      let hasOtherSymptom: Bool = failure != nil || isRefusal || isWaiting
      return result.answer != .success && !hasOtherSymptom && !result.isOpaque ? everyCall : nil
    case .slowTail, .slowMajority:
      guard let usual, !result.isOpaque else { return nil }
      let isDurationMeaningful: Bool = isWaiting ? !usual.hasLongPolls : result.answer != .failure
      guard isDurationMeaningful else { return nil }
      if self == .slowTail { return usual.tailMilliseconds }
      let isShort: Bool = usual.answers.total < CallBaseline.enoughCalls
      let least: Double = isShort ? HealthRules.busyHostMilliseconds : HealthRules.quickMilliseconds
      let wanted: Double = max(least, 2 * (usual.answers.durations.percentile(0.5) ?? 0))
      return RequestMetrics.durationScale.shownBounds.first { $0 >= wanted }
    }
  }
}

/// A `CallBreakdown` row evaluated for one symptom: the total and affected calls in each period.
struct JudgedRow: Sendable {
  let row: CallBreakdown.Row
  let bound: Double?
  private let tallies: [Tally]

  var source: CallSource { row.source }
  var result: CallResult { row.result }

  init(_ row: CallBreakdown.Row, _ symptom: Symptom, badAbove bound: Double?) {
    let isCounted =
      switch row.result.kind {
      case .waiting: symptom.isSlowness
      case .roundTrip: symptom == .silence
      case .connectionOpened: symptom != .silence
      case .connectionEnded: symptom == .silence && bound != nil
      default: true
      }
    self.row = row
    self.bound = bound
    tallies = row.periods.map { durations in
      Tally(requests: isCounted ? durations.total : 0, failures: bound.map(durations.count(above:)) ?? 0)
    }
  }

  func tally(_ periods: Range<Int>) -> Tally { tallies[periods].reduce(into: Tally()) { $0.add($1) } }
}

extension [JudgedRow] {
  /// The sum of all rows. It has at least as many requests as failures, though a connection may fail in a later period than it opened in.
  func tally(_ periods: Range<Int>) -> Tally {
    let sum = reduce(into: Tally()) { $0.add($1.tally(periods)) }
    return Tally(requests: Swift.max(sum.requests, sum.failures), failures: sum.failures)
  }

  /// The periods since the rate of bad calls last changed (binary segmentation), always including the latest two. A fault is thus
  /// evaluated on exactly its own calls at any traffic level, and ends once the recovery is significant.
  var present: Range<Int> {
    let minute = CallBreakdown.Row.minute
    let tallies = (0..<CallBreakdown.Row.periodCount).map { tally($0..<($0 + 1)) }
    func sum(_ periods: Range<Int>) -> Tally { tallies[periods].reduce(into: Tally()) { $0.add($1) } }
    // Exclude calls from before the fault, which would dilute it. For a rare fault, older calls stabilise the rate.
    let recent = sum(0..<minute)
    let isFewAndFading = recent.failures < HealthRules.requestsMin && recent.share < tallies[minute].share
    let isRare = recent.failures < HealthRules.failuresMin || isFewAndFading
    let oldest = tallies.lastIndex { $0.failures > 0 } ?? 0
    var end = Swift.max(CallBreakdown.Row.latest.count, Swift.min(oldest + 1, isRare ? tallies.count : minute))
    // Cut off the older periods where the rate changes most clearly, until no notable change remains.
    while true {
      let cuts = (CallBreakdown.Row.latest.count..<end).map { cut -> (at: Int, evidence: Double) in
        let newer = sum(0..<cut)
        let older = sum(cut..<end)
        let worsening = newer.failures >= HealthRules.failuresMin ? newer.evidence(beside: older) : 0
        return (cut, Swift.max(worsening, older.evidence(beside: newer)))
      }
      guard let best = cuts.max(by: { $0.evidence < $1.evidence }), best.evidence >= Tally.notableEvidence else {
        return 0..<end
      }
      end = best.at
    }
  }
}

extension CallResult {
  var isWaiting: Bool { kind == .waiting || (kind == .roundTrip && status == 0) }
}
