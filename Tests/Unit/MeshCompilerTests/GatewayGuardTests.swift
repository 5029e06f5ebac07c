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

  @Test(arguments: [false, true])
  func `a policy that selects the gateway holds for the Gateways of its namespace`(isolatesTenants: Bool) throws {
    let text =
      Self.door + policy("selecting", in: "default", "\(Self.selector), action: DENY, rules: [{}]")
      + policy("of-namespace", in: "default", "action: DENY, rules: [{}]")
      + policy("foreign", in: "edge", "\(Self.selector), action: DENY, rules: [{}]")
    #expect(names(try compile(text) { $0.isolatesTenants = isolatesTenants }.gateways[0].access.requests.deny) == ["selecting"])
  }

  @Test func `it holds for Istio's Gateway beside one of the Gateway API that has further policies`() throws {
    let targeted = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: api}], action: DENY, rules: [{}]"
    let text =
      Self.door + gateway("api").replacing("protocol: HTTP", with: "protocol: HTTP, hostname: api.test")
      + policy("guest", in: "default", "\(Self.selector), action: DENY, rules: [{}]") + policy("own", in: "default", targeted)
    let listener = try compile(text).gateways[0]
    #expect([0, nil].map { Set(names(listener.access(ofGuardian: $0).requests.deny)) } == [["guest", "own"], ["guest"]])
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
      Self.door + policy("other", in: "default", "") + policy("a", in: "default", "\(Self.selector), action: DENY, rules: [{}]")
    )
    compiler.replace(workloads: try workloads())
    for (count, expected) in [(2, []), (3, ["a"]), (2, [])] {
      compiler.replace(objects: Array(objects.prefix(count)))
      #expect(names(compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways[0].access.requests.deny) == expected)
    }
  }

  @Test func `one that an upgrade has kept holds for all namespaces, unless tenants are isolated`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.use(guardsOfAllHosts: [ObjectKey(kind: .authorizationPolicy, namespace: "edge", name: "a")])
    compiler.replace(workloads: try workloads())
    compiler.replace(
      objects: Fixture.stored(Self.door + policy("a", in: "edge", "\(Self.selector), action: DENY, rules: [{}]")))
    for (isolates, expected) in [(false, ["a"]), (true, []), (false, ["a"])] {
      compiler.use(isolatesTenants: isolates)
      #expect(names(compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways[0].access.requests.deny) == expected)
    }
  }

  @Test func `another namespace does not widen what was allowed for the gateway itself`() throws {
    let guest = Self.door + policy("guest", in: "default", "\(Self.selector), rules: [{}]")
    let both = try compile(guest + policy("own", in: "istio-system", "\(Self.selector), rules: [{}]")).gateways[0].access
      .requests
    #expect(names(both.allow) == ["own"] && both.allowAtServices.map(names) == [["guest"]])
    let closed = try compile(guest + policy("nothing", in: "istio-system", "")).gateways[0].access.requests
    #expect(names(closed.allow) == ["guest"] && closed.allowAtServices.isEmpty, "as beside a gateway of that namespace")
    let isolated = try compile(guest + policy("nothing", in: "istio-system", "")) { $0.isolatesTenants = true }
    #expect(isolated.gateways[0].access.requests.allow?.rules.isEmpty == true)
  }

  @Test(arguments: ["RequestAuthentication", "WasmPlugin", "TrafficExtension", "EnvoyFilter"])
  func `tokens, plug-ins and limits hold for the same Gateways`(kind: String) throws {
    for (namespace, isKept, holds) in [("default", false, true), ("edge", false, false), ("edge", true, true)] {
      let text = PolicyTexts.text(kind, namespace: namespace, app: "istio-ingressgateway").replacing(
        "SIDECAR_INBOUND", with: "GATEWAY")
      let snapshot = try compile(Self.door + text) { $0.guardsOfAllHosts = isKept ? Set(Fixture.stored(text).map(\.key)) : [] }
      let gateway = snapshot.localWorkloads[0]
      #expect((snapshot.gateways[0].access.tokens.isEmpty && gateway.filters.isEmpty && gateway.patches == nil) != holds)
      #expect(gateway.filters.allSatisfy { $0.gateways == (isKept ? nil : ["default/door"]) })
    }
  }

  @Test func `on a port of several namespaces a request passes the filters of its route's Gateway, or none`() throws {
    let text = ["shop", "staging"].map { namespace in
      let head = "apiVersion: networking.istio.io/v1, metadata: {name: door, namespace: \(namespace)}"
      return """
        {kind: Gateway, \(head), spec: {selector: {istio: ingressgateway},
          servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [\(namespace).test]}]}}
        ---
        {kind: VirtualService, \(head), spec: {hosts: [\(namespace).test], gateways: [door], http: [{directResponse: {status: 200}}]}}
        ---

        """
    }
    let listener = try compile(text.joined()).gateways[0]
    let passed: [String] = listener.table.ports[0].virtualHosts.enumerated().map { index, host in
      "\(host.name) \(listener.gateways(ofGuardian: listener.guardian(ofRoute: 0, inHost: index)).joined())"
    }
    #expect(Set(passed) == ["shop.test:80 shop/door", "staging.test:80 staging/door"])
    #expect(listener.gateways(ofGuardian: nil) == [])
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
