/// Requests, and those among them that failed.
public struct Tally: Hashable, Sendable, Codable {
  /// Five standard deviations: two equal sides differ this much by chance once in three million comparisons.
  public static let clearEvidence: Double = 12.5
  /// The evidence needed to block a promotion, or to report the scope and start of a fault.
  public static let notableEvidence: Double = clearEvidence / 2
  /// The evidence at which a comparison is inconclusive and waits for more calls.
  public static let weakEvidence: Double = clearEvidence / 4
  /// The minimum ratio between two failure rates, since the compared groups never have exactly the same clients.
  private static let factorMin: Double = 1.4

  public var requests: UInt64
  public var failures: UInt64

  public init(requests: UInt64 = 0, failures: UInt64 = 0) {
    self.requests = requests
    self.failures = failures
  }

  /// A tally that stands for a fixed failure rate. It is so large that it has no sampling error.
  init(share: Double) { self.init(requests: 1_000_000_000, failures: UInt64(share * 1e9)) }

  public mutating func add(_ other: Tally) {
    requests &+= other.requests
    failures &+= other.failures
  }

  /// `3 of 120`
  public var failedText: String { "\(failures) of \(requests)" }

  /// The fraction of requests that failed, from 0 to 1.
  public var share: Double { Double(failures) / max(1, size) }

  /// The sample size. Failures can exceed requests, as a connection may fail in a later interval than it opened in.
  var size: Double { Double(max(requests, failures)) }

  /// The log-likelihood ratio of "this share is higher" against "both are the same". It is 0 if it is not higher or a side is empty.
  public func evidence(beside other: Tally) -> Double {
    guard other.size > 0, share > other.share else { return 0 }
    let pooled = Self.surprise(at: Double(failures) + Double(other.failures), of: size + other.size)
    let apart = Self.surprise(at: Double(failures), of: size) + Self.surprise(at: Double(other.failures), of: other.size)
    return max(0, pooled - apart)
  }

  /// Whether the failures are far more frequent than on the other side, or the successes far rarer.
  func isFarAbove(_ other: Tally) -> Bool {
    share > Self.factorMin * other.share || 1 - other.share > Self.factorMin * (1 - share)
  }

  /// Whether the difference is large enough to matter, regardless of statistical significance.
  func exceeds(_ other: Tally, by margin: Double) -> Bool { share - other.share >= margin && isFarAbove(other) }

  /// The negative log-likelihood of the counts at their own share.
  private static func surprise(at failures: Double, of size: Double) -> Double {
    let rest = size - failures
    guard failures > 0, rest > 0 else { return 0 }
    return failures * logarithm(size / failures) + rest * logarithm(size / rest)
  }

  /// The natural logarithm of a value of at least 1. Unlike libm, basic arithmetic gives identical results on every host, so a
  /// node that takes over an analysis computes the same sums.
  static func logarithm(_ value: Double) -> Double {
    let ratio = (value.significand - 1) / (value.significand + 1)
    var series = 0.0
    var divisor = 33.0
    while divisor > 0 {
      series = series * ratio * ratio + 1 / divisor
      divisor -= 2
    }
    return Double(value.exponent) * 0.693_147_180_559_945_3 + 2 * ratio * series
  }
}
