import Primitives
import Telemetry

/// The response class counts and the latency histogram of a set of calls.
public struct AnswerCounts: Hashable, Sendable, Codable {
  public var successes: UInt64 = 0
  public var redirects: UInt64 = 0
  public var rejections: UInt64 = 0
  /// The calls in no other response class, including those that the caller cancelled.
  public var failures: UInt64 = 0
  /// The durations of the calls that did not fail.
  public var durations = DurationCounts()

  public init(
    successes: UInt64 = 0, redirects: UInt64 = 0, rejections: UInt64 = 0, failures: UInt64 = 0,
    durations: DurationCounts = DurationCounts()
  ) {
    self.successes = successes
    self.redirects = redirects
    self.rejections = rejections
    self.failures = failures
    self.durations = durations
  }

  public init(_ answer: AnswerClass, count: UInt64, durations: DurationCounts = DurationCounts()) {
    switch answer {
    case .success: successes = count
    case .redirect: redirects = count
    case .rejection: rejections = count
    case .failure: failures = count
    }
    if answer != .failure { self.durations = durations }
  }

  /// A connection counts when it opens, and once more if it ends badly. Only requests have durations.
  public init(comparing result: CallResult, count: UInt64, durations: DurationCounts) {
    let isCall =
      result.kind == .connectionEnded
      ? result.answer != .success : [.request, .retriedAttempt, .connectionOpened].contains(result.kind)
    let requestDurations = result.kind == .request ? durations : DurationCounts()
    self.init(result.answer, count: isCall ? count : 0, durations: requestDurations)
  }

  /// Creates counts from a tally that distinguishes only successes and failures.
  public init(_ tally: Tally) {
    self.init(successes: tally.requests - min(tally.requests, tally.failures), failures: tally.failures)
  }

  public var total: UInt64 { successes &+ redirects &+ rejections &+ failures }

  func isTwiceAsSlow(as other: AnswerCounts) -> Bool {
    (durations.percentile(0.5) ?? 0) >= 2 * (other.durations.percentile(0.5) ?? .infinity)
  }

  /// - Parameter milliseconds: a bucket bound.
  func tally(slowerThan milliseconds: Double) -> Tally {
    Tally(requests: durations.total, failures: durations.count(above: milliseconds))
  }

  /// These counts as they would be if no call had failed.
  var withoutFailures: AnswerCounts {
    AnswerCounts(successes: successes &+ failures, redirects: redirects, rejections: rejections, durations: durations)
  }

  public mutating func add(_ other: AnswerCounts) {
    successes &+= other.successes
    redirects &+= other.redirects
    rejections &+= other.rejections
    failures &+= other.failures
    durations.add(other.durations)
  }

  /// `; median latency 7 ms on v2, 6 ms on v1`; empty where the candidate has no durations.
  public func latency(_ place: String, beside baseline: AnswerCounts, _ otherPlace: String) -> String {
    func text(_ milliseconds: Double) -> String { milliseconds < 1 ? "under 1 ms" : "\(Int(milliseconds.rounded())) ms" }
    guard let median = durations.percentile(0.5) else { return "" }
    return "; median latency \(text(median)) \(place)"
      + (baseline.durations.percentile(0.5).map { ", \(text($0)) \(otherPlace)" } ?? "")
  }

  /// Lists the statistically significant regressions from the baseline, however small, each preceded by `; `.
  public func differences(_ place: String, beside baseline: AnswerCounts, _ otherPlace: String) -> String {
    var sentences: [String] = []
    for kind in Regression.allCases {
      let comparison = Regression.Comparison(kind, self, beside: baseline)
      let sentence = "; \(comparison.sentence(place, otherPlace))"
      if comparison.evidence >= Tally.weakEvidence, !sentences.contains(sentence) { sentences.append(sentence) }
    }
    return sentences.joined()
  }

  /// Omits `failures`, which the release record stores elsewhere.
  func encode(to writer: inout ByteWriter) {
    for count in [successes, redirects, rejections] { writer.varint(count) }
    writer.count(durations.counts.count)
    for count in durations.counts { writer.varint(count) }
  }

  init(from reader: inout ByteReader, failures: UInt64) throws(ByteError) {
    self.failures = failures
    successes = try reader.varint()
    redirects = try reader.varint()
    rejections = try reader.varint()
    let counts: [UInt64] = try reader.list(max: reader.remaining) { reader throws(ByteError) in try reader.varint() }
    durations = DurationCounts(counts)
  }
}
