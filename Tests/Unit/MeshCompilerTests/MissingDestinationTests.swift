import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Every destination that the compiler finds missing has a finding at `apply` and in `analyze`.
@Suite struct MissingDestinationTests {
  private static let codes = ["IST0101", "IST0112"]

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

  private static func settings() throws -> ReferenceRules.Settings {
    var settings = ReferenceRules.Settings(registeredHosts: ["run.b.svc.cluster.local"])
    settings.registeredPorts = ["run.b.svc.cluster.local": [80]]
    let all = try workloads()
    settings.gateways = all.filter(\.isGateway).map { .init(namespace: $0.namespace, labels: $0.labels) }
    settings.workloads = Set(all.filter { !$0.isGateway }.map { .init(namespace: $0.namespace, labels: $0.labels) })
    return settings
  }

  private static func applied(_ text: String, over state: String = "") throws -> [Finding] {
    Plan(applying: Fixture.changeSet(text), to: stored(state), settings: try settings()).findings
  }

  private static func analyzed(_ text: String) throws -> [Finding] {
    var input = AnalysisInput()
    input.guardFacts = LiveGuardFacts(try settings(), [])
    input.add(ConfigSource(name: "", bytes: Array(DrawnRoutes.object("Service", "run", "b", "ports: [{port: 80}]").utf8)))
    input.add(ConfigSource(name: "test.yaml", bytes: Array(text.utf8)))
    return Analyzer.all.filter { $0.scope == .configuration }.flatMap { $0.findings(in: input) }
  }

  /// All of one age, as one `apply` stores them.
  private static func stored(_ text: String) -> [StoredObject] {
    Fixture.changeSet(text).objects.map { StoredObject($0, created: 1) }
  }

  /// The rules with a destination, mirror or delegate that leads nowhere, as `Kind namespace/name spec.list[index]`.
  private static func missing(_ text: String) throws -> Set<String> {
    let (snapshot, findings) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: stored(text), workloads: try workloads(), settings: try Fixture.settings())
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

  @Test func `what the compiler finds missing has a finding, in the same words from both commands`() throws {
    var kinds: Set<String> = []
    var sound = 0
    for seed in 0..<60 as Range<UInt64> {
      var drawn = DrawnRoutes(random: SeededGenerator(seed: seed))
      let (mesh, objects) = (drawn.mesh(), drawn.objects())
      let text = mesh + objects
      try #require(!Fixture.changeSet(text).findings.hasErrors, "\(Fixture.changeSet(text).findings)")
      let (applied, analyzed) = (try Self.applied(text), try Self.analyzed(text))
      // The mesh's defaults may also come after the routes.
      let inSteps = try Self.applied(objects) + Self.applied(mesh, over: objects)
      for rule in try Self.missing(text).sorted() {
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
      #expect(!applied.hasErrors)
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
    #expect(try Self.missing(mesh + objects) == ["VirtualService front/site spec.http[0]"])
    for findings in [
      try Self.applied(mesh + objects), try Self.applied(mesh, over: objects), try Self.analyzed(mesh + objects),
    ] {
      #expect(
        findings.filter { $0.code == "IST0101" }.map(\.reason) == [
          "api.example is not exported to the namespace istio-system, where the gateway runs"
        ])
    }
  }

  @Test func `a host that the gateway sees is in order, although the route's namespace does not see it`() throws {
    let (mesh, objects) = Self.behindGateway(default: "['.', istio-system]")
    #expect(try Self.missing(mesh + objects).isEmpty)
    #expect(try Self.places(Self.applied(mesh + objects) + Self.analyzed(mesh + objects)) == [])
  }
}
