import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Objects of one change are of one age. Which of them counts must not depend on the order in which a node came to know them, nor
/// on how it keeps them.
@Suite struct OrderTests {
  @Test(arguments: sampled(1...UInt64(24))) func `objects of one age come to the same in any order`(seed: UInt64) throws {
    let settings = try Fixture.settings()
    var objects = DrawnObjects(random: SeededGenerator(seed: seed))
    var text = ""
    for _ in 0..<50 { text += objects.object() }
    for _ in 0..<12 { text += Self.kubernetes(&objects) }
    var latest: [ObjectKey: StoredObject] = [:]
    // Each by itself: drawn names meet.
    for document in text.split(separator: "---\n") {
      for object in Fixture.changeSet(String(document)).objects {
        latest[object.key] = StoredObject(object, created: 1 + objects.random.below(2))
      }
    }
    var workloads = [
      try Fixture.workload("s0"), try Fixture.workload("s0", "v2", namespace: "other"),
      try Fixture.workload(nil, "gw", labels: ["istio": "ingressgateway"], isGateway: true),
    ]
    for _ in 0..<6 { workloads.append(try objects.workload()) }
    workloads = Dictionary(workloads.map { ($0.key, $0) }) { first, _ in first }.values.sorted { $0.key < $1.key }

    let sorted = latest.values.sorted { $0.key < $1.key }
    let expected = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: sorted, workloads: workloads, settings: settings)
    let wanted = Rendering(expected.snapshot).lines
    for round in 0..<4 {
      var compiler = SnapshotCompiler(settings: settings)
      for workload in Self.shuffled(workloads, &objects.random) { compiler.put(workload) }
      let shuffled = Self.shuffled(sorted, &objects.random)
      if round % 2 == 0 {
        compiler.replace(objects: shuffled)
      } else {
        for object in shuffled {
          compiler.put(object)
          if objects.random.below(8) == 0 { _ = compiler.compile(revision: 1, registryVersion: 1) }
        }
      }
      let (snapshot, findings) = compiler.compile(revision: 1, registryVersion: 1)
      let lines = Rendering(snapshot).lines
      if lines != wanted || findings != expected.findings {
        let differences = zip(lines, wanted).filter { $0 != $1 }.prefix(4).map { "\($0)\nbut\n\($1)" }
        let other = zip(findings, expected.findings).first { $0 != $1 }.map { "\($0)\nbut\n\($1)" }
        Issue.record("seed \(seed), round \(round): \(differences.joined(separator: "\n")) \(other ?? "")")
        return
      }
    }
  }

  private static func shuffled<Item>(_ items: [Item], _ random: inout SeededGenerator) -> [Item] {
    var result = items
    for index in result.indices.reversed() { result.swapAt(index, Int(random.below(UInt64(index + 1)))) }
    return result
  }

  /// Gateways and routes of the Gateway API whose names, ports and hosts meet.
  private static func kubernetes(_ objects: inout DrawnObjects) -> String {
    let namespace = objects.one(of: DrawnObjects.namespaces)
    let head = "apiVersion: gateway.networking.k8s.io/v1\n"
    if objects.random.below(3) == 0 {
      return head + """
        kind: Gateway
        metadata: {name: k\(objects.random.below(2)), namespace: \(namespace)}
        spec:
          gatewayClassName: istio
          listeners: [{name: web, port: \(8090 + objects.random.below(2)), protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
        ---

        """
    }
    let parent = objects.one(of: [
      "{name: k\(objects.random.below(2)), namespace: \(objects.one(of: DrawnObjects.namespaces))}",
      "{group: '', kind: Service, name: s\(objects.random.below(3))}",
    ])
    return head + """
      kind: HTTPRoute
      metadata: {name: h\(objects.random.below(5)), namespace: \(namespace)}
      spec:
        parentRefs: [\(parent)]
        rules: [{matches: [{path: {type: PathPrefix, value: /p}}], backendRefs: [{name: s\(objects.random.below(4)), port: 80}]}]
      ---

      """
  }

  @Test func `of two workloads at one address the same is called, whoever came first`() throws {
    let entry = Fixture.object(
      "ServiceEntry", "e",
      spec: "hosts: [api.partner.test]\nresolution: STATIC\nports: [{number: 9080, name: http, protocol: HTTP}]\n"
        + "endpoints: [{address: 10.0.0.1, labels: {security.istio.io/tlsMode: istio}}]")
    let workloads = [try Fixture.workload("a", node: "n2"), try Fixture.workload("b", node: "n3")]
    for order in [workloads, workloads.reversed()] {
      var compiler = SnapshotCompiler(settings: try Fixture.settings())
      for object in Fixture.stored(entry) { compiler.put(object) }
      compiler.put(try Fixture.workload("client"))
      for workload in order { compiler.put(workload) }
      let cluster = compiler.compile(revision: 1, registryVersion: 1).snapshot.cluster("outbound|9080||api.partner.test")
      #expect(cluster?.endpoints.map { $0.mesh?.serverName } == ["9080.a-v1.default.workload.mesh"])
    }
  }

  // MARK: Several ServiceEntries of one host

  private static func entry(
    _ name: String, _ address: String, port: Int = 9001, called: String = "http", also: String = ""
  ) -> String {
    Fixture.object(
      "ServiceEntry", name,
      spec: "hosts: [api.partner.test]\nresolution: STATIC\nports: [{number: \(port), name: \(called), protocol: HTTP}]\n"
        + "endpoints: [{address: \(address)}]\n\(also)")
  }

  /// Endpoints of each port of the host, and what has no effect.
  private static func compiled(_ text: String) throws -> (ports: [String: [String]], findings: [Finding]) {
    let objects = Fixture.changeSet(text).objects.map { StoredObject($0, created: 1) }
    let (snapshot, findings) = MeshSnapshot.compile(
      revision: 1, registryVersion: 1, objects: objects, workloads: [try Fixture.workload("client")],
      settings: try Fixture.settings())
    var ports: [String: [String]] = [:]
    for cluster in snapshot.clusters where cluster.host == "api.partner.test" {
      ports["\(cluster.port)"] = cluster.endpoints.map { "\($0.address):\($0.port)" }.sorted()
    }
    return (ports, findings)
  }

  @Test func `ports of several ServiceEntries of one host are joined`() throws {
    let (ports, findings) = try Self.compiled(
      Self.entry("partner-http", "127.0.0.50") + Self.entry("partner-admin", "127.0.0.50", port: 9002, called: "http-admin"))
    #expect(ports == ["9001": ["127.0.0.50:9001"], "9002": ["127.0.0.50:9002"]])
    #expect(findings.isEmpty)
  }

  @Test func `endpoints of several ServiceEntries for one port are joined, each once`() throws {
    let texts = [
      Self.entry("old-site", "127.0.0.51"), Self.entry("new-site", "127.0.0.52"), Self.entry("again", "127.0.0.52"),
    ]
    for text in [texts.joined(), texts.reversed().joined()] {
      let (ports, findings) = try Self.compiled(text)
      #expect(ports == ["9001": ["127.0.0.51:9001", "127.0.0.52:9001"]])
      #expect(findings.isEmpty)
    }
  }

  @Test func `a ServiceEntry that cannot be joined is left out and said, whichever comes first`() throws {
    let quiet = Self.entry("b", "127.0.0.52", port: 9002, also: "exportTo: ['.']")
    for text in [Self.entry("a", "127.0.0.51") + quiet, quiet + Self.entry("a", "127.0.0.51")] {
      let (ports, findings) = try Self.compiled(text)
      #expect(ports == ["9001": ["127.0.0.51:9001"]])
      #expect(findings.map(\.object) == ["ServiceEntry default/b"])
      #expect(findings.first?.reason.contains("ServiceEntry default/a defines it") == true)
    }
  }

  @Test func `a ServiceEntry that comes or goes changes the endpoints of the others' host`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.put(try Fixture.workload("client"))
    let stored = Fixture.stored(Self.entry("a", "127.0.0.51") + Self.entry("b", "127.0.0.52"))
    func addresses() -> [String] {
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      return snapshot.cluster("outbound|9001||api.partner.test")?.endpoints.map(\.address).sorted() ?? []
    }
    compiler.put(stored[0])
    #expect(addresses() == ["127.0.0.51"])
    compiler.put(stored[1])
    #expect(addresses() == ["127.0.0.51", "127.0.0.52"])
    compiler.remove(stored[0].key)
    #expect(addresses() == ["127.0.0.52"])
  }
}
