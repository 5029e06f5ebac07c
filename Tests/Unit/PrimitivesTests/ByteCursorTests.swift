import Primitives
import Testing

@Suite struct ByteCursorTests {
  private func written(_ body: (inout ByteCursor) -> Void) -> String {
    var bytes = Array("=".utf8)
    bytes.append(atMost: ByteCursor.decimalBytesMax, body)
    return String(decoding: bytes, as: UTF8.self)
  }

  @Test func `numbers are written as the standard library writes them`() {
    var random = SeededGenerator(seed: 1)
    for value in [0, 9, 10, UInt64.max] + (0..<1000).map({ random.next() >> UInt64($0 % 64) }) {
      let hex = String(value, radix: 16)
      #expect(written { $0.write(decimal: value) } == "=\(value)")
      #expect(written { $0.write(hex: value) } == "=" + String(repeating: "0", count: 16 - hex.count) + hex)
    }
  }

  @Test func `only lower-case hexadecimal digits are decoded, at every position`() {
    for position in 0..<8 {
      for byte in UInt8.min...UInt8.max {
        var text = Array("09af5c3e".utf8)
        text[position] = byte
        let isDigit = "0123456789abcdef".utf8.contains(byte)
        let decoded = HexDigits.decode(text.span.word(at: 0))
        #expect(decoded == (isDigit ? UInt32(String(decoding: text, as: UTF8.self), radix: 16) : nil))
      }
    }
  }
}
