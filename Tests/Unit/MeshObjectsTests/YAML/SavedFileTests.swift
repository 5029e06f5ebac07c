import Testing

@testable import MeshObjects

/// Sources as people type, paste and save them: they are read, or the character to blame is named with its place.
@Suite struct SavedFileTests {
  private func parse(_ bytes: [UInt8]) -> (documents: [YAMLNode], error: YAMLError?) { YAMLParser.parse(bytes) }

  @Test(arguments: ["apiVersion: v1\nkind: X\n", "{\"apiVersion\": \"v1\", \"kind\": \"X\"}\n"])
  func `a byte-order mark is no column`(text: String) throws {
    let wide: [UInt8] = [0xFF, 0xFE] + text.utf8.flatMap { [$0, 0] }
    for bytes in [Array(text.utf8), [0xEF, 0xBB, 0xBF] + text.utf8, wide] {
      let (documents, error) = parse(bytes)
      #expect(error == nil)
      let document = try #require(documents.first)
      #expect(document["kind"]?.stringText == "X")
      #expect(document.position == SourcePosition(line: 1, column: 1))
    }
  }

  @Test func `line ends of Windows and of old Macs are line ends`() throws {
    for end in ["\r\n", "\r"] {
      let text = ["a:", "  b: |", "    one", "    two", "  c: [1.2.3.4, 2001:db8::]", ""].joined(separator: end)
      let document = try #require(parse(Array(text.utf8)).documents.first)
      #expect(document["a"]?["b"]?.stringText == "one\ntwo\n")
      #expect(document.position(of: FieldPath.root / "a" / "c") == SourcePosition(line: 5, column: 3))
    }
  }

  @Test func `escaped characters of JSON are read, whole pairs alone`() throws {
    let document = try #require(
      parse(Array(#"{"a": "\ud83d\ude00", "b": "x\u0085y", "c": "\#u{85}\#u{9B}"}"#.utf8)).documents.first)
    #expect(document["a"]?.stringText == "😀")
    #expect(document["b"]?.stringText == "x\u{85}y")
    #expect(document["c"]?.stringText == "\u{85}\u{9B}")
    let half = try #require(parse(Array("{\n  \"a\": \"\\ud83d!\"\n}".utf8)).error)
    #expect(half.position.line == 2)
    #expect(half.reason.hasPrefix("'\\ud83d' is half of a character"))
    let pair = try #require(parse(Array(#"a: "\ud83d\ude00""#.utf8)).error)
    #expect(pair.reason.contains("in YAML write the character itself"))
  }

  @Test func `JSON values may follow each other, and places are those of the text`() throws {
    let (documents, error) = parse(Array("{\"é\": 1,\n \"b\": {\"c\": 2}}\n{\"d\": 3}".utf8))
    #expect(error == nil && documents.count == 2)
    #expect(documents[0].position(of: FieldPath.root / "b" / "c") == SourcePosition(line: 2, column: 8))
    #expect(documents[1].position == SourcePosition(line: 3, column: 1))
    #expect(parse(Array("{\"a\": 1, \"a\": 2}".utf8)).error?.reason.contains("stands twice") == true)
  }

  @Test(
    arguments: [
      ("spec:\n\thosts: [a]\n", 2, 1, "a tab stands here"),
      ("```yaml\nkind: X\n```\n", 1, 1, "a code fence (```) stands here"),
      ("kind: X\n```\n", 2, 1, "a code fence (```) stands here"),
      ("host: @here\n", 1, 7, "a value cannot begin with '@'"),
      ("spec:\n\u{A0}\u{A0}host: x\n", 2, 1, "a no-break space (U+00A0)"),
      ("host: \u{A0}reviews\n", 1, 7, "a no-break space (U+00A0)"),
      ("a: 1\nhost:\u{A0}reviews\nb: 2\n", 2, 6, "a no-break space (U+00A0)"),
      ("host: \u{201C}reviews\u{201D}\n", 1, 7, "a typographic quote (U+201C)"),
      ("{\u{201C}cluster\u{201D}: \u{201C}x\u{201D}}", 1, 2, "a typographic quote (U+201C)"),
      ("http:\n\u{2013} route: x\n", 2, 1, "a dash (U+2013)"),
      ("a: 1\nhost\u{FF1A}reviews\nb: 2\n", 2, 5, "a full-width ':' (U+FF1A)"),
      ("kind:\u{A0}X\nmetadata: {}\n", 1, 6, "a no-break space (U+00A0)"),
      ("{\n  // which\n  \"a\": 1\n}", 2, 3, "a comment with '//' stands here"),
      ("\n// exported\n{\n  \"a\": 1\n}", 2, 1, "a comment with '//' stands here"),
      ("{\"a\": 1, /* b */\n \"b\": 1}", 1, 10, "a comment with '/*' stands here"),
      ("a: x\u{1B}[0m\n", 1, 5, "the control character U+001B"),
      ("é: 1\nb: \u{0}\n", 2, 4, "the control character U+0000"),
    ] as [(String, Int, Int, String)])
  func `the character to blame is named`(text: String, line: Int, column: Int, reason: String) throws {
    let error = try #require(parse(Array(text.utf8)).error)
    #expect(error.reason.hasPrefix(reason), "\(error)")
    #expect(error.position == SourcePosition(line: line, column: column), "\(error)")
  }

  @Test(arguments: [
    "note: it\u{2019}s \u{201C}blue\u{201D} today\n", "\u{540D}: \u{8BF4}\u{660E}\u{FF1A}\u{6D4B}\u{8BD5}\n",
    "a: \"\u{A0}x\"\n",
    "\u{438}\u{43C}\u{44F}: \u{420}\u{43E}\u{441}\u{441}\u{438}\u{44F} \u{2014} \u{434}\u{430}\n", "a: \u{300C}x\u{300D}\n",
    "a: '\u{201C}x\u{201D}'\n", "# \u{201C}\ta\u{A0}\na: 1\n",
  ])
  func `text in any script stays as it is`(text: String) { #expect(parse(Array(text.utf8)).error == nil) }

  @Test(arguments: [
    ("v1", "service", "did you mean 'Service'?"), ("v1", "Serivce", "did you mean 'Service'?"),
    ("v1", "secrets", "did you mean 'Secret'?"), ("v1", "\u{FF33}\u{FF45}\u{FF52}vice", "did you mean 'Service'?"),
    ("apps/v1", "Service", "did you mean apiVersion: v1?"),
    ("v1", "VirtualService", "did you mean apiVersion: networking.istio.io/v1?"),
    ("networking.k8s.io/v1", "DestinationRule", "did you mean apiVersion: networking.istio.io/v1?"),
    ("networking.istoi.io/v1", "VirtualService", "did you mean apiVersion: networking.istio.io/v1?"),
    ("Networking.Istio.IO/v1", "virtualservice", "did you mean apiVersion: networking.istio.io/v1?"),
    ("networking.istio.io/v1", "HTTPRoute", "did you mean apiVersion: gateway.networking.k8s.io/v1?"),
    ("networking.istio.io/v1", "virtualservice", "did you mean 'VirtualService'?"),
    ("networking.k8s.io/v1", "ingress", "did you mean 'Ingress'?"), ("v1", "pod", "did you mean 'Pod'?"),
  ])
  func `a near miss of a kind is refused with what was meant`(apiVersion: String, kind: String, hint: String) {
    let findings = Fixture.changeSet("apiVersion: \(apiVersion)\nkind: \(kind)\nmetadata: {name: x}\n").findings
    #expect(findings.hasErrors && findings.contains { $0.hint == hint }, "\(findings)")
  }

  @Test(arguments: [
    ("v1", "Pod"), ("v1", "Config"), ("v1", "PersistentVolumeClaim"), ("apps/v1", "Deployment"), ("batch/v1", "Job"),
    ("serving.knative.dev/v1", "Service"), ("networking.k8s.io/v1", "NetworkPolicy"), ("extensions/v1beta1", "Ingress"),
    ("monitoring.coreos.com/v1", "ServiceMonitor"), ("example.com/v1", "service"), ("v1", "Route"),
  ])
  func `what is somebody else's is skipped`(apiVersion: String, kind: String) {
    let changeSet = Fixture.changeSet("apiVersion: \(apiVersion)\nkind: \(kind)\nmetadata: {name: x}\n")
    #expect(changeSet.skipped.count == 1 && !changeSet.hasErrors, "\(changeSet.findings)")
  }

  @Test(arguments: [
    ("Kind: Service\napiVersion: v1\nmetadata: {name: x}\n", "did you mean 'kind' by 'Kind'?"),
    ("kind: Service\napiversion: v1\nmetadata: {name: x}\n", "did you mean 'apiVersion' by 'apiversion'?"),
    ("kind: Service\napiVersion: v1\nmetadata: {name: x}\nSpec: {}\n", "did you mean 'spec'?"),
    ("kind: Service\napiVersion: v1\nmetadata: {name: x}\nspec: {slector: {app: x}}\n", "did you mean 'selector'?"),
    ("kind: Service\napiVersion: v1\nmetadata: {name: x}\nspec: {port: [{port: 80}]}\n", "did you mean 'ports'?"),
    (
      "kind: Service\napiVersion: v1\nmetadata: {name: x}\nspec: {ports: [{port: 80, targetport: 81}]}\n",
      "did you mean 'targetPort'?"
    ),
  ])
  func `a near miss of a field is refused, in Kubernetes' objects too`(text: String, hint: String) {
    let findings = Fixture.changeSet(text).findings
    #expect(findings.hasErrors && findings.contains { $0.hint == hint }, "\(findings)")
  }

  @Test func `a stored object with such a field is still read`() throws {
    let stored =
      #"{"apiVersion":"v1","kind":"Service","metadata":{"name":"x"},"spec":{"ports":[{"port":80}],"slector":{"a":"b"}}}"#
    let object = try MeshObject.decode(canonical: Array(stored.utf8))
    #expect(object.key.name == "x")
  }
}

extension YAMLNode {
  fileprivate var stringText: String? { if case .string(let text) = value { text } else { nil } }
}
