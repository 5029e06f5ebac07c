import Primitives

/// Bounds of what is kept of past requests.
public enum PastRequestLimits {
  /// The memory for a node's kept requests: about 8,000, or several minutes' worth. A busy node fills it early, so failures do
  /// not make it grow.
  public static let bytesMax = 10 << 20
  /// The part of `bytesMax` that failed requests may take from the others.
  public static let failedBytesMax = 6 << 20
  /// The rate (per node) and burst (per worker) at which failed requests are kept. At 10 µs each, they take 0.5 % of a core.
  public static let failuresPerSecond = 500
  public static let failuresAtOnce = 1_000
  /// Slow requests kept per second, and as many ordinary ones, so that a quiet mesh records every hop of a request.
  public static let othersPerSecond = 20
  public static let othersAtOnce = 100
  /// The traced requests kept per second, instead of ordinary ones. More would evict each other within a minute or two.
  public static let tracedPerSecond = 20
  /// Requests per second whose rules and policies are re-evaluated for the record, which can take 1 ms with thousands of them.
  public static let accountsPerSecond = 40
  public static let accountsAtOnce = 200
  /// A request that takes this long is always slow, whatever its destination's average.
  public static let slow: Duration = .seconds(1)
  /// Above this duration, a request is slow if it takes a multiple of its destination's average. People notice nothing shorter.
  public static let slowerThanUsualNanoseconds: UInt64 = 100_000_000
  public static let slowFactor = 5
  /// The most routing rules recorded for one request.
  static let rulesMax = 12
  /// The most endpoint problems kept for one request.
  static let obstaclesMax = 8
  /// The most failed attempts kept for one request.
  public static let triesMax = 8
  /// Bytes of a client's text that are kept.
  public static let textBytesMax = 256
  /// The most records that a node reports for one request. Retries and fan-out produce about ten.
  public static let toldOfOneMax = 200
  /// The same for each request that `top` follows, and for all of them together, at about 400 bytes each.
  static let outlinesOfOneMax: Int = 64
  public static let outlinesMax: Int = 2_000
  /// The most requests in a listing, and the number of recent requests searched to build it.
  public static let listedMax = 100
  static let searchedMax = 2_000

  /// The most requests per second that a node reports to taps, which is more than anyone can read.
  public static let tappedPerSecond = 200
  /// The maximum number of concurrent taps.
  public static let tapsMax = 16
  /// A tap ends when it has not been polled for this long.
  public static let tapLasts: Duration = .seconds(5)

  /// - Parameters:
  ///   - took: the request's duration in nanoseconds.
  ///   - usual: the average duration at the request's destination, if that is known.
  public static func isSlow(_ took: UInt64, usual: UInt64?) -> Bool {
    guard took >= slowerThanUsualNanoseconds else { return false }
    return took >= UInt64(slow.nanosecondsClamped) || usual.map { took / UInt64(slowFactor) >= $0 } ?? false
  }
}
