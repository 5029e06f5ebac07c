import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// The team has the namespace `shop`. This node has a caller of the namespace `bank`, and the shared gateway.
@Suite struct TeamTests {
  private static func object(_ kind: ObjectKind, named name: String = "x", in namespace: String = "shop", _ body: String)
    -> String
  {
    let content = body.hasPrefix("subsets:") || body.hasPrefix("data:") ? body : "spec: {\(body)}"
    return "{apiVersion: \(kind.apiVersion), kind: \(kind.documentKind), metadata: {name: \(name), namespace: \(namespace)}, "
      + "\(content)}\n---\n"
  }

  private static func rules(_ hosts: String, at gateway: String = "mesh", to host: String = "api") -> String {
    object(.virtualService, "hosts: [\(hosts)], gateways: [\(gateway)], http: [{route: [{destination: {host: \(host)}}]}]")
  }

  private static func route(_ parent: String, _ hostnames: String = "", backend: String = "name: api") -> String {
    object(
      .httpRoute, "parentRefs: [{\(parent)}], hostnames: [\(hostnames)], rules: [{backendRefs: [{\(backend), port: 9080}]}]")
  }

  private static let ledger = "ledger.bank.svc.cluster.local"
  private static let ports = "ports: [{name: http, port: 9080}]"
  private static let entryPorts = "ports: [{name: http, number: 9080, protocol: HTTP}]"
  private static let edge = "name: edge, namespace: istio-system"
  private static let ofGateway = "selector: {matchLabels: {istio: ingressgateway}}"

  private static let mesh =
    object(.service, named: "api", "selector: {app: api}, \(ports)")
    + object(
      .gateway, named: "public", in: "istio-system",
      "selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: h, protocol: HTTP}, hosts: ['*', shop/shop.test]}]"
    )
    + object(
      .kubernetesGateway, named: "edge", in: "istio-system",
      "gatewayClassName: istio, allowedListeners: {namespaces: {from: All}}, listeners: ["
        + "{name: all, port: 81, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}, "
        + "{name: shop, port: 81, protocol: HTTP, hostname: shop.test, allowedRoutes: {namespaces: {from: Selector, "
        + "selector: {matchLabels: {kubernetes.io/metadata.name: shop}}}}}]")

  private static func workloads() throws -> [WorkloadRecord] {
    [
      try Fixture.workload(nil, namespace: "bank"), try Fixture.workload("ledger", node: "n2", namespace: "bank"),
      try Fixture.workload("api", node: "n2", namespace: "shop"),
      try Fixture.workload(
        nil, namespace: "istio-system", labels: GatewayDefinition.nodeDefault.publishedLabels, isGateway: true),
    ]
  }

  private static func compile(_ text: String, teams: Set<String>, with more: [WorkloadRecord] = []) throws -> MeshSnapshot {
    try #require(!Fixture.changeSet(mesh + text).hasErrors, "\(Fixture.changeSet(mesh + text).findings)")
    var settings = try Fixture.settings()
    settings.teams = teams
    // Only a migrated permission lets a policy of another namespace guard the whole gateway.
    settings.guardsOfAllHosts = Set(
      [ObjectKind.authorizationPolicy, .requestAuthentication].map { ObjectKey(kind: $0, namespace: "shop", name: "x") })
    return try Fixture.compile(mesh + text, workloads() + more, settings: settings).snapshot
  }

  /// Everything that decides the calls of this node's workloads.
  private static func effect(of text: String, teams: Set<String>) throws -> [String] {
    let snapshot = try compile(text, teams: teams)
    let endpoints = snapshot.cluster("outbound|9080||api.shop.svc.cluster.local")?.endpoints.map(\.address) ?? []
    return Rendering(snapshot).lines.filter { !$0.hasPrefix("service ") && !$0.hasPrefix("cluster ") } + endpoints
      + snapshot.localWorkloads.map { "\($0.patches != nil)" } + ["\(snapshot.settings.meshHop)"]
  }

  private static func findings(_ text: String) throws -> [Finding.Severity] {
    var settings = ReferenceRules.Settings()
    settings.teams = ["shop"]
    settings.gatewaySites = try workloads().filter(\.isGateway).map { GatewaySite($0, hosts: ["192.0.2.1"]) }
    let plan = Plan(applying: Fixture.changeSet(text), to: Fixture.stored(mesh), settings: settings)
    return plan.findings.filter { $0.code == Finding.Code.beyondTeam }.map(\.severity)
  }

  private static let refused = [
    rules(ledger), rules("'*.svc.cluster.local'"), rules("api", to: ledger), rules("bank.test", at: "istio-system/public"),
    rules("shop.test", at: "istio-system/public", to: ledger),
    object(.serviceEntry, "hosts: [\(ledger)], \(entryPorts), resolution: STATIC, endpoints: [{address: 198.51.100.1}]"),
    object(.endpoints, named: "api", "subsets: [{addresses: [{ip: 198.51.100.1}], \(ports)}]"),
    object(.workloadEntry, "address: 198.51.100.1, labels: {app: api}"),
    object(
      .gateway, "selector: {istio: ingressgateway}, servers: [{port: {number: 82, name: h, protocol: HTTP}, hosts: ['*']}]"),
    object(.kubernetesGateway, "gatewayClassName: istio, listeners: [{name: h, port: 82, protocol: HTTP}]"),
    object(.listenerSet, "parentRef: {\(edge)}, listeners: [{name: h, port: 82, protocol: HTTP}]"),
    object(.ingress, "ingressClassName: istio, defaultBackend: {service: {name: api, port: {number: 9080}}}"),
    route(edge, "bank.test"), route(edge, "shop.test", backend: "group: networking.istio.io, kind: Hostname, name: \(ledger)"),
    object(.authorizationPolicy, "\(ofGateway), action: DENY, rules: [{}]"),
    object(.requestAuthentication, "\(ofGateway), jwtRules: [{issuer: a, jwksUri: 'https://a.test/keys'}]"),
    object(
      .envoyFilter,
      "workloadSelector: {labels: {istio: ingressgateway}}, configPatches: [{applyTo: NETWORK_FILTER, patch: {operation: MERGE, "
        + "value: {typed_config: {'@type': a/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, "
        + "max_request_headers_kb: 96}}}}]"),
  ]

  private static let narrowed = [
    rules("pay.test"), route("group: '', kind: Service, name: api", backend: "name: ledger, namespace: bank"),
    object(.serviceEntry, "hosts: [pay.test], addresses: [198.51.100.0/24], \(entryPorts), resolution: NONE"),
    object(.service, "type: ExternalName, externalName: \(ledger), \(ports)"),
    object(.service, "clusterIP: None, selector: {app: api}, \(ports)"),
  ]

  @Test(arguments: refused + narrowed)
  func `an object that would change others' calls or the shared gateway is named, and changes neither`(text: String) throws {
    let before = try Self.effect(of: "", teams: [])
    #expect(try Self.effect(of: text, teams: []) != before)
    #expect(try Self.effect(of: text, teams: ["shop"]) == before)
    #expect(try Self.findings(text).max() == (Self.refused.contains(text) ? .error : .warning))
  }

  @Test(arguments: [
    rules("api"), rules("shop.test", at: "istio-system/public"), route("\(edge), sectionName: shop", "shop.test"),
    route("group: '', kind: Service, name: api"),
  ])
  func `a team routes its own services, and the hosts that a Gateway gives it`(text: String) throws {
    #expect(try Self.findings(text).isEmpty)
    #expect(try Self.effect(of: text, teams: ["shop"]) == Self.effect(of: text, teams: []))
    #expect(try Self.effect(of: text, teams: ["shop"]) != Self.effect(of: "", teams: []))
  }

  private static func divided(_ servers: [String]) -> String {
    servers.enumerated().map { position, hosts in
      object(
        .gateway, named: "g\(position)", in: "istio-system",
        "selector: {istio: ingressgateway}, servers: [{port: {number: 83, name: h, protocol: HTTP}, hosts: [\(hosts)]}]")
    }.joined()
  }

  @Test(arguments: [
    ["shop/*.a.test, bank/bank.a.test"], ["shop/*.a.test", "bank/bank.a.test"], ["shop/*.a.test, bank.a.test"],
  ])
  func `a team's wildcard leaves out a host that the port names for others`(servers: [String]) throws {
    for (host, isRefused) in [("bank.a.test", true), ("'*.a.test'", false)] {
      let text = Self.divided(servers) + Self.rules(host, at: "istio-system/g0")
      #expect(try Self.findings(text) == (isRefused ? [.error] : []))
      for teams in [[], ["shop"]] as [Set<String>] {
        let table = try #require(Self.compile(text, teams: teams).gateways.first { $0.port == 83 }?.table)
        #expect(table.routes("bank.a.test", 83).isEmpty == !teams.isEmpty)
        #expect(table.routes("www.a.test", 83).isEmpty == isRefused)
      }
    }
  }

  @Test(arguments: [("bank.a.test", true), ("www.a.test", false)])
  func `a team's wildcard listener leaves out the host of another listener`(host: String, isRefused: Bool) throws {
    let listeners = [("shop", "'*.a.test'"), ("bank", "bank.a.test")].map { name, host in
      "{name: \(name), port: 83, protocol: HTTP, hostname: \(host), allowedRoutes: {namespaces: {from: Selector, "
        + "selector: {matchLabels: {kubernetes.io/metadata.name: \(name)}}}}}"
    }
    let spec = "gatewayClassName: istio, listeners: [\(listeners.joined(separator: ", "))]"
    let text = Self.object(.kubernetesGateway, in: "istio-system", spec) + Self.route("name: x, namespace: istio-system", host)
    #expect(try Self.findings(text) == (isRefused ? [.error] : []))
  }

  @Test func `findings tell a team no names of other namespaces`() throws {
    let stored = Fixture.stored(Self.object(.service, named: "ledger", in: "bank", Self.ports))
    let change = Fixture.changeSet(Self.object(.destinationRule, "host: ledger"))
    var settings = ReferenceRules.Settings()
    for teams in [[], ["shop"]] as [Set<String>] {
      settings.teams = teams
      #expect("\(Plan(applying: change, to: stored, settings: settings).findings)".contains(Self.ledger) == teams.isEmpty)
    }
    let said = Finding(
      severity: .warning, code: "", object: "DestinationRule shop/x", reason: "bank/a,shop/x and bank/b: HTTP/2")
    let index = ConfigurationIndex(stored, domain: settings.domain)
    #expect(
      TeamRules.withoutOthersNames([said], of: change.objects, in: index, settings).map(\.reason)
        == ["(of another namespace),shop/x and (of another namespace): HTTP/2"])
  }

  @Test func `a team's own workloads follow its rules for any host`() throws {
    let snapshot = try Self.compile(Self.rules(Self.ledger), teams: ["shop"], with: [Fixture.workload(nil, namespace: "shop")])
    let own = try #require(snapshot.localWorkloads.firstIndex { snapshot.workloads[$0.workload].namespace == "shop" })
    #expect(snapshot.routes(Self.ledger, 9080, workload: own).first?.origin?.namespace == "shop")
  }

  @Test func `a delegate of a team leads only to its own services`() throws {
    let root = Self.object(
      .virtualService, in: "istio-system", "hosts: [a.test], gateways: [public], http: [{delegate: {name: x, namespace: shop}}]"
    )
    for (host, count) in [("api", 1), (Self.ledger, 0)] {
      let snapshot = try Self.compile(
        root + Self.object(.virtualService, "http: [{route: [{destination: {host: \(host)}}]}]"), teams: ["shop"])
      #expect(snapshot.gateways.first { $0.port == 80 }?.table.routes("a.test", 80).count == count)
    }
  }

  @Test(arguments: [
    object(.service, "clusterIP: 198.51.100.1, \(ports)"),
    object(.sidecar, "egress: [{port: {number: 9080, name: h, protocol: HTTP}, bind: 127.0.0.1, hosts: ['./*']}]"),
    object(.sidecar, "ingress: [{port: {number: 9080, name: h, protocol: HTTP}, defaultEndpoint: '0.0.0.0:9081'}]"),
    object(.destinationRule, "host: api, trafficPolicy: {tls: {mode: MUTUAL, credentialName: edge}}"),
    object(
      .serviceEntry, "exportTo: ['.'], \(entryPorts), hosts: [\((0...200).map { "h\($0).test" }.joined(separator: ", "))]"),
  ])
  func `addresses, ports and credentials that are not the team's are refused, and so is more than its quota`(text: String)
    throws
  {
    #expect(try Self.findings(text).contains(.error))
  }

  @Test func `a team's gateway opens only the ports that it was given`() throws {
    let servers = [9080, 82].map { "{port: {number: \($0), name: h\($0), protocol: HTTP}, hosts: ['*']}" }
    let text = Self.object(.gateway, "selector: {app: own}, servers: [\(servers.joined(separator: ", "))]")
    let labels = GatewayLabels.labels(isNamed: true, addresses: []).merging(["app": "own"]) { $1 }
    let own = try Fixture.workload("own", namespace: "shop", labels: labels, isGateway: true)
    #expect(try Self.compile(text, teams: ["shop"], with: [own]).gateways.map(\.port) == [80, 81, 9080])
  }

  @Test func `a team's gateway takes no port from the shared one, also by an older Gateway`() throws {
    let own = "selector: {app: own}, servers: [{port: {number: 80, name: h, protocol: HTTP}, hosts: ['*']}]"
    let labels = GatewayLabels.labels(isNamed: true, addresses: []).merging(["app": "own"]) { $1 }
    let workloads =
      try Self.workloads() + [Fixture.workload("own", namespace: "shop", port: 80, labels: labels, isGateway: true)]
    for (teams, holder) in [([], "shop/x"), (["shop"], "istio-system/public")] as [(Set<String>, String)] {
      var settings = try Fixture.settings()
      settings.teams = teams
      let snapshot = try Fixture.compile(Self.object(.gateway, own) + Self.mesh, workloads, settings: settings).snapshot
      #expect(snapshot.gateways.filter { $0.port == 80 }.map(\.gateways) == [[holder]])
    }
  }

  @Test func `the labels of a team's Gateway draw no other Gateway to its gateway`() throws {
    let written = ["istio": "ingressgateway", GatewayLabels.gatewayName: "x"]
    let labels = GatewayLabels.labels(isNamed: true, addresses: ["192.0.2.21"]).merging(written) { $1 }
    let own = try Fixture.workload("own", namespace: "shop", labels: labels, isGateway: true)
    #expect(try Self.compile("", teams: [], with: [own]).gateways.contains { $0.bind == "192.0.2.21" })
    #expect(try Self.compile("", teams: ["shop"], with: [own]).gateways.allSatisfy { $0.bind == nil })
  }

  @Test func `the ports of a team's ServiceEntry count only for its own routes`() throws {
    let text =
      Self.object(.serviceEntry, in: "bank", "hosts: [pay.test], \(Self.entryPorts), resolution: DNS")
      + Self.object(.serviceEntry, "hosts: [pay.test], ports: [{name: http, number: 1, protocol: HTTP}], resolution: DNS")
    let services = try Self.compile(text, teams: ["shop"]).services
    let table = GatewayAPI.ReferenceTable(objects: [], services: services, domain: "cluster.local", teams: ["shop"])
    #expect(table.knownPorts(of: "pay.test", from: "bank") == [9080])
    #expect(table.knownPorts(of: "pay.test", from: "shop") == [1])
  }

  @Test func `a team shares no fetched keys with other namespaces`() throws {
    let policy = "jwtRules: [{issuer: a, jwksUri: 'https://a.test/keys'}]"
    let text = Self.object(.requestAuthentication, policy) + Self.object(.requestAuthentication, in: "bank", policy)
    for (teams, count) in [([], 1), (["shop"], 2)] as [(Set<String>, Int)] {
      let snapshot = try Self.compile(text, teams: teams, with: [Fixture.workload(nil, namespace: "shop")])
      #expect(Set(snapshot.tokenRules.map(\.keys)).count == count)
    }
  }

  @Test func `a team's ServiceEntry does not capture another namespace's alias`() throws {
    let text =
      Self.object(.service, named: "db", in: "bank", "type: ExternalName, externalName: db.test, \(Self.ports)")
      + Self.object(.serviceEntry, "hosts: [db.test], \(Self.entryPorts), resolution: DNS")
    #expect(try !Self.compile(text, teams: ["shop"]).routes("db.bank.svc.cluster.local", 9080).isEmpty)
  }

  @Test(arguments: [
    ("shop", "bank", nil), ("bank", "shop", nil), ("shop", "shop", "shop/d"), ("istio-system", "shop", "shop/d"),
    ("default", "bank", "d"),
  ])
  func `rate limits of a team count for its own filters, on budgets of their own`(limits: String, filter: String, name: String?)
    throws
  {
    let text =
      Self.object(.configMap, in: limits, "data: {a: '{domain: d, descriptors: [{key: k}]}'}")
      + Self.object(
        .envoyFilter, in: filter,
        "configPatches: [{applyTo: HTTP_FILTER, patch: {operation: INSERT_FIRST, value: {name: envoy.filters.http.ratelimit, "
          + "typed_config: {'@type': a/envoy.extensions.filters.http.ratelimit.v3.RateLimit, domain: d, "
          + "rate_limit_service: {grpc_service: {envoy_grpc: {cluster_name: limits}}}}}}}]")
    let snapshot = try Self.compile(text, teams: ["shop"], with: [Fixture.workload(nil, namespace: "shop")])
    let policy = try #require(snapshot.localWorkloads.compactMap(\.patches).first?.filters.first?.effects[RateLimitPolicy.self])
    #expect(policy.limits?.name == name)
  }

  @Test func `a running compiler follows when a namespace is given and taken back`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let text = Self.rules(Self.ledger) + Self.refused[11]
    compiler.replace(objects: Fixture.stored(Self.mesh + text))
    compiler.replace(workloads: try Self.workloads())
    for teams in [[], ["shop"], []] as [Set<String>] {
      compiler.use(teams: teams)
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      #expect(try Rendering(snapshot).lines == Rendering(Self.compile(text, teams: teams)).lines)
    }
  }
}
