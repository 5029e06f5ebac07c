import Primitives
import Testing

@testable import MeshObjects

@Suite struct YAMLTests {
  private func parse(_ text: String) -> (documents: [YAMLNode], error: YAMLError?) { YAMLParser.parse(Array(text.utf8)) }
  private func json(_ node: YAMLNode) -> String { String(decoding: JSONText.canonical(node), as: UTF8.self) }

  @Test(arguments: [
    ("7", "7"), ("\"7\"", "\"7\""), ("'7'", "\"7\""), ("-7", "-7"), ("0x1F", "31"), ("0o17", "15"), ("017", "\"017\""),
    ("1.5", "1.5"), ("1e3", "1000.0"), (".inf", "\".inf\""), ("true", "true"), ("yes", "true"), ("off", "false"),
    ("\"true\"", "\"true\""), ("null", "null"), ("~", "null"), ("1_000", "\"1_000\""), ("2020-01-01", "\"2020-01-01\""),
    ("+5", "5"), ("1.2.3", "\"1.2.3\""), ("9223372036854775808", "9.223372036854776e+18"), ("!!str 7", "\"7\""),
    ("v1", "\"v1\""), ("80/20", "\"80/20\""),
  ])
  func `a scalar means what Kubernetes reads`(text: String, expected: String) throws {
    let document = try #require(parse("a: \(text)").documents.first)
    #expect(json(try #require(document["a"])) == expected)
  }

  @Test func `every node knows its line and column`() throws {
    let document = try #require(parse("a: 1\nb:\n  - x\n  - y: 2\n").documents.first)
    let path = FieldPath.root.field("b")[1].field("y")
    #expect(document.position(of: path) == SourcePosition(line: 4, column: 5))
    #expect(document.position(of: .root.field("b").field("missing")) == SourcePosition(line: 2, column: 1))
  }

  @Test func `streams hold many documents and empty ones are skipped`() {
    let (documents, error) = parse("---\na: 1\n---\n---\n# nothing\n---\nb: 2\n...\n")
    #expect(documents.count == 2)
    #expect(error == nil)
  }

  @Test func `documents before a syntax error are kept and the error has its line`() {
    let (documents, error) = parse("a: 1\n---\nb: [1, 2\nc: 3\n")
    #expect(documents.count == 1)
    #expect((error?.position.line ?? 0) >= 3)
  }

  @Test(arguments: [
    ("a: 1\na: 2\n", "stands twice"), ("? [x]\n: 1\n", "mapping key"), ("a: *x\n", "names no finished anchor"),
    ("a: &x [*x]\n", "names no finished anchor"), ("a: !!int x\n", "does not fit"), ("a: !custom x\n", "does not fit"),
  ])
  func `ambiguous documents are refused`(text: String, reason: String) {
    #expect(parse(text).error?.reason.contains(reason) == true)
  }

  @Test func `invalid UTF-8 is refused at its line`() {
    let error = YAMLParser.parse(Array("a: 1\nb: ".utf8) + [0xFF, 0xFE]).error
    #expect(error?.position.line == 2)
  }

  @Test func `nesting deeper than the limit is refused`() {
    let text = String(repeating: "[", count: 5_000)
    #expect(parse(text).error != nil)
    let block = (0..<100).map { String(repeating: " ", count: $0) + "a:\n" }.joined()
    #expect(parse(block).error?.reason.contains("levels deep") == true)
  }

  @Test func `aliases cannot multiply beyond the node limit`() {
    var text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
    for level in 1..<12 {
      let list = Array(repeating: "*a\(level - 1)", count: 10).joined(separator: ", ")
      text += "a\(level): &a\(level) [\(list)]\n"
    }
    #expect(parse(text).error?.reason.contains("aliases count") == true)
  }

  @Test func `sources and scalars above their limits are refused`() {
    #expect(YAMLParser.parse([UInt8](repeating: 0x20, count: ConfigLimits.sourceBytesMax + 1)).error != nil)
    let scalar = "a: \"" + String(repeating: "x", count: ConfigLimits.scalarBytesMax + 1) + "\""
    #expect(parse(scalar).error?.reason.contains("value of") == true)
  }

  @Test func `lists longer than the limit are refused`() {
    let hosts = Array(repeating: "a", count: ConfigLimits.itemsMax + 1).joined(separator: ", ")
    let changeSet = Fixture.changeSet(Fixture.object("VirtualService", "v", spec: "hosts: [\(hosts)]"))
    #expect(changeSet.findings.contains { $0.reason.contains("a list of") })
    let keys = (0..<50_000).map { "k\($0): 1" }.joined(separator: ", ")
    #expect(
      Fixture.changeSet(Fixture.object("VirtualService", "v", spec: "{\(keys)}")).findings.count <= ConfigLimits.findingsMax + 1
    )
  }

  @Test func `an IPv6 address in a flow list is a string`() throws {
    let document = try #require(parse("addresses: [1.2.3.4, 001:db8::]").documents.first)
    #expect(json(document) == #"{"addresses":["1.2.3.4","001:db8::"]}"#)
  }

  @Test(arguments: 0..<300)
  func `random bytes never trap`(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    let alphabet: [UInt8] = Array("abc:-[]{}&*!|>'\"%@#?,\n \t0129.~\u{0}".utf8) + [0xC3, 0xA9, 0xFF]
    let bytes = (0..<generator.index(below: 400)).map { _ in alphabet[generator.index(below: alphabet.count)] }
    _ = YAMLParser.parse(bytes)
    _ = ChangeSet([ConfigSource(name: "random", bytes: bytes)])
  }

  @Test(arguments: 0..<300)
  func `what is written as YAML or JSON reads back the same`(seed: UInt64) throws {
    var generator = SeededGenerator(seed: seed)
    let tree = Self.randomTree(&generator, depth: 0)
    let root = YAMLNode(.mapping([Self.entry("k", tree)]), at: Self.start)
    for text in [root.yaml, json(root)] {
      let (documents, error) = parse(text)
      #expect(error == nil, "\(text)")
      #expect(json(try #require(documents.first)) == json(root), "\(text)")
    }
  }

  @Test(arguments: [990, 1_024, 1_025, 5_000], ["1", "[]", "[1,2]", #"{"a":1,"b":2}"#])
  func `a key of any length reads back from YAML`(length: Int, value: String) throws {
    let member = "\"\(String(repeating: "k", count: length))\":\(value)"
    let stored = try #require(parse(#"{\#(member),"list":[{\#(member),"z":1}],"map":{"a":1,\#(member)}}"#).0.first)
    #expect(parse(stored.yaml).0.map(json) == [json(stored)])
  }

  private static let start = SourcePosition(line: 1, column: 1)
  private static func entry(_ key: String, _ node: YAMLNode) -> YAMLEntry { YAMLEntry(key: key, position: start, value: node) }

  private static func randomTree(_ generator: inout SeededGenerator, depth: Int) -> YAMLNode {
    let words = [
      "", "x", "a b", "yes", "7", "1.5", "null", "- x", "a: b", "a:", "#c", " lead", "trail ", "é", "line\nbreak", "tab\t",
      "\"q\"", "'q'", "[x", "{x", "*x", "&x", "!x", "%x", "@x", "`x", "|", ">", "007", "2020-01-01", "~", "---", "10.0.0.1",
      "\u{7F}", "\u{1}", "http://x/y?z#w", "x #y", "1e3", "0x10", "0x1F", "y", "N", "12:30", "10.0.0.0/8", "_", "./a", ".5",
      "-", "?", "=", "<<", "\u{2028}", "...",
    ]
    switch depth > 3 ? generator.index(below: 4) : generator.index(below: 7) {
    case 0: return YAMLNode(.string(words[generator.index(below: words.count)]), at: start)
    case 1: return YAMLNode(.int(Int64(bitPattern: generator.next()) >> 8), at: start)
    case 2: return YAMLNode(.bool(generator.chance(0.5)), at: start)
    case 3: return YAMLNode(.double(generator.unit() * 1000), at: start)
    case 4:
      return YAMLNode(
        .sequence((0..<generator.index(below: 4)).map { _ in randomTree(&generator, depth: depth + 1) }), at: start)
    default:
      var entries: [YAMLEntry] = []
      for index in 0..<generator.index(below: 4) {
        let key = words[generator.index(below: words.count)] + "\(index)"
        entries.append(entry(key, randomTree(&generator, depth: depth + 1)))
      }
      return YAMLNode(.mapping(entries), at: start)
    }
  }
}
