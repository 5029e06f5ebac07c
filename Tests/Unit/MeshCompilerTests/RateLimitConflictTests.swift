import Testing

@testable import MeshObjects

@Suite struct RateLimitConflictTests {
  private func limits(_ name: String, in namespace: String = "default", perDay: Int) -> String {
    let text: String = "{domain: shop, descriptors: [{key: a, rate_limit: {unit: day, requests_per_unit: \(perDay)}}]}"
    return "{apiVersion: v1, kind: ConfigMap, metadata: {name: \(name), namespace: \(namespace)}, data: {a: '\(text)'}}\n---\n"
  }

  private func isRefused(_ written: String, over stored: String) -> Bool {
    var settings = ReferenceRules.Settings()
    settings.teams = ["team"]
    let current = ConfigurationIndex(Fixture.stored(stored), domain: settings.domain)
    return !RateLimitConflicts.findings(writing: Fixture.stored(written).map(\.object), in: current, settings).isEmpty
  }

  @Test func `limits that an older ConfigMap would hide are refused`() {
    let first: String = limits("first", perDay: 100)
    #expect(isRefused(limits("second", in: "other", perDay: 1), over: first))
    #expect(isRefused(first + limits("second", perDay: 1), over: limits("own", in: "team", perDay: 5)))
    #expect(!isRefused(limits("first", perDay: 1), over: first))
    #expect(!isRefused(limits("copy", perDay: 100), over: first))
    #expect(!isRefused(limits("own", in: "team", perDay: 1), over: first))
    let pair: String = first + limits("second", perDay: 1)
    #expect(!isRefused(pair, over: pair))
  }
}
