import Telemetry

/// The latency at which a candidate's calls differ most from a baseline's. It finds a slow minority as well as a slow majority.
struct LatencyGap {
  /// Above this, even one slow call in a hundred matters.
  static let longMilliseconds: Double = 1_000

  /// A bucket bound. The candidate's calls above it are slow.
  let milliseconds: Double
  /// The bound above which the baseline's calls count as equally slow.
  private let baselineMilliseconds: Double

  /// Tries each bucket bound as the line between quick and slow calls, and takes the one with the strongest evidence.
  init(of candidate: AnswerCounts, beside baseline: AnswerCounts) {
    let bounds: [Double] = RequestMetrics.durationScale.shownBounds
    // Calls of 99 ms and of 101 ms hardly differ, but a bound of 100 ms would make only the latter slow. So unless the median
    // has doubled, the baseline's calls count as slow from the next lower bound on.
    let hasDoubled: Bool = candidate.isTwiceAsSlow(as: baseline)
    var best: (gap: LatencyGap, evidence: Evidence)?
    for (below, bound) in zip(bounds, bounds.dropFirst()) where bound >= HealthRules.quickMilliseconds {
      guard candidate.durations.count(above: bound) > 0 else { break }
      let gap = LatencyGap(milliseconds: bound, baselineMilliseconds: hasDoubled ? bound : below)
      let evidence: Evidence = gap.evidence(that: candidate, isSlowerThan: baseline)
      if evidence.isStronger(than: best?.evidence ?? Evidence()) { best = (gap, evidence) }
    }
    self = best?.gap ?? LatencyGap(milliseconds: Self.longMilliseconds, baselineMilliseconds: Self.longMilliseconds)
  }

  private init(milliseconds: Double, baselineMilliseconds: Double) {
    self.milliseconds = milliseconds
    self.baselineMilliseconds = baselineMilliseconds
  }

  /// How clearly the calls show, at one bound, that the candidate is slower. Both values are log-likelihood ratios.
  private struct Evidence {
    /// That the candidate's share of slow calls is above both the baseline's and `margin`. It is 0 if the difference is too
    /// small to matter.
    var ofExcess: Double = 0
    /// That the candidate's share of slow calls is above the baseline's, by however little.
    var ofDifference: Double = 0

    /// An excess decides. The mere difference breaks ties, as when no bound shows an excess.
    func isStronger(than other: Evidence) -> Bool { (ofExcess, ofDifference) > (other.ofExcess, other.ofDifference) }
  }

  private func evidence(that candidate: AnswerCounts, isSlowerThan baseline: AnswerCounts) -> Evidence {
    let (worse, better) = tallies(candidate, baseline)
    let ofDifference: Double = worse.evidence(beside: better)
    guard worse.exceeds(better, by: margin) else { return Evidence(ofExcess: 0, ofDifference: ofDifference) }
    let ofShareAboveMargin: Double = worse.evidence(beside: Tally(share: margin))
    return Evidence(ofExcess: min(ofDifference, ofShareAboveMargin), ofDifference: ofDifference)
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
