import Telemetry

/// The ways in which one set of calls can be worse than another. `top`, releases and trials all look for these.
public enum Regression: CaseIterable, Sendable {
  /// Rejections and failures combined, so that a 500 that turns into a 400 is not a regression.
  case errors
  /// Fewer successful responses, because of errors or redirects.
  case lostSuccesses
  /// Some or all calls are far slower, as `LatencyGap` finds.
  case slowness

  /// The share of requests that may differ, such as those of a rare path with a new redirect.
  public static let tolerance: Double = 0.05

  public var isAboutTime: Bool { self == .slowness }

  /// The smallest difference between the two rates that counts as a regression. A `LatencyGap` may ask for more.
  var margin: Double { self == .lostSuccesses ? Self.tolerance : Judge.defaultLimit }

  /// Tallies both sets, counting the calls that show this regression as `failures`. `worse` is the candidate's tally.
  public func tallies(_ candidate: AnswerCounts, _ baseline: AnswerCounts) -> (worse: Tally, better: Tally) {
    guard isAboutTime else { return (tally(of: candidate), tally(of: baseline)) }
    return LatencyGap(of: candidate, beside: baseline).tallies(candidate, baseline)
  }

  /// The calls whose response shows this regression.
  func tally(of side: AnswerCounts) -> Tally {
    Tally(requests: side.total, failures: side.failures &+ side.rejections &+ (self == .errors ? 0 : side.redirects))
  }

  /// Whether the difference is both large and statistically significant.
  public func isClear(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return worse.evidence(beside: better) >= Tally.clearEvidence && isLarge(candidate, beside: baseline)
  }

  public func isClear(_ candidate: Tally, beside baseline: Tally) -> Bool {
    candidate.exceeds(baseline, by: margin) && candidate.evidence(beside: baseline) >= Tally.clearEvidence
  }

  /// Whether the difference is large and significant enough to block a promotion, even when many pairs are compared.
  ///
  /// - Parameter allowed: a share that may differ in any case.
  public func isLikely(_ candidate: AnswerCounts, beside baseline: AnswerCounts, allowing allowed: Double = 0) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    return worse.share - better.share >= allowed && worse.evidence(beside: better) >= Tally.notableEvidence
      && isLarge(candidate, beside: baseline)
  }

  /// Whether the difference is large enough to matter, regardless of statistical significance.
  public func isLarge(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    guard isAboutTime else { return tally(of: candidate).exceeds(tally(of: baseline), by: margin) }
    let gap = LatencyGap(of: candidate, beside: baseline)
    let (worse, better) = gap.tallies(candidate, baseline)
    return worse.exceeds(better, by: gap.margin)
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
    if isAboutTime {
      let bound: Double = LatencyGap(of: candidate, beside: baseline).milliseconds
      named = ("took more than \(Int(bound)) ms", candidate.tally(slowerThan: bound), baseline.tally(slowerThan: bound))
    }
    return "\(named.own.failedText) requests \(named.words) \(place), \(named.usual.failedText) \(otherPlace)"
  }
}
