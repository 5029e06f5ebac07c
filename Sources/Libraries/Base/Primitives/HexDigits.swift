/// Converts between a 32-bit number and its eight lower-case hexadecimal digits, packed into a word with the first digit lowest.
public enum HexDigits {
  @inlinable @inline(__always) public static func encode(_ value: UInt32) -> UInt64 {
    var nibbles = UInt64(value)
    nibbles = (nibbles | nibbles << 16) & 0x0000_FFFF_0000_FFFF
    nibbles = (nibbles | nibbles << 8) & 0x00FF_00FF_00FF_00FF
    nibbles = (nibbles | nibbles << 4) & 0x0F0F_0F0F_0F0F_0F0F
    // Adding 6 carries into bit 4 for nibbles of 10 or more. These need 39 added, the ASCII distance from `9` + 1 to `a`.
    let letters = ((nibbles &+ 0x0606_0606_0606_0606) >> 4) & 0x0101_0101_0101_0101
    return (nibbles &+ 0x3030_3030_3030_3030 &+ letters &* 39).byteSwapped
  }

  /// Nil unless all eight bytes are lower-case digits.
  @inlinable @inline(__always) public static func decode(_ digits: UInt64) -> UInt32? {
    let letters = (digits >> 6) & 0x0101_0101_0101_0101
    var nibbles = ((digits &+ letters &* 9) & 0x0F0F_0F0F_0F0F_0F0F).byteSwapped
    nibbles = (nibbles | nibbles >> 4) & 0x00FF_00FF_00FF_00FF
    nibbles = (nibbles | nibbles >> 8) & 0x0000_FFFF_0000_FFFF
    let value = UInt32(truncatingIfNeeded: nibbles | nibbles >> 16)
    return encode(value) == digits ? value : nil
  }
}

extension Span<UInt8> {
  /// Reads eight bytes as a little-endian word. Traps if they are out of bounds.
  @inlinable @inline(__always) public func word(at offset: Int) -> UInt64 {
    precondition(offset >= 0 && offset <= count &- 8)
    return unsafe bytes.unsafeLoadUnaligned(fromUncheckedByteOffset: offset, as: UInt64.self).littleEndian
  }
}
