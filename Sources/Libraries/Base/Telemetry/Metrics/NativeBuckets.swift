/// Observations in exponential buckets, eight to each doubling (schema 3 of Prometheus' native histograms).
///
/// Bucket `i` holds what is greater than 2^((i−1)/8) and at most 2^(i/8).
public struct NativeBuckets: Hashable, Sendable {
  public static let schema = 3
  /// Values up to this threshold (2^−10) count as zero: an empty message, or a duration of about a microsecond.
  public static let zeroThreshold = 0x1p-10

  /// The number of the first bucket in `counts`.
  public private(set) var first = 0
  public private(set) var counts: [UInt64] = []

  public init() {}

  public var total: UInt64 { counts.reduce(0, &+) }

  mutating func observe(_ value: Double) {
    guard value > Self.zeroThreshold else { return }
    add(1, at: Self.bucket(of: value))
  }

  private mutating func add(_ count: UInt64, at bucket: Int) {
    if counts.isEmpty { first = bucket }
    if bucket < first {
      counts.insert(contentsOf: repeatElement(0, count: first - bucket), at: 0)
      first = bucket
    }
    while bucket - first >= counts.count { counts.append(0) }
    counts[bucket - first] &+= count
  }

  mutating func add(_ other: NativeBuckets) {
    for (offset, count) in other.counts.enumerated() where count > 0 { add(count, at: other.first + offset) }
  }

  /// Computes the bucket index from the value's exponent and mantissa, which avoids a logarithm.
  ///
  /// - Parameter value: greater than 0.
  static func bucket(of value: Double) -> Int {
    let bits = value.bitPattern
    let fraction = bits & (1 << 52 - 1)
    let octave = Int(bits >> 52) - 1023
    var bucket = octave * 8
    for bound in bounds where fraction > bound { bucket += 1 }
    return bucket
  }

  /// The mantissas of the bucket bounds 2^(k/8), for k from 0 to 7.
  private static let bounds: [UInt64] = {
    let half = 2.0.squareRoot()
    let quarter = half.squareRoot()
    let eighth = quarter.squareRoot()
    return [1, eighth, quarter, quarter * eighth, half, half * eighth, half * quarter, half * quarter * eighth]
      .map { $0.bitPattern & (1 << 52 - 1) }
  }()
}

/// A sample request in a histogram bucket, identified by its trace.
public struct Exemplar: Hashable, Sendable {
  /// The index of the histogram bucket.
  public var bucket: Int
  /// 32 hexadecimal digits.
  public var traceID: String
  /// The observed value in the exposed unit.
  public var value: Double
  public var unixMilliseconds: UInt64

  public init(bucket: Int, traceID: String, value: Double, unixMilliseconds: UInt64) {
    self.bucket = bucket
    self.traceID = traceID
    self.value = value
    self.unixMilliseconds = unixMilliseconds
  }
}
