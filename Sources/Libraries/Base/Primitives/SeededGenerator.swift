/// A seeded pseudo-random generator (xoshiro256**, seeded by SplitMix64; Blackman and Vigna 2018). Do not use it for secrets.
///
/// A seed must always replay the same run, but the standard library may change its algorithms between releases. So this type
/// implements its own bounded draws and shuffle.
public struct SeededGenerator: RandomNumberGenerator, Hashable, Sendable {
  @usableFromInline var s0: UInt64
  @usableFromInline var s1: UInt64
  @usableFromInline var s2: UInt64
  @usableFromInline var s3: UInt64

  public init(seed: UInt64) {
    s0 = splitMix64(seed, step: 0)
    s1 = splitMix64(seed, step: 1)
    s2 = splitMix64(seed, step: 2)
    s3 = splitMix64(seed, step: 3)
  }

  @inlinable @inline(__always) public mutating func next() -> UInt64 {
    let product = s1 &* 5
    let result = ((product << 7) | (product >> 57)) &* 9
    let t = s1 << 17
    s2 ^= s0
    s3 ^= s1
    s1 ^= s2
    s0 ^= s3
    s2 ^= t
    s3 = (s3 << 45) | (s3 >> 19)
    return result
  }

  /// A number in `0..<bound`; 0 when `bound` is 0. Bias is at most `bound / 2^64` (Lemire's multiply-shift).
  public mutating func below(_ bound: UInt64) -> UInt64 {
    next().multipliedFullWidth(by: bound).high
  }

  /// An index into a collection of `count` elements; `count` must be positive.
  public mutating func index(below count: Int) -> Int { Int(below(UInt64(count))) }

  /// A number in `[0, 1)` with 53 random bits.
  public mutating func unit() -> Double { Double(next() >> 11) * 0x1p-53 }

  /// True with probability `p`.
  public mutating func chance(_ p: Double) -> Bool { unit() < p }

  /// A duration between the two bounds, both inclusive at nanosecond grain.
  public mutating func duration(in range: ClosedRange<Duration>) -> Duration {
    let low = range.lowerBound.nanosecondsClamped
    let high = range.upperBound.nanosecondsClamped
    guard high > low else { return range.lowerBound }
    return .nanoseconds(low &+ Int64(below(UInt64(high &- low) &+ 1)))
  }

  /// Fisher–Yates shuffle with this generator's own bounded draw.
  public mutating func shuffle<Element>(_ elements: inout [Element]) {
    guard elements.count > 1 else { return }
    for i in stride(from: elements.count - 1, through: 1, by: -1) {
      elements.swapAt(i, index(below: i + 1))
    }
  }
}

/// The output of SplitMix64 after `step` earlier ones. Seeds that differ in one bit land far apart.
@inlinable public func splitMix64(_ seed: UInt64, step: UInt64 = 0) -> UInt64 {
  var mixed: UInt64 = seed &+ (step &+ 1) &* 0x9E37_79B9_7F4A_7C15
  mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
  mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
  return mixed ^ (mixed >> 31)
}
