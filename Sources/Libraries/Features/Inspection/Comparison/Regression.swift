import Primitives
import Telemetry

/// The ways in which one set of calls can be worse than another. `top`, releases and trials all look for these.
///
/// The record of a release has its sums in the order of the cases.
public enum Regression: CaseIterable, Sendable {
  /// Rejections and failures together, so that a 500 that becomes a 400 is no loss.
  case errors
  /// A few calls are far slower than nearly all of the baseline.
  case slowTail
  /// Errors and redirects.
  case lostSuccesses
  /// Most calls are slower.
  case slowness

  /// The share of requests that may differ, such as those of a rare path with a new redirect.
  public static let tolerance: Double = 0.05
  /// Where the baseline has many such calls, the sides have to differ by this factor, too: their clients are never quite the same.
  private static let factorMin: Double = 1.4

  /// A response is slow at so many times a percentile of the baseline, and never below some time.
  private var slow: (factor: Double, percentile: Double, millisecondsMin: Double)? {
    switch self {
    case .errors, .lostSuccesses: nil
    case .slowTail: (5, 0.99, 1_000)
    case .slowness: (2, 0.9, HealthRules.quickMilliseconds)
    }
  }

  public var isAboutTime: Bool { slow != nil }

  /// The least difference of the shares that matters. Slowness has to concern most requests: hosts are busy now and then.
  var margin: Double {
    switch self {
    case .errors, .slowTail: Judge.defaultLimit
    case .lostSuccesses: Self.tolerance
    case .slowness: HealthRules.majority
    }
  }

  /// The bound of a bucket; nil for the kinds that are not about time.
  public func slowMilliseconds(beside baseline: AnswerCounts) -> Double? {
    guard let slow else { return nil }
    let wanted = max(slow.millisecondsMin, slow.factor * (baseline.durations.percentile(slow.percentile) ?? 0))
    let bounds = RequestMetrics.durationScale.shownBounds
    return bounds.first { $0 >= wanted } ?? bounds.last
  }

  /// The calls of this kind are the `failures`, and `worse` is the candidate's side.
  public func tallies(_ candidate: AnswerCounts, _ baseline: AnswerCounts) -> (worse: Tally, better: Tally) {
    let bound = slowMilliseconds(beside: baseline)
    return (tally(of: candidate, slowAbove: bound), tally(of: baseline, slowAbove: bound))
  }

  func tally(of side: AnswerCounts, slowAbove bound: Double?) -> Tally {
    if let bound { return Tally(requests: side.durations.total, failures: side.durations.count(above: bound)) }
    return Tally(requests: side.total, failures: side.failures &+ side.rejections &+ (self == .errors ? 0 : side.redirects))
  }

  /// Whether the difference is large and no chance.
  public func isClear(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return isClear(worse, beside: better)
  }

  public func isClear(_ candidate: Tally, beside baseline: Tally) -> Bool {
    isLarge(candidate, beside: baseline) && candidate.evidence(beside: baseline) >= Tally.clearEvidence
  }

  /// Whether the difference is large and hardly chance: enough to withhold a promotion, also where many pairs are looked at.
  ///
  /// - Parameter allowed: a share that may differ in any case.
  public func isLikely(_ candidate: AnswerCounts, beside baseline: AnswerCounts, allowing allowed: Double = 0) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return worse.share - better.share >= allowed && isLarge(worse, beside: better)
      && worse.evidence(beside: better) >= Judge.takeBackDoubt
  }

  /// Whether the difference would matter if it were no chance.
  public func isLarge(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return isLarge(worse, beside: better)
  }

  private func isLarge(_ candidate: Tally, beside baseline: Tally) -> Bool {
    let own = candidate.share
    let usual = baseline.share
    return own - usual >= margin && (own >= Self.factorMin * usual || 1 - usual >= Self.factorMin * (1 - own))
  }

  /// Names the class of answers that has grown most, or the time.
  ///
  /// - Parameter place: `on v2`
  public func sentence(_ candidate: AnswerCounts, _ place: String, beside baseline: AnswerCounts, _ otherPlace: String)
    -> String
  {
    func counts(_ words: String, _ count: (AnswerCounts) -> UInt64) -> (words: String, own: Tally, usual: Tally) {
      (
        words, Tally(requests: candidate.total, failures: count(candidate)),
        Tally(requests: baseline.total, failures: count(baseline))
      )
    }
    var named = counts("got 4xx", \.rejections)
    for other in [counts("got 3xx", \.redirects), counts("failed", \.failures)]
    where other.own.share - other.usual.share > named.own.share - named.usual.share {
      named = other
    }
    if let bound = slowMilliseconds(beside: baseline) {
      named = ("took more than \(Int(bound)) ms", tally(of: candidate, slowAbove: bound), tally(of: baseline, slowAbove: bound))
    }
    return "\(named.own.failedText) requests \(named.words) \(place), \(named.usual.failedText) \(otherPlace)"
  }
}
