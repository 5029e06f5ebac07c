import Telemetry

/// The latency at which a candidate's calls differ most from a baseline's. It finds a slow minority as well as a slow majority.
struct LatencyGap {
  /// Above this, even one slow call in a hundred matters.
  static let longMilliseconds: Double = 1_000

  /// A bucket bound. The candidate's calls above it are slow.
  let milliseconds: Double
  /// The bound above which the baseline's calls count as equally slow.
  private let baselineMilliseconds: Double

  init(of candidate: AnswerCounts, beside baseline: AnswerCounts) {
    let bounds: [Double] = RequestMetrics.durationScale.shownBounds
    // Two sets that lie on either side of a bound may differ by a millisecond. So unless the median has doubled, the baseline also
    // counts the bucket below the bound.
    let hasDoubled: Bool = candidate.isTwiceAsSlow(as: baseline)
    var best: (gap: LatencyGap, rank: (ofExcess: Double, ofDifference: Double))?
    for (below, bound) in zip(bounds, bounds.dropFirst()) where bound >= HealthRules.quickMilliseconds {
      guard candidate.durations.count(above: bound) > 0 else { break }
      let gap = LatencyGap(milliseconds: bound, baselineMilliseconds: hasDoubled ? bound : below)
      let (worse, better) = gap.tallies(candidate, baseline)
      let ofDifference: Double = worse.evidence(beside: better)
      let ofExcess: Double =
        worse.exceeds(better, by: gap.margin) ? min(ofDifference, worse.evidence(beside: Tally(share: gap.margin))) : 0
      if (ofExcess, ofDifference) > (best?.rank ?? (0, 0)) { best = (gap, (ofExcess, ofDifference)) }
    }
    self = best?.gap ?? LatencyGap(milliseconds: Self.longMilliseconds, baselineMilliseconds: Self.longMilliseconds)
  }

  private init(milliseconds: Double, baselineMilliseconds: Double) {
    self.milliseconds = milliseconds
    self.baselineMilliseconds = baselineMilliseconds
  }

  /// The share of calls that may be slow. It is larger for short delays, which any busy host causes.
  var margin: Double {
    if milliseconds >= Self.longMilliseconds { return Judge.defaultLimit }
    return milliseconds >= HealthRules.busyHostMilliseconds ? Regression.tolerance : 0.25
  }

  /// Counts the slow calls of both sets as `failures`.
  func tallies(_ candidate: AnswerCounts, _ baseline: AnswerCounts) -> (worse: Tally, better: Tally) {
    (candidate.tally(slowerThan: milliseconds), baseline.tally(slowerThan: baselineMilliseconds))
  }
}
