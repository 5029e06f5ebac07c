import Primitives
import Testing

@Suite struct Base64Tests {
  @Test func `what is encoded is decoded, in both alphabets`() {
    var generator = SeededGenerator(seed: 7)
    for count in 0..<70 {
      let bytes = (0..<count).map { _ in UInt8.random(in: 0...255, using: &generator) }
      for alphabet in [Base64.Alphabet.standard, .url] {
        let text: String = Base64.encode(bytes, alphabet)
        #expect(Base64.decode(text, alphabet) == bytes)
      }
    }
    #expect(Base64.encode([0xFB, 0xFF]) == "+/8=")
    #expect(Base64.encode([0xFB, 0xFF], .url) == "-_8")
  }

  @Test func `what is no Base64 is refused`() {
    for text in ["A", "AA", "AAA", "AA=A", "A===", "====", "AA=", "A A=", "-_8="] {
      #expect(Base64.decode(text) == nil, "\(text)")
    }
    for text in ["A", "AB", "AAB", "AA==", "+/8", "AAAAA"] { #expect(Base64.decode(text, .url) == nil, "\(text)") }
  }
}
