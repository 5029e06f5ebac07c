import SnapshotModel
import Testing

@testable import MeshObjects

/// Guards that are attached to nothing, or cannot judge what they select.
@Suite struct GuardCoverageTests {
  private static func object(_ kind: ObjectKind, _ name: String, _ spec: String, _ meta: String = "") -> String {
    "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: \(name), \(meta)}, spec: {\(spec)}}\n---\n"
  }

  private static func gateway(_ name: String, _ protocols: String..., class: String = "istio", more: String = "") -> String {
    let listeners: [String] = protocols.enumerated().map { "{name: l\($0), port: \(8000 + $0), protocol: \($1)}" }
    return object(
      .kubernetesGateway, name, "gatewayClassName: \(`class`), listeners: [\(listeners.joined(separator: ", "))], \(more)")
  }

  private static func mesh() -> String {
    """
    {apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system}, data: {mesh: '{extensionProviders: [\
    {name: web, envoyExtAuthzHttp: {service: a, port: 1}}, {name: calls, envoyExtAuthzGrpc: {service: a, port: 1}}]}'}}
    ---

    """
  }

  private static let scene: String = [
    mesh(), gateway("plain", "HTTP"), gateway("mixed", "HTTP", "UDP"), gateway("foreign", "HTTP", class: "other"),
    gateway("refused", "HTTP", more: "addresses: [{type: NamedAddress, value: a}]"),
    object(.httpRoute, "stray", "parentRefs: [{name: plain, sectionName: absent}]"),
    object(.httpRoute, "served", "parentRefs: [{name: plain}]"),
    object(.service, "web", "selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]"),
    object(.service, "both", "selector: {app: both}, ports: [{name: http, port: 8080}, {name: tcp, port: 5432}]"),
    object(.peerAuthentication, "first", "selector: {matchLabels: {app: db}}"),
  ].joined()

  private static var settings: ReferenceRules.Settings {
    func workload(_ app: String, _ ports: [UInt16], _ spoken: PortProtocol = .http) -> ReferenceRules.Settings.Workload {
      var workload: ReferenceRules.Settings.Workload = .init(namespace: "default", labels: ["app": app])
      workload.service = app
      workload.ports = ports.map { .init(name: "", servicePort: nil, port: $0, protocol: spoken) }
      return workload
    }
    var settings: ReferenceRules.Settings = ReferenceRules.Settings()
    settings.workloads = [workload("web", [8080]), workload("both", [8080, 5432]), workload("db", [5432], .tcp)]
    settings.gateways = [.init(namespace: "istio-system", labels: GatewayDefinition.nodeDefault.labels)]
    return settings
  }

  private static func app(_ name: String) -> String { "selector: {matchLabels: {app: \(name)}}" }
  private static func at(_ gateway: String) -> String {
    "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: \(gateway)}]"
  }
  private static func custom(_ target: String, _ rule: String = "{}", by provider: String = "web", _ meta: String = "")
    -> String
  {
    object(.authorizationPolicy, "guard", "\(target), action: CUSTOM, provider: {name: \(provider)}, rules: [\(rule)]", meta)
  }
  private static func login(_ target: String) -> String {
    object(.securityPolicy, "guard", "targetRefs: [{\(target)}], basicAuth: {users: {name: users}}")
  }
  private static func plugin(_ spec: String) -> String { object(.wasmPlugin, "guard", "url: 'oci://a.test/a:1', \(spec)") }
  private static func tokens(_ target: String, _ rule: String = "") -> String {
    object(.requestAuthentication, "guard", "\(target), jwtRules: [{issuer: 'https://a.test', \(rule)}]")
  }
  private static func authorizerPatch(_ app: String) -> String {
    let type: String = "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz"
    let service: String = "grpc_service: {envoy_grpc: {cluster_name: 'outbound|80||web.default.svc.cluster.local'}}"
    return object(
      .envoyFilter, "guard",
      "workloadSelector: {labels: {app: \(app)}}, configPatches: [{applyTo: HTTP_FILTER, match: {context: SIDECAR_INBOUND}, "
        + "patch: {operation: INSERT_FIRST, value: {name: envoy.ext_authz, typed_config: {'@type': \(type), \(service)}}}}]")
  }
  private static func guardedRoute(_ parent: String, matches: String = "{path: {value: /admin}}") -> String {
    let filter: String = "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: web, port: 80}, http: {}}}"
    return object(
      .httpRoute, "guard", "parentRefs: [{name: \(parent)}], rules: [{matches: [\(matches)], filters: [\(filter)]}]")
  }

  private static let admin: String = "{to: [{operation: {paths: [/admin]}}]}"
  private static let unattached: [String] = [
    custom(app("wbe")), custom(at("absent")), custom(at("foreign")), custom(at("refused")), custom(app("db"), admin),
    login("kind: Gateway, name: absent"), login("kind: Gateway, name: refused"), login("kind: Gateway, name: foreign"),
    login("kind: Gateway, name: plain, sectionName: absent"), login("kind: HTTPRoute, name: stray"), tokens(app("db")),
    tokens(at("absent")), plugin(app("wbe")), authorizerPatch("wbe"), guardedRoute("absent"),
    guardedRoute("plain", matches: ""),
    object(.peerAuthentication, "guard", app("db")),
    plugin("\(app("web")), phase: AUTHZ, match: [{mode: SERVER, ports: [{number: 80}]}]"),
  ]
  private static let open: [String] = [
    custom(app("db")), custom(app("both")), custom(at("mixed")), custom(app("istio-ingressgateway")),
    custom("targetRefs: [{kind: Service, name: both}]"), custom(app("both"), "{to: [{operation: {notPaths: [/health]}}]}"),
    login("kind: Gateway, name: mixed"), login("kind: Gateway, name: mixed, sectionName: l1"),
    tokens(app("both"), "presence: REQUIRED"), plugin("\(app("both")), phase: AUTHZ"), authorizerPatch("both"),
  ]
  private static let whole: [String] = [
    custom(app("web")), custom(at("plain")), custom(app("both"), by: "calls"), custom(app("both"), admin),
    custom(app("both"), "{to: [{operation: {ports: ['8080']}}]}"),
    custom(app("both"), "{to: [{operation: {notPorts: ['5432']}}]}"),
    custom(app("both"), "{}", by: "web", "annotations: {mesh-node.io/enforced-elsewhere: 'true'}"),
    login("kind: Gateway, name: mixed, sectionName: l0"), login("kind: HTTPRoute, name: served"), tokens(app("both")),
    plugin(app("both")), plugin("\(app("both")), phase: AUTHZ, match: [{ports: [{number: 8080}]}]"), authorizerPatch("web"),
    guardedRoute("plain"),
  ]

  /// Checks that `apply` and `analyze` say what `get` and `status` do.
  private func effects(of text: String) -> [GuardGap.Effect] {
    let before: [StoredObject] = Fixture.stored(Self.scene)
    let change: ChangeSet = Fixture.changeSet(text)
    #expect(change.objects.count == 1 && !change.hasErrors, "\(change.findings)")
    let after: [StoredObject] = before + change.objects.map { StoredObject($0, created: .max) }
    let gaps: [GuardGap] = GuardCoverage(after, settings: Self.settings).all.filter { $0.effect != .remark }
    let applied: [Finding] = Plan(applying: change, to: before, settings: Self.settings).findings
    var input: AnalysisInput = AnalysisInput()
    input.guardFacts = LiveGuardFacts(Self.settings, created: after.map { ($0.key, $0.created) })
    input.add(ConfigSource(name: "live", text: Self.scene + text), namespace: "default")
    let analyzed: [Finding] = Analyzer.all.filter { $0.name.hasPrefix("guards.") }.flatMap { $0.findings(in: input) }
    for gap in gaps {
      #expect(gap.key.name == "guard" && gap.finding.severity == .warning, "\(gap)")
      #expect([applied, analyzed].allSatisfy { $0.contains { $0.reason == gap.finding.reason } }, "\(gap)")
    }
    return gaps.map(\.effect)
  }

  @Test func `a change of routes is checked against the logins of routes, and not those of Gateways`() {
    let route = ObjectKey(kind: .httpRoute, namespace: "default", name: "served")
    for (target, count) in [("kind: HTTPRoute, name: served", 1), ("kind: Gateway, name: plain", 0)] {
      var index = ConfigurationIndex(Fixture.stored(Self.scene + Self.login(target)))
      #expect(index.logins(dependingOn: [.httpRoute]).count == count)
      #expect(index.logins(dependingOn: [.httpRoute, .kubernetesGateway]).count == 1)
      let findings = Plan(deleting: [route], from: &index, settings: Self.settings).findings
      #expect(findings.count { $0.code == Finding.Code.login } == count)
    }
  }

  @Test(arguments: unattached) func `a guard that applies to nothing is named`(text: String) {
    #expect(effects(of: text) == [.unattached])
  }

  @Test(arguments: open) func `a guard that lets another protocol pass is named`(text: String) {
    #expect(effects(of: text) == [.open])
  }

  @Test(arguments: open) func `a guard that lets another protocol pass is refused, unless it is stored`(text: String) {
    func isRefused(over stored: String) -> Bool {
      Plan(applying: Fixture.changeSet(text), to: Fixture.stored(stored), settings: Self.settings).hasErrors
    }
    #expect(isRefused(over: Self.scene) && !isRefused(over: Self.scene + text))
  }

  @Test func `a listener that opens a stored guard is refused, also beside that guard`() {
    let custom: String = Self.custom(Self.at("plain"))
    let wider: String = Self.gateway("plain", "HTTP", "TCP")
    for text in [wider, wider + custom] {
      let plan = Plan(applying: Fixture.changeSet(text), to: Fixture.stored(Self.scene + custom), settings: Self.settings)
      #expect(plan.findings.filter { $0.code == "MESH0014" }.map(\.severity) == [.error])
    }
  }

  @Test(arguments: whole) func `a guard that judges all that it selects is not named`(text: String) {
    #expect(effects(of: text) == [])
  }

  @Test func `a change that opens a gap in a stored guard is named, and a later one is not`() {
    let stored: String = Self.scene + Self.custom(Self.at("plain"))
    func codes(_ plan: Plan) -> [String] { plan.findings.filter { $0.object.hasSuffix("/guard") }.map(\.code) }
    let wider: ChangeSet = Fixture.changeSet(Self.gateway("plain", "HTTP", "TCP"))
    #expect(codes(Plan(applying: wider, to: Fixture.stored(stored), settings: Self.settings)) == ["MESH0014"])
    #expect(
      codes(Plan(deleting: wider.objects.map(\.key), from: Fixture.stored(stored), settings: Self.settings)) == ["IST0127"])
    let known: [StoredObject] = Fixture.stored(Self.scene + Self.custom(Self.at("mixed")))
    #expect(codes(Plan(applying: wider, to: known, settings: Self.settings)) == [])
  }

  @Test func `the port of a Service is named where the workload listens on another`() {
    func hints(_ kind: ObjectKind, _ spec: String) -> [String] {
      let change: ChangeSet = Fixture.changeSet(Self.object(kind, "guard", "\(Self.app("web")), \(spec)"))
      return Plan(applying: change, to: Fixture.stored(Self.scene), settings: Self.settings).findings.compactMap(\.hint)
    }
    #expect(hints(.authorizationPolicy, "rules: [{to: [{operation: {notPorts: ['80']}}]}]") == ["write 8080"])
    #expect(hints(.authorizationPolicy, "rules: [{when: [{key: destination.port, values: ['80']}]}]") == ["write 8080"])
    #expect(hints(.peerAuthentication, "portLevelMtls: {80: {mode: STRICT}}") == ["write 8080"])
    #expect(hints(.authorizationPolicy, "rules: [{to: [{operation: {ports: ['8080', '80', '15020']}}]}]") == [])
  }
}
