import Primitives

/// Bounds of what is kept of past requests.
public enum PastRequestLimits {
  /// Bytes of all requests that a node keeps: some 8,000, which lasts for minutes. A busy node reaches it soon, and then stays as large
  /// as it is when failures come.
  public static let bytesMax = 10 << 20
  /// Of those, the part that failed requests may take from others.
  public static let failedBytesMax = 6 << 20
  /// Failed requests that a node keeps in a second, and a worker some more at once: with 10 µs each they take half a percent of a core.
  public static let failuresPerSecond = 500
  public static let failuresAtOnce = 1_000
  /// Slow ones, and as many ordinary ones, so that a quiet mesh knows the whole way of a request.
  public static let othersPerSecond = 20
  public static let othersAtOnce = 100
  /// Sampled ones, which take the place of ordinary ones: more would push each other out of `bytesMax` within a minute or two.
  public static let tracedPerSecond = 20
  /// Requests of which rules and policies are worked out once more: that may take a millisecond where there are thousands.
  public static let accountsPerSecond = 40
  public static let accountsAtOnce = 200
  /// From here on a request is slow, whatever is usual.
  public static let slow: Duration = .seconds(1)
  /// From here on it is slow when it takes so many times what is usual for its destination: people do not notice less.
  public static let slowerThanUsualNanoseconds: UInt64 = 100_000_000
  public static let slowFactor = 5
  /// Rules that are kept of a request.
  static let rulesMax = 12
  /// Endpoints whose trouble is kept.
  static let obstaclesMax = 8
  /// Failed tries that are kept.
  public static let triesMax = 8
  /// Bytes of a client's text that are kept.
  public static let textBytesMax = 256
  /// Sights of one request that a node tells: retries and fan-out take some ten.
  public static let toldOfOneMax = 200
  /// Requests in a list, and how many of the latest are looked at for it.
  public static let listedMax = 100
  static let searchedMax = 2_000

  /// Requests that a node tells in a second to those who look at what passes: more than anybody reads.
  public static let tappedPerSecond = 200
  /// People who look at one time.
  public static let tapsMax = 16
  /// A look ends when nobody has asked for so long.
  public static let tapLasts: Duration = .seconds(5)

  /// - Parameters:
  ///   - took: nanoseconds.
  ///   - usual: for its destination, where that is known.
  public static func isSlow(_ took: UInt64, usual: UInt64?) -> Bool {
    guard took >= slowerThanUsualNanoseconds else { return false }
    return took >= UInt64(slow.nanosecondsClamped) || usual.map { took / UInt64(slowFactor) >= $0 } ?? false
  }
}
