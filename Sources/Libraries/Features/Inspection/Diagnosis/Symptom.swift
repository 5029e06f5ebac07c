import Telemetry

/// A way in which calls can be bad.
enum Symptom: Hashable, Sendable {
  /// These are bad whatever was before.
  case failure, networkFailure, noEndpoint, refusal
  /// Requests wait for a response.
  case silence
  /// The calls are worse than those of the pair's last good time.
  case regression(Regression)
  /// The calls take about as many milliseconds as those that their caller fails to answer in time.
  case slowerThan(Double)

  /// Of two that concern the same calls, the first is told.
  static let all: [Symptom] =
    [.networkFailure, .refusal, .failure, .noEndpoint] + Regression.ofPairs.map(Symptom.regression) + [.silence]

  var isSlowness: Bool { ![.failure, .networkFailure, .noEndpoint, .refusal, .regression(.lostSuccesses)].contains(self) }

  /// The milliseconds above which a call of the row is bad: 0 if each is, and nil if none is.
  func bound(for result: CallResult, _ usual: UsualCalls?) -> Double? {
    let isRefusal = result.cause == .refusedByMesh
    let failure = isRefusal ? nil : result.outcome.failure
    let isWaiting = result.kind == .waiting
    switch self {
    case .failure: return failure?.isOfNetwork == false && failure != .noEndpoint ? 0 : nil
    case .noEndpoint: return failure == .noEndpoint ? 0 : nil
    case .networkFailure: return failure?.isOfNetwork == true ? 0 : nil
    case .refusal: return isRefusal ? 0 : nil
    case .silence: return isWaiting ? 0 : nil
    case .slowerThan(let milliseconds): return milliseconds
    case .regression(.lostSuccesses): return result.answer != .success && failure == nil && !isRefusal && !isWaiting ? 0 : nil
    case .regression(let regression):
      guard let before = usual?.answers else { return nil }
      guard isWaiting ? usual?.hasLongPolls == false : result.answer != .failure else { return nil }
      let least = before.total < UsualCalls.enoughCalls ? HealthRules.busyHostMilliseconds : 0
      return regression.slowMilliseconds(beside: before).map { max($0, least) }
    }
  }
}

/// A row of a breakdown under one symptom: in each period its calls, and the bad ones among them.
struct JudgedRow: Sendable {
  let row: CallBreakdown.Row
  let bound: Double?
  private let tallies: [Tally]

  var source: CallSource { row.source }
  var result: CallResult { row.result }

  init(_ row: CallBreakdown.Row, _ symptom: Symptom, badAbove bound: Double?) {
    let isCounted = row.result.kind == .waiting ? symptom.isSlowness : row.result.kind != .connectionEnded
    self.row = row
    self.bound = bound
    tallies = row.periods.map { durations in
      Tally(requests: isCounted ? durations.total : 0, failures: bound.map(durations.count(above:)) ?? 0)
    }
  }

  func tally(_ periods: Range<Int>) -> Tally { tallies[periods].reduce(into: Tally()) { $0.add($1) } }
}

extension [JudgedRow] {
  /// A connection may fail in a later period than it was opened in.
  func tally(_ periods: Range<Int>) -> Tally {
    let sum = reduce(into: Tally()) { $0.add($1.tally(periods)) }
    return Tally(requests: Swift.max(sum.requests, sum.failures), failures: sum.failures)
  }

  /// The periods since the share of bad calls last changed (binary segmentation). A fault is thus judged on all of its calls and on
  /// no others, at any rate, and it has ended once its end is more than chance. The latest two periods always count.
  var present: Range<Int> {
    let minute = CallBreakdown.Row.minute
    let tallies = (0..<CallBreakdown.Row.periodCount).map { tally($0..<($0 + 1)) }
    func sum(_ periods: Range<Int>) -> Tally { tallies[periods].reduce(into: Tally()) { $0.add($1) } }
    var end = sum(0..<minute).failures >= HealthRules.requestsMin ? minute : tallies.count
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
