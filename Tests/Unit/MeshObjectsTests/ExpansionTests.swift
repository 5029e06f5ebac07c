import Testing

@testable import MeshObjects

/// Sources that are small, and large once they are read.
@Suite struct ExpansionTests {
  private func reasons(_ text: String) -> [String] {
    ChangeSet([ConfigSource(name: "", text: text)]).findings.filter { $0.severity == .error }.map(\.reason)
  }

  private func list(_ count: Int, _ item: String) -> String {
    "[" + Array(repeating: item, count: count).joined(separator: ",") + "]"
  }

  @Test func `aliases of a long text count as its bytes`() {
    let text = "a: &a \(String(repeating: "x", count: 100_000))\nb: &b \(list(20, "*a"))\n"
    #expect(YAMLParser.parse(Array(text.utf8)).error == nil)
    #expect(YAMLParser.parse(Array((text + "c: \(list(20, "*b"))").utf8)).error?.reason.contains("aliases count") == true)
  }

  @Test func `aliases count as deep as what they stand for`() {
    func nested(_ inner: String) -> String { String(repeating: "[", count: 30) + inner + String(repeating: "]", count: 30) }
    let text = "a: &a \(nested("1"))\nb: &b \(nested("*a"))\n"
    #expect(YAMLParser.parse(Array(text.utf8)).error == nil)
    #expect(YAMLParser.parse(Array((text + "c: \(nested("*b"))").utf8)).error?.reason == "nested more than 64 levels deep")
  }

  @Test func `rate limits that aliases multiply are refused`() {
    var limits = "{domain: shop, descriptors: [{key: k0, descriptors: &l0 [{key: a}]}"
    for level in 1...12 {
      let below = "descriptors: *l\(level - 1)"
      limits += ", {key: k\(level), descriptors: &l\(level) [{key: a, \(below)}, {key: b, \(below)}]}"
    }
    let found = reasons("{apiVersion: v1, kind: ConfigMap, metadata: {name: limits}, data: {a: '\(limits)]}'}}")
    #expect(found.count == 1 && found.allSatisfy { $0.contains("aliases count") })
  }

  @Test func `regular expressions are counted before they are compiled`() {
    var report = Report(source: "", document: .map([]))
    report.patterns.instructions = BudgetLimits.patternInstructionsMax - 5_000
    var fields = Fields([], path: .root, report: report)
    #expect(fields.checkPattern("regex", "/api/[a-z0-9]{8}/.*") != nil)
    #expect(fields.checkPattern("regex", #"\pL{5}"#) == nil)
    #expect(fields.report.findings.map(\.reason).allSatisfy { $0.contains("instructions") } && fields.report.hasErrors)
  }

  private func service(_ name: String, regexes: [String]) -> String {
    let routes = regexes.map { "{match: [{uri: {regex: '\($0)'}}], directResponse: {status: 200}}" }.joined(separator: ", ")
    return """
      {apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: \(name)},
       spec: {hosts: [\(name).test], http: [\(routes)]}}
      """
  }

  @Test func `after a few refused expressions no more are compiled, and their objects are refused too`() {
    let texts = [service("a", regexes: (1...500).map { #"/\#($0)/\pL{50}"# }), service("b", regexes: ["/fine"])]
    let changes = ChangeSet(texts.map { ConfigSource(name: "", text: $0) })
    #expect(changes.findings.count { $0.severity == .error } == BudgetLimits.refusedPatternsMax + 1)
    #expect(changes.objects.isEmpty)
  }

  @Test func `the files of a change share one budget for expressions, which a stored object may exceed`() throws {
    // The estimate counts this far higher than it is, which keeps the test short.
    let regexes = (1...250).map { "/\($0)/[a]{900}" }
    let sources = ["a", "b"].map { ConfigSource(name: $0, text: service($0, regexes: regexes)) }
    let errors = ChangeSet(sources).findings.filter { $0.severity == .error }
    #expect(errors.map(\.source) == ["b"] && errors.allSatisfy { $0.reason.contains("4000000 instructions") })
    #expect(!ChangeSet(sources, areStored: true).hasErrors)
    let stored = try MeshObject.decode(canonical: Array(service("c", regexes: regexes + regexes).utf8))
    #expect(stored.patternInstructions > BudgetLimits.patternInstructionsMax)
  }

  @Test func `an abandoned change is not read`() {
    let changes = ChangeSet([ConfigSource(name: "", text: service("a", regexes: ["/a"]))], isAbandoned: { true })
    #expect(changes.hasErrors && changes.objects.isEmpty)
  }

  @Test func `a search among many hosts finds what comparing all pairs finds`() {
    let names = ["com", "a.com", "b.a.com", "ba.com", "x-a.com", "a.org", "b.com"]
    let hosts = ["*", "a.com"] + ["", "*", "*.", "*-"].flatMap { start in names.map { start + $0 } }
    var search = HostSearch(hosts)
    for host in hosts + hosts + ["c.b.a.com", "net"] {
      let found = search.hosts(overlapping: host)
      #expect(found == hosts.filter { HostName.overlap($0, host) }, "\(host)")
    }
  }

  /// Their own products, of namespaces and hosts, are no part of a snapshot.
  @Test func `analyzers do not spell out every pair of an object's items`() {
    func names(_ suffix: String) -> String { (1...400).map { "n\($0)\(suffix)" }.joined(separator: ", ") }
    let text = """
      {apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web}, spec: {hosts: [\(names(".com"))],
       exportTo: [\(names(""))], gateways: [mesh, door], http: [{redirect: {uri: /}}]}}
      """
    let plan = Plan(applying: ChangeSet([ConfigSource(name: "", text: text)]), to: [], settings: ReferenceRules.Settings())
    #expect(!plan.hasErrors && plan.findings.contains { $0.reason.hasSuffix("…") })
  }

  @Test func `a value with thousands of wrong operators has a few errors`() {
    let value = (1...5_000).map { "%WRONG_\($0)%" }.joined()
    let route = "{redirect: {uri: /}, headers: {request: {set: {a: '\(value)'}}}}"
    let head = "apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web}"
    #expect(reasons("{\(head), spec: {hosts: [web], http: [\(route)]}}").count == 32)
  }

  @Test func `a hint lists some subsets, not all`() throws {
    let subsets = (1...100).map { "{name: v\($0)}" }.joined(separator: ", ")
    let head = "apiVersion: networking.istio.io/v1, metadata: {name: web}"
    let text = """
      {\(head), kind: DestinationRule, spec: {host: web, subsets: [\(subsets)]}}
      ---
      {\(head), kind: VirtualService, spec: {hosts: [web], http: [{route: [{destination: {host: web, subset: canary}}]}]}}
      """
    let settings = ReferenceRules.Settings(registeredHosts: ["web.default.svc.cluster.local"])
    let plan = Plan(applying: ChangeSet([ConfigSource(name: "", text: text)]), to: [], settings: settings)
    #expect(plan.findings.contains { $0.hint?.contains("and 68 more") == true })
  }
}
