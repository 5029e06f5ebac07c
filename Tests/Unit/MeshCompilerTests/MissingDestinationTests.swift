import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Every destination that the compiler finds missing has a finding at `apply` and in `analyze`.
@Suite struct MissingDestinationTests {
  private static let codes = ["IST0101", "IST0112"]

  private var teams: Set<String> = []
  /// Objects without an entry have one age, as one `apply` stores them.
  private var ages: [ObjectKey: UInt64] = [:]

  /// The workloads of all tests: clients in each namespace, the nodes' gateway, and one more gateway.
  private static func workloads() throws -> [WorkloadRecord] {
    try DrawnRoutes.namespaces.flatMap { namespace in
      try ["v1", "v2"].map { try Fixture.workload(nil, $0, namespace: namespace) }
    } + [
      Fixture.workload("run", namespace: "b", port: 80),
      Fixture.workload(nil, namespace: "istio-system", labels: GatewayDefinition.nodeDefault.publishedLabels, isGateway: true),
      Fixture.workload(
        nil, "edge", namespace: "c",
        labels: GatewayLabels.labels(isNamed: true, addresses: []).merging(["istio": "edge"]) { $1 },
        isGateway: true),
    ]
  }

  private func settings() throws -> ReferenceRules.Settings {
    var settings = ReferenceRules.Settings(registeredHosts: ["run.b.svc.cluster.local"])
    settings.registeredPorts = ["run.b.svc.cluster.local": [80]]
    let all = try Self.workloads()
    settings.gateways = all.filter(\.isGateway).map { .init(namespace: $0.namespace, labels: $0.labels) }
    settings.workloads = Set(all.filter { !$0.isGateway }.map { .init(namespace: $0.namespace, labels: $0.labels) })
    settings.teams = teams
    return settings
  }

  private func applied(_ text: String, over state: String = "") throws -> [Finding] {
    Plan(applying: Fixture.changeSet(text), to: stored(state), settings: try settings()).findings
  }

  private func analyzed(_ text: String) throws -> [Finding] {
    var input = AnalysisInput()
    input.guardFacts = LiveGuardFacts(try settings(), created: stored(text).map { ($0.key, $0.created) })
    input.add(ConfigSource(name: "", bytes: Array(DrawnRoutes.object("Service", "run", "b", "ports: [{port: 80}]").utf8)))
    input.add(ConfigSource(name: "test.yaml", bytes: Array(text.utf8)))
    for (number, workload) in try Self.workloads().enumerated() {
      let labels = YAMLNode.map(workload.labels.map { ($0.key, .text($0.value)) })
      input.addPod("pod-\(number)", in: workload.namespace, .map([("metadata", .map([("labels", labels)]))]), source: "")
    }
    let others = ["routes.Destinations", "sidecar.SelectorAnalyzer"]
    return Analyzer.all.filter { $0.scope == .configuration || others.contains($0.name) }.flatMap { $0.findings(in: input) }
  }

  private func stored(_ text: String) -> [StoredObject] {
    Fixture.changeSet(text).objects.map { StoredObject($0, created: ages[$0.key] ?? 1) }
  }

  /// The rules with a destination, mirror or delegate that leads nowhere, as `Kind namespace/name spec.list[index]`.
  private func missing(_ text: String) throws -> Set<String> {
    var settings = try Fixture.settings()
    settings.teams = teams
    let (snapshot, findings) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: stored(text), workloads: try Self.workloads(), settings: settings)
    var found = Set(findings.filter { $0.path.name == "delegate" }.map { "\($0.object) \($0.path.enclosing)" })
    func add(_ origin: RouteOrigin?, _ clusters: [ClusterIndex?]) {
      guard let origin, clusters.contains(nil) else { return }
      let list = origin.kind == "VirtualService" ? origin.list : "rules"
      found.insert("\(origin.kind) \(origin.namespace)/\(origin.name) spec.\(list)[\(origin.rule)]")
    }
    func add(_ routes: [TCPRoute]) { for route in routes { add(route.origin, route.destinations.map(\.cluster)) } }
    func add(_ table: RouteTable) {
      for route in table.ports.flatMap({ Array($0.virtualHosts) }).flatMap(\.routes) {
        guard case .forward(let destinations) = route.action else { continue }
        add(route.origin, destinations.map(\.cluster) + route.mirrors.map(\.cluster))
      }
    }
    // A gateway has tables for the mesh too, and calls only through those of its listeners.
    let tables = Set(snapshot.localWorkloads.filter { !$0.isGateway }.map(\.outbound))
    for table in tables { add(snapshot.outbound[table]) }
    for port in tables.flatMap({ Array(snapshot.tcp[$0].ports) }) {
      for service in port.services { add(service.content.peek.routes) }
      add(port.serverNames.map(\.route))
    }
    for gateway in snapshot.gateways {
      add(gateway.table)
      if case .tcp(let routes) = gateway.role { add(routes) }
      if case .passthrough(let names) = gateway.role { add(names.map(\.route)) }
    }
    return found
  }

  private static func places(_ findings: [Finding]) -> [String] {
    findings.filter { codes.contains($0.code) }.map { "\($0.object) \($0.path)" }
  }

  @Test mutating func `what the compiler finds missing has a finding, in the same words from both commands`() throws {
    var kinds: Set<String> = []
    var sound = 0
    for seed in 0..<60 as Range<UInt64> {
      var drawn = DrawnRoutes(random: SeededGenerator(seed: seed))
      let (mesh, objects) = (drawn.mesh(), drawn.objects())
      let text = mesh + objects
      try #require(!Fixture.changeSet(text).findings.hasErrors, "\(Fixture.changeSet(text).findings)")
      teams = []
      #expect(try !self.applied(text).hasErrors, "seed \(seed)")
      teams = drawn.teams()
      // The objects are new in half of the cases, and applied again in the others.
      let state = seed.isMultiple(of: 2) ? "" : objects
      ages = Dictionary(uniqueKeysWithValues: Fixture.changeSet(state).objects.map { ($0.key, 1 + drawn.random.below(4)) })
      let applied = try applied(text, over: state)
      let analyzed = try analyzed(text)
      // The mesh's defaults may also come after the routes.
      let inSteps = try self.applied(objects, over: state) + self.applied(mesh, over: objects)
      for rule in try missing(text).sorted() {
        let words = rule.filter { !$0.isNumber }.split(separator: " ")
        kinds.insert("\(words[0]) \(words[2])")
        for (command, findings) in [("apply", applied), ("analyze", analyzed), ("apply in two steps", inSteps)] {
          try #require(
            Self.places(findings).contains { $0.hasPrefix(rule) }, "seed \(seed): \(command) misses \(rule) in\n\(text)")
        }
      }
      func sentences(_ findings: [Finding]) -> Set<String> {
        Set(
          findings.filter { Self.codes.contains($0.code) && $0.path.name != "subset" }.map {
            "\($0.object) \($0.path) \($0.reason)"
          })
      }
      try #require(sentences(applied).symmetricDifference(sentences(analyzed)) == [], "seed \(seed):\n\(text)")
      // A team may not write all of these objects, but may have them from before it was a team.
      let ofOthers = applied.filter { finding in !teams.contains { finding.object.contains(" \($0)/") } }
      #expect(!ofOthers.hasErrors, "seed \(seed)")
      sound += Fixture.changeSet(text).objects.count { object in
        [.virtualService, .httpRoute].contains(object.key.kind)
          && !Self.places(applied).contains { $0.hasPrefix("\(object.key) ") }
      }
    }
    #expect(
      kinds == [
        "VirtualService spec.http[]", "VirtualService spec.tcp[]", "VirtualService spec.tls[]", "HTTPRoute spec.rules[]",
      ])
    // A finding for every route would pass the checks above.
    #expect(sound > 30)
  }

  private static func behindGateway(default exportTo: String) -> (mesh: String, objects: String) {
    let objects =
      DrawnRoutes.object(
        "ServiceEntry", "api", "back",
        "hosts: [api.example], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]")
      + DrawnRoutes.object(
        "Gateway", "door", "front",
        "selector: {istio: ingressgateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ['*']}]")
      + DrawnRoutes.object(
        "VirtualService", "site", "front",
        "hosts: ['*'], gateways: [door], http: [{route: [{destination: {host: api.example}}]}]")
    return (DrawnRoutes.mesh("defaultServiceExportTo: \(exportTo)"), objects)
  }

  @Test func `a host that the mesh's default hides from a gateway is reported in one sentence`() throws {
    let (mesh, objects) = Self.behindGateway(default: "['.']")
    #expect(try missing(mesh + objects) == ["VirtualService front/site spec.http[0]"])
    for findings in [
      try applied(mesh + objects), try applied(mesh, over: objects), try analyzed(mesh + objects),
    ] {
      #expect(
        findings.filter { $0.code == "IST0101" }.map(\.reason) == [
          "api.example is not exported to the namespace istio-system, where the gateway runs"
        ])
    }
  }

  @Test func `a host that the gateway sees is in order, although the route's namespace does not see it`() throws {
    let (mesh, objects) = Self.behindGateway(default: "['.', istio-system]")
    #expect(try missing(mesh + objects).isEmpty)
    #expect(try Self.places(applied(mesh + objects) + analyzed(mesh + objects)) == [])
  }

  @Test mutating func `the older of two ServiceEntries counts, although its name sorts later`() throws {
    let newer = DrawnRoutes.object(
      "ServiceEntry", "a-new", "back", "hosts: [api.example], ports: [{number: 81, name: http, protocol: HTTP}]")
    let routes = [80, 81].map {
      "{match: [{uri: {exact: /\($0)}}], route: [{destination: {host: api.example, port: {number: \($0)}}}]}"
    }
    let text =
      Self.behindGateway(default: "[]").objects + newer
      + DrawnRoutes.object(
        "VirtualService", "ports", "front", "hosts: [ports.example], gateways: [door], http: [\(routes[0]), \(routes[1])]")
    ages = [ObjectKey(kind: .serviceEntry, namespace: "back", name: "a-new"): 2]
    #expect(try missing(text) == ["VirtualService front/ports spec.http[1]"])
    for findings in [try applied(text, over: text), try analyzed(text)] {
      #expect(Self.places(findings) == ["VirtualService front/ports spec.http[1].route[0].destination.port"])
    }
  }

  private static func route(to host: String, port: Int) -> String {
    DrawnRoutes.object(
      "VirtualService", "site", "a",
      "hosts: [site.example], http: [{route: [{destination: {host: \(host), port: {number: \(port)}}}]}]")
  }

  private func deleted(_ gone: String, from state: String) throws -> [Finding] {
    var index = ConfigurationIndex(stored(state), domain: "cluster.local")
    return Plan(deleting: stored(gone).map(\.key), from: &index, settings: try settings()).findings
  }

  @Test func `a port that only some callers lack names them, and is news when all lack it`() throws {
    let entries = ["b": 81, "c": 80].sorted(by: <).map {
      DrawnRoutes.object(
        "ServiceEntry", "api", $0, "hosts: [api.example], ports: [{number: \($1), name: http, protocol: HTTP}]")
    }
    let text = entries.joined() + Self.route(to: "api.example", port: 81)
    #expect(try applied(text).map(\.hint).contains("callers in the namespace c use its definition in c; add the port there"))
    #expect(
      try Self.places(deleted(entries[0], from: text)) == ["VirtualService a/site spec.http[0].route[0].destination.port"])
  }

  @Test(arguments: ["web.c.svc.cluster.local", "Web.c.svc.cluster.local."])
  func `deleting the target of an alias warns of the routes to that alias`(name: String) throws {
    let target = DrawnRoutes.object("Service", "web", "c", "ports: [{port: 80}]")
    let alias = DrawnRoutes.object("Service", "alias", "a", "type: ExternalName, externalName: \(name)")
    let findings = try deleted(target, from: target + alias + Self.route(to: "alias", port: 80))
    #expect(findings.map(\.object) == ["VirtualService a/site"])
  }

  /// A route of which each part lies in a namespace of its own.
  private static let scattered =
    behindGateway(default: "[]").objects
    + DrawnRoutes.object("Service", "s", "target", "ports: [{port: 80, name: http}]")
    + DrawnRoutes.object(
      "Service", "alias", "a", "type: ExternalName, externalName: s.target.svc.cluster.local, ports: [{port: 80}]")
    + DrawnRoutes.object("VirtualService", "part", "parts", "http: [{route: [{destination: {host: api.example}}]}]")
    + DrawnRoutes.object(
      "VirtualService", "all", "routes",
      """
      hosts: [all.example], gateways: [front/door], http: [
        {match: [{uri: {prefix: /a}}], route: [{destination: {host: api.example}}]},
        {match: [{uri: {prefix: /b}}], route: [{destination: {host: run.b.svc.cluster.local}}]},
        {match: [{uri: {prefix: /c}}], route: [{destination: {host: alias.a.svc.cluster.local}}]},
        {delegate: {name: part, namespace: parts}}]
      """)

  @Test(arguments: ["back", "b", "target", "parts", "front", "routes", "istio-system"])
  func `selectors or labels that hide a part of a route are named as the cause`(namespace: String) throws {
    let mesh = DrawnRoutes.mesh(DrawnRoutes.selectors)
    let label = DrawnRoutes.hiding(namespace)
    let objects = Self.scattered
    #expect(try Self.places(applied(mesh + objects) + analyzed(mesh + objects)) == [])
    for findings in [
      try applied(mesh, over: objects + label), try applied(label, over: objects + mesh),
      try applied(objects, over: mesh + label), try analyzed(mesh + label + objects),
    ] {
      let finding = try #require(findings.first { $0.object == "VirtualService routes/all" })
      #expect(finding.reason.contains("namespace \(namespace)"))
      #expect(finding.hint == DiscoveredNamespaces.remedy)
    }
  }

  @Test func `deleting the Namespace whose label is selected warns of the routes into it`() throws {
    let others = "{key: kubernetes.io/metadata.name, operator: NotIn, values: [back]}"
    let mesh = DrawnRoutes.mesh("discoverySelectors: [{matchLabels: {hidden: 'yes'}}, {matchExpressions: [\(others)]}]")
    let state = stored(mesh + DrawnRoutes.hiding("back") + Self.behindGateway(default: "[]").objects)
    let plan = Plan(deleting: [ObjectKey(kind: .namespace, namespace: "", name: "back")], from: state, settings: try settings())
    #expect(plan.findings.map(\.reason) == ["api.example is in the namespace back, which discoverySelectors do not select"])
  }

  @Test func `a label is checked only against the routes that need its namespace`() throws {
    let state = stored(DrawnRoutes.mesh(DrawnRoutes.selectors) + Self.scattered)
    let plan = Plan(applying: Fixture.changeSet(DrawnRoutes.hiding("target")), to: state, settings: try settings())
    #expect(try BrokenReferences(plan.changes, before: ConfigurationIndex(state), settings()).routes.map(\.name) == ["all"])
  }

  @Test func `the hosts that selectors hide are listed with their namespaces`() throws {
    let text = DrawnRoutes.mesh(DrawnRoutes.selectors) + DrawnRoutes.hiding("b") + DrawnRoutes.hiding("back") + Self.scattered
    #expect(
      try DiscoveredNamespaces.hiddenHosts(of: stored(text), settings()) == [
        "api.example": "back", "run.b.svc.cluster.local": "b",
      ])
  }
}
