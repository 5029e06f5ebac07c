import Testing

@testable import MeshObjects

/// What Gateways and `parentRefs` name in vain, as `apply` says it.
@Suite struct GatewayReferenceTests {
  private static let api = "gateway.networking.k8s.io/v1"

  private static func findings(_ text: String, over state: String = "") -> [Finding] {
    var settings = ReferenceRules.Settings()
    settings.gateways = [.init(namespace: "istio-system", labels: ["istio": "ingressgateway", "app": "gateway"])]
    return Plan(applying: Fixture.changeSet(text), to: Fixture.stored(state), settings: settings).findings
  }

  private static func istio(_ selector: String = "istio: ingressgateway", tls: String) -> String {
    Fixture.object(
      "Gateway", "g",
      spec:
        "selector: {\(selector)}\nservers: [{port: {number: 443, name: https, protocol: HTTPS}, hosts: ['*'], tls: {\(tls)}}]")
  }

  private static func secret(_ namespace: String) -> String {
    func pem(_ label: String) -> String { "\"-----BEGIN \(label)-----\\nQUJD\\n-----END \(label)-----\\n\"" }
    let data = "{tls.crt: \(pem("CERTIFICATE")), tls.key: \(pem("PRIVATE KEY"))}"
    return "apiVersion: v1\nkind: Secret\nmetadata: {name: shop, namespace: \(namespace)}\nstringData: \(data)\n---\n"
  }

  @Test func `a certificate is looked for where the gateway runs, and a Secret elsewhere is named`() throws {
    let gateway = Self.istio(tls: "mode: SIMPLE, credentialName: shop")
    #expect(Self.findings(gateway + Self.secret("istio-system")).isEmpty)
    #expect(Self.findings(gateway, over: Self.secret("istio-system")).isEmpty)
    let none = try #require(Self.findings(gateway).first)
    #expect(
      none.code == "IST0101" && none.severity == .warning && none.path.description == "spec.servers[0].tls.credentialName")
    #expect(none.reason == "there is no Secret istio-system/shop" && none.line > 0)
    let elsewhere = Self.findings(gateway + Self.secret("default"))
    #expect(elsewhere.count == 1 && elsewhere[0].hint?.contains("write it with namespace: istio-system") == true)
    let several = Self.findings(
      Self.istio(tls: "mode: SIMPLE, credentialNames: [shop, other]"), over: Self.secret("istio-system"))
    #expect(several.map(\.path.description) == ["spec.servers[0].tls.credentialNames[1]"])
  }

  @Test func `a selector that no gateway fits is said, with the command that adds one`() throws {
    let found = Self.findings(Self.istio("app: my-gateway", tls: "mode: SIMPLE, credentialName: shop"))
    #expect(found.map(\.path.description) == ["spec.selector"])
    #expect(found.first?.hint?.hasSuffix(": mesh-node gateway add my-gateway -n istio-system") == true)
    let hostile = Self.findings(Self.istio("app: 'a; reboot'", tls: "mode: SIMPLE, credentialName: shop"))
    #expect(!hostile.isEmpty && hostile.allSatisfy { $0.hint?.contains("reboot") != true })
    // Before any gateway has registered, nothing is known of their labels.
    let early = Plan(
      applying: Fixture.changeSet(Self.istio("app: x", tls: "mode: SIMPLE, credentialName: shop")), to: [], settings: .init())
    #expect(early.findings.isEmpty)
  }

  private static func gateway(_ className: String, _ listeners: String) -> String {
    "apiVersion: \(api)\nkind: Gateway\nmetadata: {name: g}\nspec: {gatewayClassName: \(className), listeners: [\(listeners)]}\n---\n"
  }

  @Test func `the service of a Gateway is named with the command that adds its gateway`() {
    let gateway = Self.gateway("istio", "{name: http, port: 8080, protocol: HTTP}")
    let route = Self.route("name: g").replacing("rules: [{}]", with: "rules: [{backendRefs: [{name: g-istio, port: 8080}]}]")
    #expect(Self.findings(route, over: gateway).first?.hint?.hasSuffix("gateway add --for g -n default --port 8080") == true)
  }

  @Test func `a name that a Gateway asks for and no gateway has is said, with the command`() {
    let gateway = Self.gateway("istio", "{name: http, port: 80, protocol: HTTP}").replacing(
      "{name: g}", with: "{name: g, annotations: {gateway.istio.io/name-override: edge}}")
    let usual = GatewayDefinition.nodeDefault
    var settings = ReferenceRules.Settings()
    settings.gatewaySites = [
      GatewaySite(name: usual.name, namespace: usual.namespace, labels: usual.publishedLabels, hosts: ["192.0.2.1"])
    ]
    let findings = Plan(applying: Fixture.changeSet(gateway), to: [], settings: settings).findings
    #expect(findings.contains { $0.hint?.contains("gateway add edge --for g -n default") == true })
  }

  @Test func `an account that a Gateway asks for is that of its own gateway, and any other is said`() throws {
    let gateway = Self.gateway("istio", "{name: http, port: 80, protocol: HTTP}").replacing(
      "{name: g}", with: "{name: g, annotations: {gateway.istio.io/service-account: edge}}")
    let key = ObjectKey(kind: .kubernetesGateway, namespace: "default", name: "g")
    #expect(GatewayDefinition(for: key, among: Fixture.changeSet(gateway).objects)?.serviceAccount == "edge")
    var settings = ReferenceRules.Settings()
    settings.gatewaySites = [
      GatewaySite(name: "istio-ingressgateway", namespace: "istio-system", labels: [:], hosts: ["192.0.2.1"])
    ]
    let findings = Plan(applying: Fixture.changeSet(gateway), to: [], settings: settings).findings
    #expect(findings.contains { $0.hint?.contains("--for g -n default --service-account edge") == true })
  }

  @Test func `a Gateway outside the scope of every gateway gets a command for its own namespace`() {
    let install =
      "{apiVersion: install.istio.io/v1alpha1, kind: IstioOperator, spec: {values: {pilot: {env: {\(GatewayScope.variable): true}}}}}\n---\n"
    #expect(Fixture.changeSet(install + install).objects.map(\.key) == [GatewayScope.key])
    let found = Self.findings(Self.istio(tls: "mode: PASSTHROUGH"), over: install)
    #expect(found.first?.hint?.hasSuffix("gateway add istio-ingressgateway -n default") == true)
  }

  @Test func `two gateways that want one address and port are named`() {
    func findings(_ egress: GatewayDefinition) -> [String] {
      var settings = ReferenceRules.Settings()
      for gateway in [egress, .nodeDefault] {
        settings.gateways.append(.init(namespace: gateway.namespace, labels: gateway.publishedLabels))
        settings.gatewaySites.append(
          GatewaySite(name: gateway.name, namespace: gateway.namespace, labels: gateway.publishedLabels, hosts: ["192.0.2.1"]))
      }
      let new = Self.istio("istio: egressgateway", tls: "mode: PASSTHROUGH").replacing("name: g\n", with: "name: out\n")
      let state = Fixture.stored(Self.istio(tls: "mode: PASSTHROUGH"))
      return Plan(applying: Fixture.changeSet(new), to: state, settings: settings).findings.map(\.code)
    }
    #expect(findings(GatewayDefinition(name: "istio-egressgateway")) == ["IST0145"])
    #expect(findings(GatewayDefinition(name: "istio-egressgateway", addresses: ["192.0.2.80"])).isEmpty)
  }

  private static func route(_ parent: String) -> String {
    "apiVersion: \(api)\nkind: HTTPRoute\nmetadata: {name: r}\nspec: {parentRefs: [{\(parent)}], rules: [{}]}\n---\n"
  }

  @Test func `a Gateway of a class that nobody serves, or without its certificate, is said`() {
    let http = "{name: http, port: 80, protocol: HTTP}"
    #expect(Self.findings(Self.gateway("istio", http)).isEmpty)
    #expect(Self.findings(Self.gateway("nginx", http)).map(\.path.description) == ["spec.gatewayClassName"])
    func kind(of controller: String) -> String {
      "apiVersion: \(Self.api)\nkind: GatewayClass\nmetadata: {name: nginx}\nspec: {controllerName: \(controller)}\n---\n"
    }
    #expect(Self.findings(Self.gateway("nginx", http), over: kind(of: GatewayAPI.controllerName)).isEmpty)
    let others = kind(of: "example.com/other")
    let foreign = Self.findings(Self.gateway("nginx", http), over: others)
    #expect(foreign.map(\.code) == [Finding.Code.notEnforced] && foreign.first?.hint?.hasSuffix("gateway adopt nginx") == true)
    var adopted = AdoptedClasses(nil)
    adopted.names = ["nginx"]
    #expect(Self.findings(Self.gateway("nginx", http), over: others + adopted.yaml).isEmpty)
    let https = Self.gateway("istio", "{name: s, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: shop}]}}")
    #expect(Self.findings(https).map(\.path.description) == ["spec.listeners[0].tls.certificateRefs[0].name"])
    #expect(Self.findings(https, over: Self.secret("default")).isEmpty)
  }

  @Test(arguments: [
    ("name: g", nil), ("name: g, sectionName: http", nil), ("name: g, port: 80", nil),
    ("name: g, sectionName: htp", "sectionName"), ("name: g, port: 81", "port"), ("name: other", "name"),
    ("group: '', kind: Service, name: web", nil), ("group: '', kind: Service, name: wbe", "name"),
    ("kind: Service, name: web", "kind"),
  ])
  func `a parent to which a route cannot be attached is said`(parent: String, field: String?) {
    let state =
      Self.gateway("istio", "{name: http, port: 80, protocol: HTTP}")
      + Fixture.object("Service", "web", spec: "ports: [{port: 80, name: http}]")
    let found = Self.findings(Self.route(parent), over: state)
    #expect(found.map(\.path.description) == (field.map { ["spec.parentRefs[0].\($0)"] } ?? []))
    #expect(found.allSatisfy { $0.severity == .warning && $0.code == "IST0101" })
  }

  @Test func `a service of another namespace is proposed by its whole name`() {
    let route = Fixture.object(
      "VirtualService", "r", namespace: "shop", spec: "hosts: [a]\nhttp: [{route: [{destination: {host: reviews}}]}]")
    let found = Self.findings(route, over: Fixture.object("Service", "reviews", spec: "ports: [{port: 80, name: http}]"))
    #expect(found.count == 1 && found[0].hint?.hasPrefix("did you mean 'reviews.default.svc.cluster.local'?") == true)
  }
}
