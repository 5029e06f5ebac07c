import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Namespaces that share a route table, against the same namespaces with a table each.
@Suite struct TableSharingTests {
  /// A rule for a host that nobody has changes no route, but gives its namespace a table of its own.
  private static let inertRules = DrawnObjects.namespaces.map {
    Fixture.object("DestinationRule", "inert", namespace: $0, spec: "host: nobody.invalid")
  }

  /// Objects that claim a name or an address of another namespace's service.
  private static let rivals = [
    entry("s0"), entry("s0.default"), entry("s0.default.svc"), entry("ghost.default.svc"), entry("s1.third.svc.cluster.local"),
    entry("a.example.com", addresses: "[240.240.0.1]"), entry("a.example.com", addresses: "[10.96.0.1]"),
    Fixture.object("Service", "written", spec: "clusterIP: 10.96.0.1\nports: [{name: http, port: 9080}]"),
    Fixture.object("Service", "written", namespace: "third", spec: "clusterIP: 10.96.0.1\nports: [{name: http, port: 9080}]"),
    Fixture.object("Service", "s0.default", namespace: "third", spec: "ports: [{name: http, port: 9080}]"),
    Fixture.object("Service", "my.alias", spec: "type: ExternalName\nexternalName: s1.third.svc.cluster.local"),
    Fixture.object(
      "VirtualService", "ghost", namespace: "other", spec: "hosts: [ghost.default.svc]\nhttp: [{redirect: {uri: /a}}]"),
    Fixture.object("VirtualService", "unknown", spec: "hosts: [ghost]\nhttp: [{redirect: {uri: /a}}]"),
  ]

  private static func entry(_ host: String, addresses: String = "[]") -> String {
    Fixture.object(
      "ServiceEntry", "rival", namespace: "elsewhere",
      spec: "hosts: [\(host)]\naddresses: \(addresses)\nresolution: DNS\nports: [{number: 9080, name: http, protocol: HTTP}]")
  }

  private func compile(_ texts: [String]) throws -> (snapshot: MeshSnapshot, findings: [Finding], shares: Bool) {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for (age, text) in texts.enumerated() {
      let changes = Fixture.changeSet(text)
      try #require(!changes.hasErrors, "\(changes.findings)")
      for object in changes.objects { compiler.put(StoredObject(object, created: UInt64(age))) }
    }
    for namespace in DrawnObjects.namespaces {
      for service in ["s0", "s1"] { compiler.put(try Fixture.workload(service, namespace: namespace)) }
    }
    compiler.use(allocated: ["s0.other.svc.cluster.local": "240.240.0.1", "stopped.third.svc.cluster.local": "240.240.0.2"])
    let (snapshot, findings) = compiler.compile(revision: 1, registryVersion: 1)
    return (snapshot, findings, compiler.routes.scopes.contains { $0.namespace == TableSharing.anyNamespace })
  }

  /// Returns whether some table was shared.
  @discardableResult private func compare(_ texts: [String]) throws -> Bool {
    let shared = try compile(texts)
    let apart = try compile(texts + Self.inertRules)
    try #require(!apart.shares)
    let (lines, wanted) = (Rendering(shared.snapshot).lines, Rendering(apart.snapshot).lines)
    let differing = lines.filter { !wanted.contains($0) } + ["but"] + wanted.filter { !lines.contains($0) }
    let areEqual = lines == wanted
    #expect(areEqual, "\(texts.joined())\n\(differing.joined(separator: "\n"))")
    #expect(Set(shared.findings) == Set(apart.findings))
    return shared.shares
  }

  @Test(arguments: sampled(1...UInt64(6))) func `a shared table decides as a table of its own does`(seed: UInt64) throws {
    var objects = DrawnObjects(random: SeededGenerator(seed: seed), usesGatewayAPI: true)
    var sharing = 0
    for _ in 0..<40 {
      let texts = (0..<2).map { _ in objects.service() } + (0...objects.random.below(3)).map { _ in objects.object() }
      if try compare(texts) { sharing += 1 }
    }
    #expect(sharing > 20, "tables were hardly shared")
  }

  @Test func `a namespace's own service wins a name or an address that another one claims`() throws {
    for (index, first) in Self.rivals.enumerated() {
      for second in Self.rivals[index...] { try compare([first, second]) }
    }
  }

  @Test(arguments: [("elsewhere", "s0.default.svc.cluster.local:9080"), ("default", "s0:9080")])
  func `a short name means what its own namespace defines`(entryNamespace: String, meant: String) throws {
    let snapshot = try compile([Self.entry("s0").replacing("elsewhere", with: entryNamespace)]).snapshot
    func virtualHost(_ name: String, from namespace: String) throws -> String? {
      let client = try #require(snapshot.localWorkloads.first { snapshot.workloads[$0.workload].namespace == namespace })
      let port = try #require(snapshot.outbound[client.outbound].portsOfClients.first { $0.port == 9080 })
      return port.exact[Array(name.utf8)].map { port.virtualHosts[$0].name }
    }
    #expect(try virtualHost("S0", from: "default") == meant)
    #expect(try virtualHost("s0", from: "third") == "s0.third.svc.cluster.local:9080")
    #expect(try virtualHost("s1", from: "other") == "s1.other.svc.cluster.local:9080")
    #expect(try virtualHost("s2", from: "other") == nil)
  }

  @Test func `a short name of several labels holds in its own namespace, and no stored form is a name`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let spec = "hosts: [k0.kafka.shop.svc.cluster.local]\nports: [{number: 80, name: http, protocol: HTTP}]\nresolution: DNS"
    for object in Fixture.stored(Fixture.object("ServiceEntry", "kafka", namespace: "shop", spec: spec)) {
      compiler.put(object)
    }
    for namespace in ["other", "shop"] { compiler.put(try Fixture.workload("cart", namespace: namespace)) }
    let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
    let tables = snapshot.localWorkloads.map { snapshot.outbound[$0.outbound] }
    #expect(tables.map { $0.routes("k0.kafka", 80).count } == [0, 1])
    #expect(tables.map { $0.routes("cart", 9080).count } == [1, 1])
    #expect(tables.map { $0.routes("cart/shop", 9080).count } == [0, 0])
  }

  @Test(arguments: [3, 60]) func `a first workload in one more namespace compiles only its own service`(namespaces: Int) throws
  {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for number in 0..<namespaces { compiler.put(try Fixture.workload("web", namespace: "team\(number)")) }
    _ = compiler.compile(revision: 1, registryVersion: 1)
    let workload = try Fixture.workload("web", namespace: "new")
    compiler.put(workload)
    _ = compiler.compile(revision: 1, registryVersion: 2)
    #expect(compiler.work.hostsVisited == 1)
    compiler.removeWorkload(workload.key)
    _ = compiler.compile(revision: 1, registryVersion: 3)
    #expect(compiler.work.hostsVisited == 0)
  }

  @Test func `a client with a table of its own leaves the other tables alone`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for number in 0..<10 {
      let rule = Fixture.object("DestinationRule", "web", namespace: "team\(number)", spec: "host: web")
      for object in Fixture.stored(rule) { compiler.put(object) }
      compiler.put(try Fixture.workload("web", node: number == 0 ? "n2" : "n1", namespace: "team\(number)"))
    }
    _ = compiler.compile(revision: 1, registryVersion: 1)
    compiler.put(try Fixture.workload(nil, namespace: "team0"))
    _ = compiler.compile(revision: 1, registryVersion: 2)
    #expect(compiler.work.hostsVisited == 10)
  }
}
