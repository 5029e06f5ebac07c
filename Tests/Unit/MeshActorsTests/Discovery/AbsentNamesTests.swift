import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

@Suite struct AbsentNamesTests {
  private static let host = "db.default.svc.cluster.local"

  private static func snapshot(_ objects: String = "", addresses: [String] = [host], workloads: [WorkloadRecord] = []) throws
    -> MeshSnapshot
  {
    var compiler = SnapshotCompiler(
      settings: MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "127.0.0.1",
        localLocality: Locality(parsing: "")))
    let decoded = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(objects.utf8))])
    compiler.replace(objects: decoded.objects.map { StoredObject($0, created: 1) })
    compiler.replace(workloads: workloads)
    for (index, host) in (addresses + ["pay.test"]).enumerated() { compiler.use(allocated: [host: "240.240.0.\(index + 1)"]) }
    return compiler.compile(revision: 1, registryVersion: 1).snapshot
  }

  @Test func `a name without workloads ends after its lifetime, and that of a ServiceEntry never`() throws {
    var names = AbsentNames()
    let snapshot = try Self.snapshot()
    #expect(names.expired(in: snapshot, at: .zero).isEmpty)
    #expect(names.expired(in: snapshot, at: .zero + (AbsentNames.lifetime - .seconds(1))).isEmpty)
    #expect(names.expired(in: snapshot, at: .zero + AbsentNames.lifetime) == [Self.host])
  }

  @Test func `the mark of a gateway stays while that runs or is remembered`() throws {
    var names = AbsentNames()
    let mark = MeshNames.gatewayMark + Self.host
    let own = GatewayDefinition(name: "db", namespace: "default", labels: [GatewayLabels.gatewayName: "a"])
    let gateway = WorkloadRecord(
      node: try NodeName("n1"), name: "db", namespace: "default", service: "db", serviceAccount: "db",
      labels: own.publishedLabels,
      address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008,
      ports: [WorkloadRecord.Port(name: "", servicePort: 80, port: 80, protocol: .http)], locality: Locality(parsing: ""),
      health: .healthy, isGateway: true)
    let later = Instant.zero + AbsentNames.lifetime
    let running = try Self.snapshot(addresses: [Self.host, mark], workloads: [gateway])
    #expect(names.expired(in: running, at: .zero).isEmpty && names.expired(in: running, at: later).isEmpty)
    #expect(names.expired(in: try Self.snapshot(addresses: [Self.host, mark]), at: later).isEmpty)
    #expect(names.expired(in: try Self.snapshot(addresses: [mark]), at: later) == [mark])
  }

  @Test func `a host that a team's ServiceEntry has left gives up its address, unless another has that host`() throws {
    func entry(in namespace: String) -> String {
      "{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: pay, namespace: \(namespace)}, "
        + "spec: {hosts: [pay.test], resolution: DNS, ports: [{name: http, number: 80, protocol: HTTP}]}}"
    }
    for (first, then, expected) in [("shop", "", ["pay.test"]), ("shop", entry(in: "bank"), []), ("bank", "", [])] {
      var names = AbsentNames()
      let (before, after) = (try Self.snapshot(entry(in: first)), try Self.snapshot(then))
      let found = [(before, true), (after, true), (after, true), (after, false)].map { snapshot, hasAddress in
        names.abandoned(in: snapshot, by: ["shop"]) { _ in hasAddress }
      }
      #expect(found == [[], expected, expected, []])
    }
  }

  @Test func `the name of a deleted Service ends at once`() throws {
    var names = AbsentNames()
    let defined = try Self.snapshot("{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 1}]}}")
    #expect(names.expired(in: defined, at: .zero).isEmpty)
    #expect(names.expired(in: try Self.snapshot(), at: .zero) == [Self.host])
  }
}
