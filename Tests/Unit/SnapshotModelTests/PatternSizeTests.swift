import Testing

@testable import SnapshotModel

@Suite struct PatternSizeTests {
  private func replacing(_ pattern: String, in text: String, with substitution: String, bytesMax: Int = 100) throws -> String? {
    let bytes = Array(text.utf8)
    return try Pattern(pattern).replacing(in: bytes.span, with: Array(substitution.utf8), bytesMax: bytesMax).map {
      String(decoding: $0, as: UTF8.self)
    }
  }

  @Test(arguments: [
    ("b", "abcb", "-", "a-c-"), ("x*", "ab", "-", "-a-b-"), ("b*", "abbc", "-", "-a-c-"), ("x*", "é", "-", "-é-"),
    ("^.*$", "/a", "/b", "/b"), ("^a", "aaa", "b", "baa"), ("(a)(x)?", "ba", #"\2\1\0\\"#, #"baa\"#), ("x", "", "-", ""),
    ("x*", "", "-", "-"),
  ])
  func `every match is replaced as RE2 does it`(pattern: String, text: String, substitution: String, result: String) throws {
    #expect(try replacing(pattern, in: text, with: substitution) == result)
  }

  /// Each of a million searches would scan the rest of the text.
  @Test func `searches that take quadratic time are given up`() throws {
    #expect(try replacing("a*b|a", in: String(repeating: "a", count: 1_000_000), with: "", bytesMax: 100_000) == nil)
  }

  /// Built whole, it would take 60 GB.
  @Test func `a result that is too long is not built`() throws {
    let (path, long) = (String(repeating: "a", count: 60_000), String(repeating: "b", count: 1_000_000))
    #expect(try replacing("a", in: path, with: long, bytesMax: 16_384) == nil)
    #expect(try replacing("a()", in: path, with: String(repeating: #"\1"#, count: 500_000), bytesMax: 16_384) == nil)
    #expect(try replacing("a", in: "aa", with: "bb", bytesMax: 4) == "bbbb")
    #expect(try replacing("a", in: "aa", with: "bb", bytesMax: 3) == nil)
  }

  @Test(arguments: [
    ("/api/v1/.*", 20...100), ("[0-9a-f]{8}-[0-9a-f]{4}", 24...300), (".{500}", 4_000...10_000), ("(ab{10}){20}", 220...1_000),
    (#"\pL{5}"#, 5_000...10_000), (#"\p{Greek}{5}"#, 5_000...10_000),
    ("((a{999}){999}){99999999999999999999}", 10_000...10_000),
  ])
  func `the size of a program is told from its text`(pattern: String, range: ClosedRange<Int>) {
    #expect(range.contains(Pattern.instructions(estimatedFor: pattern)))
  }

  @Test func `rules whose index would outgrow them have none`() {
    func rules(values: Int) -> [AuthorizationRule] {
      (0..<64_000).map { rule in
        let paths = rule < values ? [ValueMatch.exact(Array("/\(rule)".utf8))] : [.exact([0x2F])]
        return AuthorizationRule(
          sources: [], operations: [[AttributeTest(.path, any: paths, none: [])]], conditions: [],
          origin: .init(namespace: "a", policy: "b", rule: rule))
      }
    }
    #expect(AuthorizationRuleIndex(rules(values: 64_000)) == nil)
    #expect(AuthorizationRuleIndex(rules(values: 10)) != nil)
  }
}
