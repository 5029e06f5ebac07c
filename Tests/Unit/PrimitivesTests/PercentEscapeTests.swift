import Primitives
import Testing

@Suite("Percent escapes") struct PercentEscapeTests {
  private static func decoded(_ text: String, isForm: Bool = false) -> String {
    String(decoding: PercentEscape.decoded(text.utf8, isForm: isForm), as: UTF8.self)
  }

  @Test func `an escape is its byte, and what begins none stays`() {
    #expect(Self.decoded("a%41%c3%A9b") == "aAéb")
    // `+5` is a number to `UInt8`, but no two digits.
    for text in ["%", "%4", "%4g", "%g4", "%+5", "100%", "%%", "a+b"] { #expect(Self.decoded(text) == text) }
    #expect(Self.decoded("%%341") == "%41")
    #expect(Self.decoded("a+b%2B", isForm: true) == "a b+")
  }

  @Test func `a text is whole when each percent sign has its digits`() {
    for text in ["", "/a", "%41", "%41%2f"] { #expect(PercentEscape.areWhole(in: text.utf8)) }
    for text in ["%", "%4", "%41%", "%zz", "%%41"] { #expect(!PercentEscape.areWhole(in: text.utf8)) }
  }

  @Test func `every byte comes back from its escape`() {
    let bytes = Array(UInt8.min...UInt8.max)
    var text: [UInt8] = []
    for byte in bytes { PercentEscape.append(byte, to: &text) }
    #expect(text.count == 3 * bytes.count)
    #expect(text.prefix(6).elementsEqual("%00%01".utf8))
    #expect(text.suffix(3).elementsEqual("%FF".utf8))
    #expect(PercentEscape.decoded(text) == bytes)
  }
}
