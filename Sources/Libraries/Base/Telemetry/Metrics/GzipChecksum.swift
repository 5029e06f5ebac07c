import Primitives

/// Text that occurs many times in a metrics page.
final class RepeatedText {
  let bytes: [UInt8]
  /// The CRC state after this text alone, starting from zero.
  fileprivate let remainder: UInt32
  /// Four tables, one per byte of the CRC state, that advance it past this text. If empty, the text has to be read.
  fileprivate let shift: [UInt32]

  convenience init(_ bytes: [UInt8]) { self.init(bytes, remainder: 0, shift: []) }

  fileprivate init(_ bytes: [UInt8], remainder: UInt32, shift: [UInt32]) {
    self.bytes = bytes
    self.remainder = remainder
    self.shift = shift
  }
}

/// The gzip CRC-32 (RFC 1952). It can add a precomputed `RepeatedText` without reading its bytes again.
///
/// The checksum is linear: after a text it is the text's own remainder, plus the state before, shifted by the text's length.
struct GzipChecksum {
  private static let polynomial: UInt32 = 0xEDB8_8320
  /// The most cached shift tables, at 4 KiB each. A mesh's label sets have up to a few hundred distinct lengths.
  private static let shiftTablesMax = 1024
  /// The lookup tables for slicing-by-8.
  private static let slices: [UInt32] = {
    var table = (0..<256).map { (0..<8).reduce(UInt32($0)) { value, _ in timesX(value) } }
    for index in 0..<7 * 256 { table.append(table[index] >> 8 ^ table[Int(table[index] & 0xFF)]) }
    return table
  }()

  private let table = Self.slices
  private var state = UInt32.max
  private var shiftTables: [Int: [UInt32]] = [:]

  var value: UInt32 { ~state }

  mutating func add(_ bytes: Span<UInt8>) { state = remainder(of: bytes, after: state) }

  mutating func add(_ text: RepeatedText) { state = remainder(of: text, after: state) }

  /// Checksums the bytes up to the last offset in `cuts`, as if `first` and `second` were inserted at each offset.
  mutating func add(_ bytes: Span<UInt8>, cuts: [Int], _ first: RepeatedText, _ second: RepeatedText) {
    var sum = state
    var start = 0
    for cut in cuts {
      sum = remainder(of: second, after: remainder(of: first, after: remainder(of: bytes.extracting(start..<cut), after: sum)))
      start = cut
    }
    state = sum
  }

  mutating func prepare(_ bytes: [UInt8]) -> RepeatedText {
    RepeatedText(bytes, remainder: remainder(of: bytes.span, after: 0), shift: shiftTable(for: bytes.count))
  }

  /// Returns the `RepeatedText.shift` for texts of this length. The entry at `256 * place + byte` is what that byte of the
  /// state becomes after `length` zero bytes. Returns an empty table if the cache is full.
  private mutating func shiftTable(for length: Int) -> [UInt32] {
    if let known = shiftTables[length] { return known }
    guard shiftTables.count < Self.shiftTablesMax else { return [] }
    var made = [UInt32](repeating: 0, count: 4 * 256)
    // First fill in the entries of single bits.
    // In this bit-reflected CRC, the highest bit represents the polynomial 1, and each lower bit is x times the previous.
    var shifted = remainder(of: [UInt8](repeating: 0, count: length).span, after: 1 << 31)
    for bit in (0..<32).reversed() {
      made[(bit / 8) << 8 | 1 << (bit % 8)] = shifted
      shifted = Self.timesX(shifted)
    }
    // By linearity, every other entry is the XOR of two earlier ones: that of its lowest bit, and that of its remaining bits.
    for index in made.indices where index & 0xFF != 0 {
      let lowest = index & -index
      if lowest != index & 0xFF { made[index] = made[index ^ lowest] ^ made[index & ~0xFF | lowest] }
    }
    shiftTables[length] = made
    return made
  }

  /// Multiplies by x modulo the CRC's polynomial, which advances the state by one zero bit.
  private static func timesX(_ value: UInt32) -> UInt32 { value >> 1 ^ polynomial & (0 &- (value & 1)) }

  @inline(__always) private func remainder(of text: RepeatedText, after start: UInt32) -> UInt32 {
    guard text.shift.count == 4 * 256 else {
      let bytes = text.bytes
      return remainder(of: bytes.span, after: start)
    }
    var sum = text.remainder
    for place in 0..<4 { sum ^= text.shift[place &<< 8 | Int((start &>> UInt32(8 &* place)) & 0xFF)] }
    return sum
  }

  private func remainder(of bytes: Span<UInt8>, after start: UInt32) -> UInt32 {
    let table = table.span
    precondition(table.count == 8 * 256)
    var sum = start
    var index = 0
    while index &+ 8 <= bytes.count {
      let word = bytes.word(at: index) ^ UInt64(sum)
      sum = 0
      for place in 0..<8 {
        sum ^= unsafe table[unchecked: (7 &- place) &<< 8 | Int(truncatingIfNeeded: (word &>> UInt64(8 &* place)) & 0xFF)]
      }
      index &+= 8
    }
    // Process the remaining bytes in a single slicing step as well.
    let rest = bytes.count &- index
    var unreadState = sum
    var result = rest < 4 ? sum &>> UInt32(8 &* rest) : 0
    for place in 0..<rest {
      result ^= table[(rest &- 1 &- place) &<< 8 | Int(UInt8(truncatingIfNeeded: unreadState) ^ bytes[index &+ place])]
      unreadState >>= 8
    }
    return result
  }
}
