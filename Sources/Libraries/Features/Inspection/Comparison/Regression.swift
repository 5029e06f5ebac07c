import Telemetry

/// The ways in which one set of calls can be worse than another. `top`, releases and trials all look for these.
///
/// The record of a release has its sums in the order of the cases.
public enum Regression: CaseIterable, Sendable {
  /// Rejections and failures combined, so that a 500 that turns into a 400 is not a regression.
  case errors
  /// A few calls are far slower than nearly all of the baseline.
  case slowTail
  /// Fewer successful responses, because of errors or redirects.
  case lostSuccesses
  /// The median latency has doubled.
  case slowness

  /// The share of requests that may differ, such as those of a rare path with a new redirect.
  public static let tolerance: Double = 0.05

  /// A response is slow above `factor` times a percentile of the baseline, but never below `millisecondsMin`.
  private var slow: (factor: Double, percentile: Double, millisecondsMin: Double)? {
    switch self {
    case .errors, .lostSuccesses: nil
    case .slowTail: (5, 0.99, 1_000)
    case .slowness: (1, 0.5, HealthRules.quickMilliseconds)
    }
  }

  public var isAboutTime: Bool { slow != nil }

  /// The smallest difference between the two rates that counts as a regression.
  var margin: Double {
    switch self {
    case .errors, .slowTail: Judge.defaultLimit
    case .lostSuccesses: Self.tolerance
    case .slowness: 0.25
    }
  }

  /// The latency threshold, as a histogram bucket bound; nil for kinds that are not about latency.
  public func slowMilliseconds(beside baseline: AnswerCounts) -> Double? {
    guard let slow else { return nil }
    let wanted = max(slow.millisecondsMin, slow.factor * (baseline.durations.percentile(slow.percentile) ?? 0))
    let bounds = RequestMetrics.durationScale.shownBounds
    return bounds.first { $0 >= wanted } ?? bounds.last
  }

  /// Tallies both sets, counting the calls that show this regression as `failures`. `worse` is the candidate's tally.
  public func tallies(_ candidate: AnswerCounts, _ baseline: AnswerCounts) -> (worse: Tally, better: Tally) {
    guard self != .slowness || candidate.isTwiceAsSlow(as: baseline) else { return (Tally(), Tally()) }
    let bound = slowMilliseconds(beside: baseline)
    return (tally(of: candidate, slowAbove: bound), tally(of: baseline, slowAbove: bound))
  }

  func tally(of side: AnswerCounts, slowAbove bound: Double?) -> Tally {
    if let bound { return Tally(requests: side.durations.total, failures: side.durations.count(above: bound)) }
    return Tally(requests: side.total, failures: side.failures &+ side.rejections &+ (self == .errors ? 0 : side.redirects))
  }

  /// Whether the difference is both large and statistically significant.
  public func isClear(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return isClear(worse, beside: better)
  }

  public func isClear(_ candidate: Tally, beside baseline: Tally) -> Bool {
    isLarge(candidate, beside: baseline) && candidate.evidence(beside: baseline) >= Tally.clearEvidence
  }

  /// Whether the difference is large and significant enough to block a promotion, even when many pairs are compared.
  ///
  /// - Parameter allowed: a share that may differ in any case.
  public func isLikely(_ candidate: AnswerCounts, beside baseline: AnswerCounts, allowing allowed: Double = 0) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return worse.share - better.share >= allowed && isLarge(worse, beside: better)
      && worse.evidence(beside: better) >= Tally.notableEvidence
  }

  /// Whether the difference is large enough to matter, regardless of statistical significance.
  public func isLarge(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return isLarge(worse, beside: better)
  }

  private func isLarge(_ candidate: Tally, beside baseline: Tally) -> Bool {
    candidate.share - baseline.share >= margin && candidate.isFarAbove(baseline)
  }

  /// Describes the response class that has grown most, or the latency.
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
