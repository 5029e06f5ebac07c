import Testing

@testable import MeshObjects
@testable import SnapshotModel

/// Paths, sources and URLs as Istio's admission takes them.
@Suite struct WrittenFormTests {
  private static func errors(_ group: String, _ kind: String, _ spec: String) -> [Finding] {
    let text = "apiVersion: \(group)\nkind: \(kind)\nmetadata: {name: x, namespace: shop}\nspec: \(spec)\n"
    return Fixture.changeSet(text).findings.filter { $0.severity == .error }
  }

  @Test(arguments: [
    "/info", "*/info", "/info*", "*", "/a*b", "/files/**", "/{*}", "/{**}", "/{**}/", "/shop/{*}/{**}", "/{**}/edit",
    "/{*}/{**}/items/",
    "/shop/{*}/a%20b", "{*}/shop",
  ])
  func `a path of an authorization rule is accepted`(path: String) {
    #expect(PathTemplate.problem(path) == nil)
    #expect(
      Self.errors("security.istio.io/v1", "AuthorizationPolicy", "{rules: [{to: [{operation: {paths: ['\(path)']}}]}]}").isEmpty
    )
  }

  @Test(arguments: [
    "/{**}/{*}", "/{**}/{**}", "/{*}/a b", "/{*}//b", "/{*}/?b", "/{*}/a*", "/{abc}", "/a{*}", "/{*}b", "/{*}/{", "/{***}",
  ])
  func `a path of an authorization rule is refused`(path: String) {
    let rule = "{rules: [{to: [{operation: {notPaths: ['\(path)']}}]}]}"
    #expect(
      Self.errors("security.istio.io/v1", "AuthorizationPolicy", rule).map(\.path.description) == [
        "spec.rules[0].to[0].operation.notPaths[0]"
      ])
  }

  @Test(arguments: [
    ("from: [{source: {trustDomains: ['shop.example', '*.example', 'shop*', '*']}}]", true),
    ("from: [{source: {trustDomains: ['shop*example']}}]", false),
    ("from: [{source: {notTrustDomains: ['shop.example/ns']}}]", false),
    ("from: [{source: {serviceAccounts: ['shop/cart', cart]}}]", true),
    ("from: [{source: {serviceAccounts: ['shop/*']}}]", false), ("from: [{source: {serviceAccounts: ['a/b/c']}}]", false),
    ("from: [{source: {notServiceAccounts: ['/cart']}}]", false),
    ("when: [{key: source.trustDomain, values: ['*example']}]", true),
    ("when: [{key: source.trustDomain, notValues: ['shop*example']}]", false),
    ("when: [{key: source.serviceAccount, values: ['shop/cart']}]", true),
    ("when: [{key: source.serviceAccount, values: ['*']}]", false),
    ("when: [{key: 'experimental.envoy.filters.geo[zone]', values: [north]}]", true),
    ("when: [{key: experimental.envoy.filters.geo, values: [north]}]", false),
    ("when: [{key: 'request.headers[x-a]', values: ['1']}]", true),
    ("when: [{key: 'request.headers[]', values: ['1']}]", false),
    ("when: [{key: 'request.auth.claims[a][b]', values: ['1']}]", true),
    ("when: [{key: destination.name, values: [a]}]", false),
    ("when: [{key: 'destination.labels[app]', values: [a]}]", false),
  ])
  func `a source or condition is judged as in Istio`(rule: String, isValid: Bool) {
    let errors = Self.errors("security.istio.io/v1", "AuthorizationPolicy", "{rules: [{\(rule)}]}")
    #expect(errors.isEmpty == isValid, "\(errors)")
  }

  @Test(arguments: [
    ("https://modules.example/x", "https"), ("HTTPS://modules.example/x", "https"), ("oci://a.example/m:v1", "oci"),
    ("file:///opt/m.wasm", "file"), ("ftp:modules/x", "ftp"), ("http://[::1]:80/", "http"),
    ("http://a.example:/x?q=%zz", "http"), ("/opt/m.wasm", ""), ("http://me:pw@a.example/", "http"),
  ])
  func `a URL may have a scheme`(text: String, scheme: String) { #expect(WrittenURL(text)?.scheme == scheme) }

  @Test(arguments: [
    "", "my module", "https://modules.example/%xy", "https://a.example:web/", "https://[::1/", "http://a b/", "://a",
    "a.example/x",
    "http://a.example/\u{7}", "https://[::1]x/", "http://a.example/%4",
  ])
  func `what is no URL is none`(text: String) { #expect(WrittenURL(text) == nil) }

  @Test(arguments: [
    ("WasmPlugin", "{url: 'my module'}", false), ("WasmPlugin", "{url: 'https://modules.example/%xy'}", false),
    ("WasmPlugin", "{url: 'ftp:modules/x'}", false), ("WasmPlugin", "{url: 'HTTPS://modules.example/x'}", true),
    ("WasmPlugin", "{url: '#a@'}", false), ("WasmPlugin", "{url: 'https://%zz@modules.example/x'}", false),
    ("WasmPlugin", "{url: 'registry.example/auth@sha256:0a'}", true),
    ("WasmPlugin", "{url: registry.example/modules/auth}", true), ("TrafficExtension", "{wasm: {url: 'my module'}}", false),
  ])
  func `a module's URL is judged as in Istio`(kind: String, spec: String, isValid: Bool) {
    let errors = Self.errors("extensions.istio.io/v1alpha1", kind, spec)
    #expect(errors.isEmpty == isValid, "\(errors)")
  }

  @Test(arguments: [
    ("HTTPS://keys.example/", true), ("http://keys.example:8080/a?b=c", true), ("https://keys.example/%xy", false),
    ("https://keys.example:web/", false), ("https://[::1/", false), ("ftp://keys.example/", false), ("https://", false),
  ])
  func `a key set's URL is judged as in Istio`(uri: String, isValid: Bool) {
    let errors = Self.errors("security.istio.io/v1", "RequestAuthentication", "{jwtRules: [{issuer: a, jwksUri: '\(uri)'}]}")
    #expect(errors.isEmpty == isValid, "\(errors)")
  }

  // MARK: Fields of later versions

  private static func mesh(_ text: String) -> [Finding] {
    let body = text.split(separator: "\n").map { "    \($0)" }.joined(separator: "\n")
    return Fixture.changeSet(
      "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: istio-system}\ndata:\n  mesh: |\n\(body)\n"
    ).findings
  }

  @Test(arguments: [
    ("accessLogFile: /dev/stdout", true), ("accessLogFile: /dev/stderr", true), ("accessLogFile: ''", true),
    ("accessLogFile: /var/log/requests.log", true), ("accessLogFile: requests.log", false), ("accessLogFile: /dev/sda", false),
    ("accessLogFile: /var/log/", false), ("accessLogFile: /x/raft.db", false), ("accessLogFile: /x/local.db-wal", false),
    ("accessLogFile: /x/../node.json", false), ("accessLogFile: /var/lib/mesh/n1/pki", false),
    ("extensionProviders: [{name: a, envoyFileAccessLog: {path: /x/raft.db}}]", false),
    ("extensionProviders: [{name: a, envoyFileAccessLog: {path: /x/a.log}}]", true),
  ])
  func `requests are logged to what can be a log`(text: String, isValid: Bool) {
    #expect(Self.mesh(text).filter { $0.severity == .error }.isEmpty == isValid)
  }

  @Test(arguments: [
    ("outboundTrafficPolicy: {mode: ALLOW_ANY_DYNAMIC_DNS}", []),
    ("outboundTrafficPolicy: {mode: ALLOW_ANY_DYNAMIC_DNS, tls: {mode: SIMPLE}}", ["outboundTrafficPolicy.tls"]),
    ("serviceEntryVisibility: {defaultVisibility: NAMESPACE}", []),
    (
      "serviceEntryVisibility: {applyToSidecars: true, policies: [{visibility: NONE, matchingRules: [{namespaceSelector: {matchLabels: {a: b}}}]}]}",
      ["serviceEntryVisibility.applyToSidecars"]
    ),
    ("defaultConfig: {connectionSettings: {profile: SIDECAR}}", []),
    (
      "defaultConfig: {connectionSettings: {httpHeadersWithUnderscoresAction: HEADERS_WITH_UNDERSCORES_REJECT_REQUEST, httpIdleTimeout: 60s}}",
      ["defaultConfig.connectionSettings.httpIdleTimeout"]
    ),
  ])
  func `a MeshConfig's newer field is honoured, or kept and said`(text: String, kept: [String]) {
    let findings = Self.mesh(text)
    #expect(!findings.hasErrors)
    #expect(findings.filter { $0.code == "MESH0001" }.map(\.path.description) == kept.map { "data.mesh.\($0)" }, "\(findings)")
  }

  @Test func `the edge profile has gateways refuse names with underscores`() {
    func action(_ settings: String) -> HeadersWithUnderscores? {
      let text =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: istio-system}\n"
        + "data: {mesh: \"defaultConfig: {connectionSettings: {\(settings)}}\"}\n"
      return MeshConfiguration.of(Fixture.changeSet(text).objects.first)?.proxy.underscores
    }
    #expect(action("profile: EDGE") == .reject && action("profile: SIDECAR") == .allow)
    #expect(action("profile: EDGE, httpHeadersWithUnderscoresAction: HEADERS_WITH_UNDERSCORES_ALLOW") == .allow)
    #expect(action("httpHeadersWithUnderscoresAction: HEADERS_WITH_UNDERSCORES_DROP_HEADER") == .drop)
  }
}
