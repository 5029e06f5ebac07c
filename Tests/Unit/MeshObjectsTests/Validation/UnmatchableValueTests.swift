import Testing

@testable import MeshObjects

/// Values of an AuthorizationPolicy that no call can have.
@Suite struct UnmatchableValueTests {
  private func hints(_ field: String, _ value: String) -> [String] {
    let lists: String = "\(field): ['\(value)']"
    let rule: String =
      field.contains(".")
      ? "when: [{key: '\(field)', notValues: ['\(value)']}]"
      : ["hosts", "methods", "paths"].contains(where: field.lowercased().hasSuffix)
        ? "to: [{operation: {\(lists)}}]" : "from: [{source: {\(lists)}}]"
    let text: String =
      "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: a, namespace: shop}, spec: {rules: [{\(rule)}]}}"
    let findings: [Finding] = ChangeSet([ConfigSource(name: "a.yaml", text: text)]).findings
    #expect(!findings.hasErrors, "\(findings)")
    return findings.filter { $0.code == "MESH0015" && $0.severity == .warning }.compactMap(\.hint)
  }

  private static let batch: String = "'cluster.local/ns/shop/sa/batch'"
  private static let mistakes: [(String, String, String)] = [
    ("principals", "spiffe://cluster.local/ns/shop/sa/batch", batch), ("principals", "batch", batch),
    ("notPrincipals", "shop/batch", batch), ("principals", "ns/shop/sa/batch", batch),
    ("principals", "system:serviceaccount:shop:batch", batch), ("principals", "cluster.local/shop/batch", batch),
    ("principals", "cluster.local/ns/shop/batch", batch), ("principals", "cluster.local/ns/Shop/sa/batch", batch),
    ("principals", "cluster.local/ns/shop", "'cluster.local/ns/shop/sa/*'"), ("principals", "spiffe://*", "'*'"),
    ("principals", "cluster.local/ns/*/sa/batch", "one '*'"), ("principals", "*/ns/shop/*", "one '*'"),
    ("source.principal", "spiffe://cluster.local/ns/shop/sa/batch", batch), ("requestPrincipals", "kim", "'ISSUER/kim'"),
    ("request.auth.principal", "kim", "'ISSUER/kim'"), ("namespaces", "ns/shop", "'shop'"), ("notNamespaces", "Shop", "'shop'"),
    ("namespaces", "a,b", "[a, b]"), ("serviceAccounts", "system:serviceaccount:shop:batch", "'shop/batch'"),
    ("source.trustDomain", "spiffe://a.test", "'a.test'"), ("hosts", "https://a.test/b", "'a.test'"),
    ("notHosts", "a.test/b", "'a.test'"), ("hosts", "a.test.", "'a.test'"), ("hosts", ".a.test", "'*.a.test'"),
    ("hosts", "a.*.test", "one '*'"), ("request.headers[Host]", "http://a.test", "'a.test'"),
    ("connection.sni", "a.test:443", "'a.test'"), ("methods", "get", "'GET'"), ("notMethods", "GET, POST", "[GET, POST]"),
    ("methods", "ALL", "'*'"), ("request.headers[:method]", "post", "'POST'"), ("paths", "health", "'/health'"),
    ("notPaths", "/a?b=1", "'/a'"), ("paths", "https://a.test/b", "'/b'"), ("paths", "/a/*/b", "'/a/{*}/b'"),
    ("paths", "/a/**", "'/a/{**}'"), ("paths", "/users/:id", "'/users/{*}'"), ("paths", "^/a$", "the path"),
    ("paths", "/a b", "'/a%20b'"), ("paths", "*admin*", "one '*'"), ("request.headers[user-agent]", "*bot*", "one '*'"),
  ]

  @Test(arguments: mistakes) func `it is named with the right form`(field: String, value: String, right: String) {
    let hints: [String] = hints(field, value)
    #expect(hints.count == 1 && hints.first?.contains(right) == true, "\(hints)")
  }

  private static let valid: [(String, String)] = [
    ("principals", "*"), ("principals", "cluster.local/ns/shop/sa/batch"), ("principals", "old-td/ns/shop/sa/batch"),
    ("principals", "cluster.local/*"), ("principals", "cluster.local/ns/*"), ("principals", "cluster.local/ns/shop/*"),
    ("principals", "cluster.local/ns/shop/sa/*"), ("principals", "cluster.local/ns/shop/sa/b*"), ("principals", "*/sa/batch"),
    ("principals", "*-td/ns/shop/*"), ("principals", "partner.example/billing"), ("requestPrincipals", "https://a.test/*"),
    ("requestPrincipals", "spiffe://cluster.local/spiffe://cluster.local/ns/shop/sa/batch"), ("namespaces", "a-*-b"),
    ("serviceAccounts", "batch"), ("hosts", "*.a.test:*"), ("hosts", "[::1]:80"), ("hosts", "A.test"), ("methods", "PROPFIND"),
    ("paths", "*.css"), ("paths", "/a/{*}/b/{**}"), ("paths", "/v1/a:b"), ("paths", "/a*"),
    ("request.headers[:path]", "/a?b=*"),
    ("request.headers[accept]", "*/*"), ("request.auth.claims[name]", "Kim Lee"),
  ]

  @Test(arguments: valid) func `one that can match is not named`(field: String, value: String) {
    #expect(hints(field, value) == [])
  }
}
