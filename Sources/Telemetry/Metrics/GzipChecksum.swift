import Primitives

/// The CRC-32 of RFC 1952, which takes a block that it has seen before without reading it again.
///
/// The checksum is linear: after a block it is the block's own remainder, plus the state before, shifted by the block's length.
struct GzipChecksum {
  private static let polynomial: UInt32 = 0xEDB8_8320
  /// Of 4 KiB each. The labels of a mesh have some dozen lengths.
  private static let shiftTablesMax = 256
  /// Eight tables, for the bytes of a word.
  private static let slices: [UInt32] = {
    var table = (0..<256).map { (0..<8).reduce(UInt32($0)) { value, _ in timesX(value) } }
    for index in 0..<7 * 256 { table.append(table[index] >> 8 ^ table[Int(table[index] & 0xFF)]) }
    return table
  }()

  private let table = Self.slices
  private var state = UInt32.max
  /// The last block, and the states around it.
  private var block = (length: 0, before: UInt32(0), after: UInt32(0))
  /// For that block: four tables for the bytes of a state. Empty until it is repeated.
  private var shift: [UInt32] = []
  private var shiftTables: [Int: [UInt32]] = [:]

  var value: UInt32 { ~state }

  mutating func add(_ bytes: Span<UInt8>) { state = remainder(of: bytes, after: state) }

  mutating func add(block bytes: Span<UInt8>) {
    let before = state
    add(bytes)
    if bytes.count != block.length { shift = [] }
    block = (bytes.count, before, state)
  }

  mutating func repeatBlock() {
    if shift.isEmpty { shift = shiftTable(for: block.length) }
    let difference = state ^ block.before
    state = block.after
    for place in 0..<4 { state ^= shift[place &<< 8 | Int((difference &>> UInt32(8 &* place)) & 0xFF)] }
  }

  private mutating func shiftTable(for length: Int) -> [UInt32] {
    if let known = shiftTables[length] { return known }
    var made = [UInt32](repeating: 0, count: 4 * 256)
    // The highest bit is the polynomial 1, and each lower one is x times the last.
    var shifted = remainder(of: [UInt8](repeating: 0, count: length).span, after: 1 << 31)
    for bit in (0..<32).reversed() {
      made[(bit / 8) << 8 | 1 << (bit % 8)] = shifted
      shifted = Self.timesX(shifted)
    }
    for index in made.indices where index & 0xFF != 0 {
      let lowest = index & -index
      if lowest != index & 0xFF { made[index] = made[index ^ lowest] ^ made[index & ~0xFF | lowest] }
    }
    if shiftTables.count >= Self.shiftTablesMax { shiftTables = [:] }
    shiftTables[length] = made
    return made
  }

  private static func timesX(_ value: UInt32) -> UInt32 { value >> 1 ^ polynomial & (0 &- (value & 1)) }

  private func remainder(of bytes: Span<UInt8>, after start: UInt32) -> UInt32 {
    let table = table.span
    precondition(table.count == 8 * 256)
    var (sum, index) = (start, 0)
    while index &+ 8 <= bytes.count {
      let word = bytes.word(at: index) ^ UInt64(sum)
      sum = 0
      for place in 0..<8 {
        sum ^= unsafe table[unchecked: (7 &- place) &<< 8 | Int(truncatingIfNeeded: (word &>> UInt64(8 &* place)) & 0xFF)]
      }
      index &+= 8
    }
    // The rest in one step, too.
    let rest = bytes.count &- index
    var (before, result) = (sum, rest < 4 ? sum &>> UInt32(8 &* rest) : 0)
    for place in 0..<rest {
      result ^= table[(rest &- 1 &- place) &<< 8 | Int(UInt8(truncatingIfNeeded: before) ^ bytes[index &+ place])]
      before >>= 8
    }
    return result
  }
}
