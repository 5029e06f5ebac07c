import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// A node's gateway has the policies, and the addresses, of the gateways that it stands for.
@Suite struct GatewayGuardTests {
  private static let door = Fixture.object(
    "Gateway", "door",
    spec: "selector: {istio: ingressgateway}\nservers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]")
  private static let selector = "selector: {matchLabels: {istio: ingressgateway}}"

  private func policy(_ name: String, in namespace: String, _ spec: String) -> String {
    "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: \(name), namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }

  private func gateway(_ name: String, _ spec: String = "") -> String {
    """
    {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: \(name)}, \
    spec: {gatewayClassName: istio, listeners: [{name: http, port: 80, protocol: HTTP}], \(spec)}}
    ---

    """
  }

  private func workloads() throws -> [WorkloadRecord] {
    let labels = ["istio": "ingressgateway", "app": "istio-ingressgateway"]
    return [try Fixture.workload(nil, namespace: "istio-system", labels: labels, isGateway: true)]
  }

  private func compile(_ text: String, _ adjust: (inout MeshSettings) -> Void = { _ in }) throws -> MeshSnapshot {
    var settings = try Fixture.settings()
    adjust(&settings)
    return try Fixture.compile(text, workloads(), settings: settings).snapshot
  }

  private func names(_ rules: AuthorizationRules?) -> [String] { rules?.rules.map(\.origin.policy) ?? [] }

  @Test func `a policy of any namespace that selects the gateway holds there, unless tenants are isolated`() throws {
    let text =
      Self.door + policy("selecting", in: "istio-ingress", "\(Self.selector), action: DENY, rules: [{}]")
      + policy("of-namespace", in: "istio-ingress", "action: DENY, rules: [{}]")
    #expect(names(try compile(text).gateways[0].access.requests.deny) == ["selecting"])
    #expect(try compile(text) { $0.isolatesTenants = true }.gateways[0].access.isEmpty)
  }

  @Test(arguments: [
    ("", "infrastructure: {labels: {tier: edge}}", "tier: edge"), (", labels: {tier: edge}", "", "tier: edge"),
    (", annotations: {gateway.istio.io/name-override: edge}", "", "service.istio.io/canonical-name: edge"),
    ("", "infrastructure: {labels: {tier: edge}}", "tier: edge, gateway.networking.k8s.io/gateway-name: shop"),
  ])
  func `a selector of the labels that Istio gives a Gateway's Pods holds at that Gateway alone`(
    metadata: String, spec: String, labels: String
  ) throws {
    let deny = "selector: {matchLabels: {\(labels)}}, action: DENY, rules: [{}]"
    let text =
      gateway("shop" + metadata, spec) + gateway("other") + policy("own", in: "default", deny)
      + policy("foreign", in: "elsewhere", deny)
    let listener = try compile(text).gateways[0]
    let denied = zip(listener.gateways, listener.accessByGateway).map { "\($0) \(names($1.requests.deny).joined())" }
    #expect(Set(denied) == ["default/shop own", "default/other "])
  }

  @Test func `it comes and goes with a change`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let objects = Fixture.stored(
      Self.door + policy("other", in: "default", "") + policy("a", in: "edge", "\(Self.selector), action: DENY, rules: [{}]"))
    compiler.replace(workloads: try workloads())
    for (count, expected) in [(2, []), (3, ["a"]), (2, [])] {
      compiler.replace(objects: Array(objects.prefix(count)))
      #expect(names(compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways[0].access.requests.deny) == expected)
    }
  }

  @Test func `it comes and goes with the isolation of tenants`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(workloads: try workloads())
    compiler.replace(
      objects: Fixture.stored(Self.door + policy("a", in: "edge", "\(Self.selector), action: DENY, rules: [{}]")))
    for (isolates, expected) in [(false, ["a"]), (true, []), (false, ["a"])] {
      compiler.use(isolatesTenants: isolates)
      #expect(names(compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways[0].access.requests.deny) == expected)
    }
  }

  @Test func `another namespace does not widen what was allowed for the gateway itself`() throws {
    let guest = Self.door + policy("guest", in: "edge", "\(Self.selector), rules: [{}]")
    let both = try compile(guest + policy("own", in: "istio-system", "\(Self.selector), rules: [{}]")).gateways[0].access
      .requests
    #expect(names(both.allow) == ["own"] && both.allowAtServices.map(names) == [["guest"]])
    let closed = try compile(guest + policy("nothing", in: "istio-system", "")).gateways[0].access.requests
    #expect(names(closed.allow) == ["guest"] && closed.allowAtServices.isEmpty, "as beside a gateway of that namespace")
  }

  @Test(arguments: ["RequestAuthentication", "WasmPlugin", "TrafficExtension", "EnvoyFilter"])
  func `tokens, plug-ins and limits of another namespace hold there, too`(kind: String) throws {
    let text = PolicyTexts.text(kind, namespace: "edge", app: "istio-ingressgateway").replacing(
      "SIDECAR_INBOUND", with: "GATEWAY")
    for isolatesTenants in [false, true] {
      let gateway = try compile(Self.door + text) { $0.isolatesTenants = isolatesTenants }.localWorkloads[0]
      #expect((gateway.access.tokens.isEmpty && gateway.filters.isEmpty && gateway.patches == nil) == isolatesTenants)
    }
  }

  @Test func `a selector for the Pods of a Gateway means that Gateway`() throws {
    let spec = "selector: {matchLabels: {gateway.networking.k8s.io/gateway-name: internal}}, action: DENY, rules: [{}]"
    let listener = try compile(gateway("external") + gateway("internal") + policy("a", in: "default", spec)).gateways[0]
    #expect(listener.accessByGateway.map { names($0.requests.deny) } == [[], ["a"]])
  }

  @Test func `a Gateway is served at the address that it asks for, and not at the node's other one`() throws {
    let text = gateway("external", "addresses: [{value: 127.0.0.1}]") + gateway("internal", "addresses: [{value: '::1'}]")
    let listeners = try compile(text) { $0.secondAddress = "::1" }.gateways
    #expect(
      listeners.map(\.bind) == ["127.0.0.1", "::1"]
        && listeners.map(\.gateways) == [["default/external"], ["default/internal"]])
    #expect(try compile(gateway("external")) { $0.secondAddress = "::1" }.gateways.map(\.bind) == [nil])
  }
}
