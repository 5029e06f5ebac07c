import Primitives
import Testing

@Suite struct JSONTextTests {
  @Test(arguments: ["", "plain", #"a "b" \c"#, "line\nbreak\u{1}\u{7F}", "é😀\u{2028}"])
  func `a quoted text is read back as it was`(text: String) throws {
    let limits = JSONValue.Limits(bytes: 100, depth: 1, values: 1)
    #expect(try JSONValue(parsing: Array(JSONText.quoted(text).utf8), limits: limits) == .string(text))
  }
}
