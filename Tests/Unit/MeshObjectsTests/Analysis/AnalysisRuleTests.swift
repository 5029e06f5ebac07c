import Testing

@testable import MeshObjects

/// Single rules of `analyze`.
@Suite struct AnalysisRuleTests {
  private func findings(_ analyzer: String, _ text: String, _ prepare: (inout AnalysisInput) -> Void = { _ in }) throws
    -> [Finding]
  {
    var input = AnalysisInput { $0 == Array("broken".utf8) ? "it is broken" : nil }
    input.add(ConfigSource(name: "a.yaml", bytes: Array(text.utf8)))
    prepare(&input)
    return try #require(Analyzer.all.first { $0.name == analyzer }).findings(in: input)
  }

  private static func object(_ kind: String, _ name: String, _ rest: String, labels: String = "{}") -> String {
    let versions = ["AuthorizationPolicy": "security.istio.io/v1", "Telemetry": "telemetry.istio.io/v1"]
    let parts = name.split(separator: "/")
    let namespace = parts.count == 2 ? ", namespace: \(parts[0])" : ""
    return """
      apiVersion: \(versions[kind] ?? "v1")
      kind: \(kind)
      metadata: {name: \(parts.last ?? "")\(namespace), labels: \(labels)}
      \(rest)
      ---

      """
  }
  private static let workloads =
    object("Namespace", "shop", "", labels: "{istio-injection: enabled}")
    + object("Pod", "shop/cart-1", "spec: {containers: []}", labels: "{app: cart}")
    + object("Pod", "shop/batch-1", "spec: {containers: []}", labels: "{app: batch, sidecar.istio.io/inject: 'false'}")

  @Test(arguments: [
    ("shop/p", "{}", []), ("deserted/p", "{}", ["IST0127"]), ("istio-system/p", "{}", []),
    ("shop/p", "{selector: {matchLabels: {app: cart}}}", []),
    ("shop/p", "{selector: {matchLabels: {app: batch}}}", ["IST0127"]),
    ("istio-system/p", "{selector: {matchLabels: {app: cart}}}", []),
    ("deserted/p", "{targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: g}]}", []),
    ("shop/p", "{rules: [{from: [{source: {namespaces: [shop, 'sh*', '*op', '*']}}]}]}", []),
    (
      "shop/p", "{rules: [{from: [{source: {namespaces: [stock]}}, {source: {notNamespaces: ['old-*', shop]}}]}]}",
      ["IST0101", "IST0101"]
    ),
  ])
  func `an authorization policy is for workloads and about namespaces that there are`(
    name: String, spec: String, codes: [String]
  ) throws {
    let text = Self.workloads + Self.object("AuthorizationPolicy", name, "spec: \(spec)")
    let found = try findings("authz.AuthorizationPoliciesAnalyzer", text)
    #expect(found.map(\.code) == codes && found.allSatisfy { $0.object == "AuthorizationPolicy \(name)" }, "\(found)")
  }

  @Test func `policies of the mesh's own root namespace are for all namespaces`() throws {
    let policy = Self.object("AuthorizationPolicy", "mesh-root/p", "spec: {selector: {matchLabels: {app: cart}}}")
    let settings = Self.object("ConfigMap", "istio-system/istio", "data: {mesh: 'rootNamespace: mesh-root'}")
    #expect(try findings("authz.AuthorizationPoliciesAnalyzer", Self.workloads + policy).map(\.code) == ["IST0127"])
    #expect(try findings("authz.AuthorizationPoliciesAnalyzer", Self.workloads + policy + settings).isEmpty)
  }

  @Test func `an authorizer has to be in the mesh's settings, and its service in the mesh`() throws {
    let policy = """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: ask, namespace: default}, \
      spec: {action: CUSTOM, provider: {name: calls}, rules: [{}]}}
      ---

      """
    func settings(_ service: String, port: Int = 9000) -> String {
      """
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: istio, namespace: istio-system}
      data: {mesh: "extensionProviders: [{name: calls, envoyExtAuthzGrpc: {service: \(service), port: \(port)}}]"}
      ---
      {apiVersion: v1, kind: Service, metadata: {name: authorizer, namespace: security}, spec: {ports: [{port: 9000}]}}
      ---

      """
    }
    func found(_ text: String) throws -> [String] {
      try findings("authz.ExtensionProviderAnalyzer", text).map { "\($0.code) \($0.object)" }
    }
    let host = "authorizer.security.svc.cluster.local"
    #expect(try found(policy) == ["IST0101 AuthorizationPolicy default/ask"])
    #expect(try found(settings(host) + policy) == [])
    #expect(try found(settings("security/" + host) + policy) == [])
    for wrong in [settings("nobody.example"), settings(host, port: 1)] {
      #expect(try found(wrong + policy) == ["IST0101 ConfigMap istio-system/istio"])
    }
  }

  @Test func `a provider of the kind lightstep is deprecated where it is named`() throws {
    let providers = "{name: old, lightstep: {service: a.b, port: 1}}, {name: new, opentelemetry: {service: a.b, port: 1}}"
    let text =
      Self.object("ConfigMap", "istio-system/istio", "data: {mesh: \"extensionProviders: [\(providers)]\"}")
      + Self.object("Telemetry", "shop/t", "spec: {tracing: [{providers: [{name: new}, {name: old}]}]}")
    let found = try findings("telemetry.LightstepAnalyzer", text)
    #expect(
      found.map(\.code) == ["IST0002"] && found.first?.path.description == "spec.tracing[0].providers[1].name", "\(found)")
  }

  @Test func `a provider that nobody defines is named with the one that was meant`() throws {
    let text =
      Self.object(
        "ConfigMap", "istio-system/istio", "data: {mesh: \"extensionProviders: [{name: collector, prometheus: {}}]\"}")
      + Self.object(
        "Telemetry", "shop/t", "spec: {tracing: [{providers: [{name: Collector}]}], metrics: [{providers: [{name: colector}]}]}"
      )
    let found = try findings("telemetry.ProviderAnalyzer", text)
    #expect(
      found.map(\.code) == ["IST0157"] && found.first?.path.description == "spec.metrics[0].providers[0].name", "\(found)")
    #expect(found.first?.reason.contains("did you mean collector?") == true)
  }

  // MARK: Certificates

  private static let gateways = """
    apiVersion: networking.istio.io/v1
    kind: Gateway
    metadata: {name: g, namespace: istio-system}
    spec:
      selector: {istio: ingressgateway}
      servers: [{port: {number: 443, name: a, protocol: HTTPS}, hosts: ['*'], tls: {mode: SIMPLE, credentialName: web}}]
    ---
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {name: k, namespace: istio-system}
    spec: {gatewayClassName: istio, listeners: [{name: a, port: 444, protocol: HTTPS, tls: {certificateRefs: [{name: web}]}}]}
    ---

    """
  private static func secret(_ certificate: String) -> String {
    object("Secret", "istio-system/web", "type: kubernetes.io/tls\nstringData: {tls.crt: \(certificate), tls.key: key}")
  }

  @Test(arguments: ["gateway.SecretAnalyzer", "mesh.GatewayCertificates"])
  func `a certificate is judged where its Secret is open, and by who can open it where not`(analyzer: String) throws {
    let count = analyzer == "gateway.SecretAnalyzer" ? 1 : 2
    for (certificate, problems, expected) in [
      ("good", [:], 0), ("broken", [:], count), ("REDACTED", [:], 0),
      ("REDACTED", ["istio-system/web": "the certificate has expired"], count),
    ] as [(String, [String: String], Int)] {
      let found = try findings(analyzer, Self.gateways + Self.secret(certificate)) { input in
        input.addDefaultIngressGateway()
        input.use(credentialProblems: problems)
      }
      #expect(found.map(\.code) == Array(repeating: "IST0161", count: expected), "\(certificate) \(problems): \(found)")
    }
  }

  @Test func `stored objects are judged while their Secrets are open`() throws {
    let objects = Fixture.changeSet(Self.gateways + Self.secret("broken")).objects
    let found = CertificateAnalysis.findings(in: objects) { $0 == Array("broken".utf8) ? "it is broken" : nil }
    #expect(found.map(\.object) == ["Gateway istio-system/g", "Gateway istio-system/k"])
    #expect(found.allSatisfy { $0.severity == .warning && $0.code == "IST0161" && $0.line == 0 })
    #expect(found.allSatisfy { $0.reason.contains("it is broken") })
    #expect(
      CertificateAnalysis.findings(in: Fixture.changeSet(Self.gateways + Self.secret("good")).objects) { _ in nil }.isEmpty)
  }
}

/// Rules of `analyze` for rate limits of the whole mesh.
@Suite struct RateLimitAnalysisTests {
  private static let filter = """
    apiVersion: networking.istio.io/v1alpha3
    kind: EnvoyFilter
    metadata: {name: limits, namespace: istio-system}
    spec:
      configPatches:
      - applyTo: HTTP_FILTER
        patch:
          operation: INSERT_BEFORE
          value:
            name: envoy.filters.http.ratelimit
            typed_config:
              domain: shop
              rate_limit_service: {grpc_service: {envoy_grpc: {cluster_name: outbound|8081||ratelimit.default.svc.cluster.local}}}
      - applyTo: VIRTUAL_HOST
        patch:
          operation: MERGE
          value: {rate_limits: [{actions: [{request_headers: {header_name: ":path", descriptor_key: PATH}}]}]}
    ---

    """

  private func codes(_ text: String) -> [String] {
    var input = AnalysisInput()
    input.add(ConfigSource(name: "a.yaml", bytes: Array(text.utf8)))
    return Analyzer.all.filter { $0.name.hasPrefix("ratelimit.") }.flatMap { $0.findings(in: input) }.map(\.code)
  }

  @Test func `somebody has to keep the limits, and queries are counted apart`() {
    let limits = """
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: limits}
      data:
        a.yaml: |
          domain: shop
          descriptors: [{key: PATH, rate_limit: {unit: day, requests_per_unit: 1}}]
      """
    let service = "apiVersion: v1\nkind: Service\nmetadata: {name: ratelimit, namespace: default}"
    #expect(codes(Self.filter) == ["IST0101", "MESH0017"])
    #expect(codes(Self.filter + limits) == ["MESH0017"])
    #expect(codes(Self.filter + limits.replacing("domain: shop", with: "domain: other")) == ["IST0101", "MESH0017"])
    let json = #"{"domain": "shop", "descriptors": [{"key": "PATH", "rate_limit": {"unit": "day", "requests_per_unit": 1}}]}"#
    let inJSON = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: limits}\ndata: {a.json: '\(json)'}"
    #expect(codes(Self.filter + inJSON) == ["MESH0017"])
    #expect(codes(Self.filter + service) == ["MESH0017"])
    #expect(codes(Self.filter.replacing("\":path\"", with: "x-user") + service) == [])
    // What was applied before counts for a change.
    for (state, wanted) in [("", ["IST0101", "MESH0017"]), (limits, ["MESH0017"])] {
      let text = Self.filter.replacing("operation: INSERT_BEFORE", with: "operation: INSERT_FIRST")
      let plan = Plan(applying: Fixture.changeSet(text), to: Fixture.stored(state), settings: ReferenceRules.Settings())
      #expect(plan.findings.map(\.code) == wanted)
    }
  }
}
