/// Requests, and those among them that failed.
public struct Tally: Hashable, Sendable, Codable {
  /// Five standard deviations. By chance, two equal sides differ so much once in three million looks.
  public static let clearEvidence: Double = 12.5

  public var requests: UInt64
  public var failures: UInt64

  public init(requests: UInt64 = 0, failures: UInt64 = 0) {
    self.requests = requests
    self.failures = failures
  }

  public mutating func add(_ other: Tally) {
    requests &+= other.requests
    failures &+= other.failures
  }

  /// `3 of 120`
  public var failedText: String { "\(failures) of \(requests)" }

  /// Of the failures, from 0 to 1.
  public var share: Double { Double(failures) / max(1, size) }

  /// The same requests, with the others counted.
  var inverse: Tally { Tally(requests: requests, failures: requests - min(requests, failures)) }

  /// A connection may fail in a later step than it was opened in.
  var size: Double { Double(max(requests, failures)) }

  /// The log-likelihood ratio of "this share is higher" against "both are the same". It is 0 if it is not higher or a side is empty.
  public func evidence(beside other: Tally) -> Double {
    guard other.size > 0, share > other.share else { return 0 }
    let pooled = Self.surprise(at: Double(failures) + Double(other.failures), of: size + other.size)
    let apart = Self.surprise(at: Double(failures), of: size) + Self.surprise(at: Double(other.failures), of: other.size)
    return max(0, pooled - apart)
  }

  public func isClearlyWorse(than other: Tally, by margin: Double) -> Bool {
    share - other.share >= margin && evidence(beside: other) >= Self.clearEvidence
  }

  /// The negative log-likelihood of the counts at their own share.
  private static func surprise(at failures: Double, of size: Double) -> Double {
    let rest = size - failures
    guard failures > 0, rest > 0 else { return 0 }
    return failures * logarithm(size / failures) + rest * logarithm(size / rest)
  }

  /// The natural logarithm of a number from 1 on. Basic arithmetic alone gives the same bits on every host, which libm does not
  /// promise, and a successor has to reach the sums of its predecessor.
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
