import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Which services have a workload in common, and whose policies its node knows.
@Suite struct WorkloadFrontsTests {
  private static func service(_ name: String, _ selector: String, port: String = "{name: http, port: 80, targetPort: 9080}")
    -> String
  {
    Fixture.object("Service", name, spec: "selector: \(selector)\nports: [\(port)]")
  }

  private static func entry(_ behind: String, name: String = "b", namespace: String = "default") -> String {
    Fixture.object(
      "ServiceEntry", name, namespace: namespace,
      spec: "hosts: [\(name).example]\nlocation: MESH_INTERNAL\nports: [{number: 9080, name: http, protocol: HTTP}]\n\(behind)")
  }

  private static func machine(_ name: String = "vm", at address: String = "10.0.0.1", port: Int = 9080) -> String {
    Fixture.object(
      "WorkloadEntry", name, spec: "address: \(address)\nserviceAccount: a\nlabels: {kind: vm}\nports: {http: \(port)}")
  }

  private static let byName = "resolution: DNS\nendpoints: [{address: a.default.svc.cluster.local, ports: {http: 80}}]"

  private static func workload(node: String = "n1", tier: String = "back") throws -> WorkloadRecord {
    try Fixture.workload("a", node: node, labels: ["app": "a", "tier": tier])
  }

  private func names(_ indices: some Sequence<Int>, _ snapshot: MeshSnapshot) -> [String] {
    indices.map { String(snapshot.services[$0].host.prefix { $0 != "." }) }.sorted()
  }

  private static let secondServices: [String] = [
    service("b", "{tier: back}"), entry("resolution: STATIC\nworkloadSelector: {labels: {tier: back}}"),
    service("b", "{kind: vm}") + machine(), entry("resolution: STATIC\nworkloadSelector: {labels: {kind: vm}}") + machine(),
    entry("resolution: STATIC\nendpoints: [{address: 10.0.0.1, serviceAccount: a}]"), entry(byName),
  ]

  @Test(arguments: secondServices) func `the sender and the receiver know a second service, however it leads there`(
    text: String
  )
    throws
  {
    try #require(!Fixture.changeSet(text).hasErrors)
    let all = Self.service("a", "{app: a}") + Self.service("other", "{app: other}") + text
    let sender = try Fixture.compile(all, [try Self.workload(node: "n2")]).snapshot
    #expect(names(sender.sharing, sender) == ["a", "b"])
    let receiver = try Fixture.compile(all, [try Self.workload()]).snapshot
    #expect(names(receiver.localWorkloads[0].sharedPorts[9080] ?? [], receiver) == ["a", "b"])
  }

  @Test func `a service that a registration implies is one of them`() throws {
    let workload = try Fixture.workload("a", labels: ["tier": "back"])
    let snapshot = try Fixture.compile(Self.service("b", "{tier: back}"), [workload]).snapshot
    #expect(names(snapshot.sharing, snapshot) == ["a", "b"])
  }

  @Test func `services that lead elsewhere are not named`() throws {
    let text =
      Self.service("a", "{app: a}") + Self.service("v2", "{app: a, version: v2}") + Self.service("b", "{kind: vm}")
      + Self.machine(port: 9081) + Self.entry(Self.byName, name: "foreign", namespace: "other")
    let snapshot = try Fixture.compile(text, [try Self.workload()]).snapshot
    #expect(snapshot.sharing.isEmpty && snapshot.localWorkloads[0].sharedPorts.isEmpty)
  }

  @Test func `a port that takes datagrams knows all its services`() throws {
    let port = "{name: http, port: 53, targetPort: 9080, protocol: UDP}"
    let text =
      Self.service("a", "{app: a}", port: port) + Self.service("b", "{tier: back}", port: port)
      + Self.service("c", "{kind: vm}", port: port) + Self.machine()
    let snapshot = try Fixture.compile(text, [try Self.workload()]).snapshot
    #expect(names(snapshot.sharing, snapshot) == ["a", "b", "c"])
    #expect(names(snapshot.localWorkloads[0].udpServices[9080] ?? [], snapshot) == ["a", "b", "c"])
  }

  @Test func `the candidate of a release counts while there is one`() throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for object in Fixture.stored(Self.service("b", "{app: b}")) { compiler.put(object) }
    compiler.put(try Self.workload(node: "n2"))
    for (candidate, expected) in [([:], []), (["tier": "back"], ["a", "b"]), ([:], [])] as [([String: String], [String])] {
      let key = ObjectKey(kind: .service, namespace: "default", name: "b")
      compiler.use(releases: [key: ServiceRelease(primary: ["app": "b"], candidate: candidate)])
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      #expect(names(snapshot.sharing, snapshot) == expected)
    }
  }

  @Test(arguments: sampled(1...UInt64(4))) func `changes one by one give what a full compilation gives`(seed: UInt64) throws {
    let texts: [String] =
      Self.secondServices + [
        Self.service("a", "{app: a}"), Self.service("a", "{kind: vm}"), Self.service("c", "{tier: front}"),
        Self.service("a", "{app: a}", port: "{name: http, port: 81}"), Self.machine(at: "10.0.0.2"), Self.machine(port: 9081),
      ]
    let drawn = texts.flatMap(Fixture.stored)
    var random = SeededGenerator(seed: seed)
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    var (objects, workloads): ([ObjectKey: StoredObject], [String: WorkloadRecord]) = ([:], [:])
    var seen: Set<[String]> = []
    for step in 1...UInt64(150) {
      let removes = random.below(3) == 0
      if random.below(3) == 0 {
        let workload = try Self.workload(node: "n\(random.below(2) + 1)", tier: random.below(2) == 0 ? "back" : "front")
        workloads[workload.key] = removes ? nil : workload
        if removes { compiler.removeWorkload(workload.key) } else { compiler.put(workload) }
      } else {
        let object = StoredObject(drawn[Int(random.below(UInt64(drawn.count)))].object, created: step)
        objects[object.key] = removes ? nil : object
        if removes { compiler.remove(object.key) } else { compiler.put(object) }
      }
      let snapshot = compiler.compile(revision: step, registryVersion: 1).snapshot
      let full = MeshSnapshot.compile(
        revision: step, registryVersion: 1, objects: Array(objects.values), workloads: Array(workloads.values),
        settings: try Fixture.settings()
      ).snapshot
      try #require(names(snapshot.sharing, snapshot) == names(full.sharing, full), "step \(step)")
      seen.insert(names(full.sharing, full))
    }
    #expect(seen.count > 2)
  }

  @Test(arguments: [5, 200]) func `a change looks at the workloads that it concerns`(size: Int) throws {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    func visited(after text: String = "") -> Int {
      let before = compiler.fronts.visited
      for object in Fixture.stored(text) { compiler.put(object) }
      _ = compiler.compile(revision: 1, registryVersion: 1)
      return compiler.fronts.visited - before
    }
    for number in 0..<size { compiler.put(try Fixture.workload("s\(number)", node: "n2")) }
    #expect(visited() == 0)
    var workload = try Self.workload(node: "n2")
    compiler.put(workload)
    #expect(visited() == 1)
    #expect(visited(after: Self.service("b", "{tier: back}")) == 1)
    workload.health = .leaving
    compiler.put(workload)
    #expect(visited() == 0)
    #expect(visited(after: Fixture.object("WorkloadEntry", "w", spec: "address: 10.9.9.9\nlabels: {tier: back}")) == 0)
  }
}
