import Primitives

/// HPACK's Huffman code (RFC 7541 appendix B). It is canonical, so the lengths of its codes determine it.
struct HuffmanCode: Sendable {
  static let shared = HuffmanCode()

  /// The code length in bits of each byte value and of the end-of-string symbol.
  private static let lengths: InlineArray<257, UInt8> = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
    30,
  ]
  private static let endOfString: Int = 256
  private static let longest: Int = 30
  private static let shortest: Int = 5

  private var codes: [UInt32] = Array(repeating: 0, count: 257)
  /// The symbols in the order of their codes.
  private var symbols: [UInt16] = []
  /// For each length, its first code and that code's place in `symbols`.
  private var firsts: [(code: Int, place: Int)] = []
  /// A lookup table indexed by the next eight bits. An entry is symbol * 256 + code length, or 0 for a longer code.
  private var short: [UInt16] = Array(repeating: 0, count: 256)

  /// Assigns consecutive codes to the symbols, by length and then by value. The extra length at the end closes `firsts`.
  private init() {
    var code = 0
    for length in 0...(Self.longest + 1) {
      firsts.append((code, symbols.count))
      for symbol in Self.lengths.indices where Self.lengths[symbol] == length {
        codes[symbol] = UInt32(code)
        symbols.append(UInt16(symbol))
        if length <= 8 {
          for bits in (code << (8 - length))..<((code + 1) << (8 - length)) { short[bits] = UInt16(symbol << 8 | length) }
        }
        code += 1
      }
      code <<= 1
    }
  }

  static func encodedCount(of text: Span<UInt8>) -> Int {
    var bits = 7
    for i in text.indices { bits += Int(lengths[Int(text[i])]) }
    return bits / 8
  }

  func encode(_ text: Span<UInt8>, to output: inout ByteCursor) {
    var bits: UInt64 = 0
    var count = 0
    for i in text.indices {
      let length = Int(Self.lengths[Int(text[i])])
      bits = bits << length | UInt64(codes[Int(text[i])])
      count += length
      while count >= 8 {
        count -= 8
        output.write(UInt8(truncatingIfNeeded: bits >> count))
      }
    }
    // Pad the last byte with ones.
    if count > 0 { output.write(UInt8(truncatingIfNeeded: bits << (8 - count) | 0xFF >> count)) }
  }

  /// Appends the text. False if `coded` contains the end-of-string symbol, or has wrong padding (RFC 7541 5.2).
  func decode(_ coded: Span<UInt8>, into text: inout [UInt8]) -> Bool {
    var isValid = coded.isEmpty
    text.append(atMost: coded.count * 8 / Self.shortest) { isValid = decode(coded, to: &$0) }
    return isValid
  }

  private func decode(_ coded: Span<UInt8>, to text: inout ByteCursor) -> Bool {
    let short = short.span
    // The unread bits are the highest of `bits`.
    var bits: UInt64 = 0
    var count = 0
    var next = 0
    while true {
      if count < Self.longest {
        while count <= 56, next < coded.count {
          bits |= UInt64(coded[next]) &<< (56 &- count)
          count &+= 8
          next &+= 1
        }
        // The text ends properly if only padding is left: fewer than eight bits, all of them ones.
        if count < 8, bits == ~(UInt64.max &>> count) { return true }
      }
      let found = Int(short[Int(bits &>> 56)])
      let (symbol, length) = found != 0 ? (found &>> 8, found & 255) : longSymbol(bits)
      guard length <= count, symbol != Self.endOfString else { return false }
      text.write(UInt8(truncatingIfNeeded: symbol))
      bits &<<= length
      count &-= length
    }
  }

  /// Decodes a code of more than eight bits from the highest of `bits`, by trying each length in turn.
  private func longSymbol(_ bits: UInt64) -> (symbol: Int, length: Int) {
    for length in 9...Self.longest {
      let place = firsts[length].place + Int(bits >> (64 - length)) - firsts[length].code
      if place < firsts[length + 1].place { return (Int(symbols[place]), length) }
    }
    return (Self.endOfString, Self.longest)
  }
}
