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

  /// The calls whose response shows this regression.
  func tally(of side: AnswerCounts) -> Tally {
    Tally(requests: side.total, failures: side.failures &+ side.rejections &+ (self == .errors ? 0 : side.redirects))
  }

  /// Whether the difference is both large and statistically significant.
  public func isClear(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    Comparison(self, candidate, beside: baseline).isClear
  }

  public func isClear(_ candidate: Tally, beside baseline: Tally) -> Bool {
    candidate.exceeds(baseline, by: margin) && candidate.evidence(beside: baseline) >= Tally.clearEvidence
  }

  /// Whether the difference is large and significant enough to block a promotion, even when many pairs are compared.
  ///
  /// - Parameter allowed: a difference between the two rates that is always tolerated.
  public func isLikely(_ candidate: AnswerCounts, beside baseline: AnswerCounts, allowing allowed: Double = 0) -> Bool {
    Comparison(self, candidate, beside: baseline).isLikely(allowing: allowed)
  }

  /// Whether the difference is large enough to matter, regardless of statistical significance.
  public func isLarge(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    Comparison(self, candidate, beside: baseline).isLarge
  }

  /// Describes the response class that has grown most, or the latency.
  ///
  /// - Parameter place: `on v2`
  public func sentence(_ candidate: AnswerCounts, _ place: String, beside baseline: AnswerCounts, _ otherPlace: String)
    -> String
  {
    Comparison(self, candidate, beside: baseline).sentence(place, otherPlace)
  }
}

extension Regression {
  /// Two sets of calls, compared for one regression. It searches for their `LatencyGap` once, and all its answers use that gap.
  struct Comparison {
    /// Both sets, with the calls that show the regression as `failures`. `worse` is the candidate's tally.
    let tallies: (worse: Tally, better: Tally)
    /// The smallest difference between the two rates that counts.
    let margin: Double
    private let candidate: AnswerCounts
    private let baseline: AnswerCounts
    /// Nil unless the regression is about time.
    private let gap: LatencyGap?

    init(_ regression: Regression, _ candidate: AnswerCounts, beside baseline: AnswerCounts) {
      self.candidate = candidate
      self.baseline = baseline
      gap = regression.isAboutTime ? LatencyGap(of: candidate, beside: baseline) : nil
      tallies = gap?.tallies(candidate, baseline) ?? (regression.tally(of: candidate), regression.tally(of: baseline))
      margin = gap?.margin ?? regression.margin
    }

    var evidence: Double { tallies.worse.evidence(beside: tallies.better) }

    /// By how much the candidate's share of such calls is higher.
    var excess: Double { tallies.worse.share - tallies.better.share }

    var isLarge: Bool { tallies.worse.exceeds(tallies.better, by: margin) }

    var isClear: Bool { evidence >= Tally.clearEvidence && isLarge }

    func isLikely(allowing allowed: Double = 0) -> Bool { excess >= allowed && evidence >= Tally.notableEvidence && isLarge }

    func sentence(_ place: String, _ otherPlace: String) -> String {
      func counts(_ words: String, _ count: (AnswerCounts) -> UInt64) -> (words: String, own: Tally, usual: Tally) {
        (
          words, Tally(requests: candidate.total, failures: count(candidate)),
          Tally(requests: baseline.total, failures: count(baseline))
        )
      }
      // Name the response class whose share has grown most. A regression of time names the slow calls instead.
      var named = counts("got 4xx", \.rejections)
      for other in [counts("got 3xx", \.redirects), counts("failed", \.failures)]
      where other.own.share - other.usual.share > named.own.share - named.usual.share {
        named = other
      }
      if let bound = gap?.milliseconds {
        named = ("took more than \(Int(bound)) ms", candidate.tally(slowerThan: bound), baseline.tally(slowerThan: bound))
      }
      return "\(named.own.failedText) requests \(named.words) \(place), \(named.usual.failedText) \(otherPlace)"
    }
  }
}
