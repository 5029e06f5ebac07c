/// The 64-bit FNV-1a hash. It does not resist chosen collisions.
///
/// The bits must never change: nodes of different releases compare them in registry digests, hash rings and the choice of a
/// rate limit's owner.
public struct FNV1a: Sendable {
  public var value: UInt64

  @inlinable @inline(__always) public init() { value = 0xCBF2_9CE4_8422_2325 }

  @inlinable @inline(__always) public mutating func add(_ byte: UInt8) {
    value = (value ^ UInt64(byte)) &* 0x0000_0100_0000_01B3
  }

  @inlinable @inline(__always) public mutating func add(_ bytes: some Sequence<UInt8>) {
    for byte in bytes { add(byte) }
  }

  @inlinable @inline(__always) public static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
    var hash = FNV1a()
    hash.add(bytes)
    return hash.value
  }

  @inlinable @inline(__always) public static func hash(_ bytes: Span<UInt8>) -> UInt64 {
    var hash = FNV1a()
    for index in bytes.indices { hash.add(bytes[index]) }
    return hash.value
  }

  /// The value with its well-mixed high bits folded into the low ones, which select a table's slot.
  @inlinable @inline(__always) public var slotHash: UInt64 { value ^ (value >> 29) }

  /// For tables of names: ignores ASCII case.
  @inlinable @inline(__always) public static func slotHash(ignoringCase name: Span<UInt8>) -> UInt64 {
    var hash = FNV1a()
    for index in name.indices { hash.add(ASCII.lowercased(name[index])) }
    return hash.slotHash
  }
}
