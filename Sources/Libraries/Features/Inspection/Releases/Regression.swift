import Primitives
import Telemetry

/// The ways in which a candidate can be worse than its baseline without failing. Releases and trials both look for these.
public enum Regression: CaseIterable, Sendable {
  case rejections, redirects
  /// Finds what the two above miss where the baseline has many of them, too.
  case lostSuccesses
  case slowness

  /// The share of requests that may differ, such as those of a rare path with a new redirect.
  public static let tolerance: Double = 0.05
  /// A response is slow at so many times the baseline's 90th percentile, and never below this time.
  private static let slow: (factor: Double, millisecondsMin: Double) = (2, 100)
  /// Standard deviations. By chance, two equal sides differ so much once in three million looks.
  private static let significance: Double = 5

  /// The side that is worse by it has more `failures` in the first tally than in the second.
  func tallies(_ candidate: AnswerCounts, _ baseline: AnswerCounts) -> (worse: Tally, better: Tally) {
    func share(_ count: (AnswerCounts) -> UInt64, of side: AnswerCounts) -> Tally {
      Tally(requests: side.total, failures: count(side))
    }
    switch self {
    case .rejections: return (share(\.rejections, of: candidate), share(\.rejections, of: baseline))
    case .redirects: return (share(\.redirects, of: candidate), share(\.redirects, of: baseline))
    case .lostSuccesses: return (share(\.successes, of: baseline), share(\.successes, of: candidate))
    case .slowness:
      let bound = Self.slowMilliseconds(beside: baseline)
      func tally(_ durations: DurationCounts) -> Tally {
        Tally(requests: durations.total, failures: durations.count(above: bound))
      }
      return (tally(candidate.durations), tally(baseline.durations))
    }
  }

  private static func slowMilliseconds(beside baseline: AnswerCounts) -> Double {
    let wanted = max(slow.millisecondsMin, slow.factor * (baseline.durations.percentile(0.9) ?? 0))
    let bounds = RequestMetrics.durationScale.shownBounds
    return bounds.first { $0 >= wanted } ?? bounds[bounds.count - 1]
  }

  /// Whether the difference is large and no chance. Slowness has to concern most requests: hosts are busy now and then.
  public func isClear(_ candidate: AnswerCounts, beside baseline: AnswerCounts) -> Bool {
    let (worse, better) = tallies(candidate, baseline)
    guard worse.requests > 0, better.requests > 0 else { return false }
    let n = Double(worse.requests)
    let m = Double(better.requests)
    let p = min(1, Double(worse.failures) / n)
    let q = min(1, Double(better.failures) / m)
    guard p - q >= (self == .slowness ? 0.5 : Self.tolerance), p >= 1.4 * q else { return false }
    let pooled = (p * n + q * m) / (n + m)
    return (p - q) * (p - q) >= Self.significance * Self.significance * pooled * (1 - pooled) * (1 / n + 1 / m)
  }

  /// - Parameter place: `on v2`
  public func sentence(_ candidate: AnswerCounts, _ place: String, beside baseline: AnswerCounts, _ otherPlace: String)
    -> String
  {
    let (worse, better) = tallies(candidate, baseline)
    let (own, others) = self == .lostSuccesses ? (better, worse) : (worse, better)
    let words =
      switch self {
      case .rejections: "got 4xx"
      case .redirects: "got 3xx"
      case .lostSuccesses: "got 2xx"
      case .slowness: "took more than \(Int(Self.slowMilliseconds(beside: baseline))) ms"
      }
    return "\(own.failedText) requests \(words) \(place), \(others.failedText) \(otherPlace)"
  }
}

/// The sequential tests of a release for each `Regression`.
public struct RegressionJudges: Hashable, Sendable, Codable {
  /// Slowness takes nothing back, so a slow beginning need not be remembered for long.
  private static let slownessDoubtMax: Double = 2 * Judge.stepDoubtMax

  private var judges: [Judge] = Regression.allCases.map { _ in Judge() }
  /// All steps so far.
  public private(set) var candidate: AnswerCounts = .init()
  public private(set) var baseline: AnswerCounts = .init()

  init() {}

  mutating func observe(candidate: AnswerCounts, baseline: AnswerCounts) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    for (index, regression) in zip(judges.indices, Regression.allCases) {
      let (worse, better) = regression.tallies(candidate, baseline)
      guard better.requests > 0 else { continue }
      judges[index].observe(candidate: worse, baseline: better, limit: Regression.tolerance)
      if regression == .slowness { judges[index].limitDoubt(to: Self.slownessDoubtMax) }
    }
  }

  var doubt: Double { judges.map(\.doubt).max() ?? 0 }

  /// Taking back needs a clear difference besides the doubt, so that these tests do not add to the good releases that are lost.
  var objection: (regression: Regression, takesBack: Bool)? {
    let doubted = zip(Regression.allCases, judges.map(\.doubt)).filter { $1 >= Judge.stepDoubtMax }
    let clear = doubted.first { $1 >= Judge.takeBackDoubt && $0.isClear(candidate, beside: baseline) }
    guard let found = clear?.0 else { return doubted.first.map { ($0.0, false) } }
    // Which test ends first is chance, and what came instead of the 2xx says more than their loss.
    let instead = [Regression.rejections, .redirects].first { $0.isClear(candidate, beside: baseline) }
    return (found == .lostSuccesses ? instead ?? found : found, true)
  }

  func encode(to writer: inout ByteWriter) {
    for side in [candidate, baseline] { side.encode(to: &writer) }
    for judge in judges { judge.encode(to: &writer) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    candidate = try AnswerCounts(from: &reader)
    baseline = try AnswerCounts(from: &reader)
    for index in judges.indices { judges[index] = try Judge(from: &reader) }
  }
}
