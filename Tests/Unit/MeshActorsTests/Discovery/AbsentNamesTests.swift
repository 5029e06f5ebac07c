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

  private static let lifetime = AbsentNames.lifetime

  @Test func `a name without workloads ends after its lifetime, and that of a ServiceEntry never`() throws {
    var names = AbsentNames()
    let snapshot = try Self.snapshot()
    #expect(names.expired(in: snapshot, at: 0).isEmpty)
    #expect(names.expired(in: snapshot, at: Self.lifetime - AbsentNames.sweepInterval).isEmpty)
    #expect(names.expired(in: snapshot, at: Self.lifetime) == [Self.host])
  }

  @Test func `a time counts although a restarted node reads it from the log only after its first round`() throws {
    var names = AbsentNames()
    let snapshot = try Self.snapshot()
    #expect(names.expired(in: snapshot, at: Self.lifetime).isEmpty)
    #expect(names.expired(in: snapshot, at: Self.lifetime + AbsentNames.sweepInterval, stored: [Self.host: 0]) == [Self.host])
  }

  /// The judge is a holder that never changes.
  @Test(arguments: 1...UInt64(20)) func `a name ends when it would have if the role had never moved`(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    let snapshots = [try Self.snapshot(), try Self.snapshot(workloads: [try Self.workload()])]
    var (steady, moving) = (AbsentNames(), AbsentNames())
    var stored: [String: Int64] = [:]
    var (now, isRunning, hasEnded) = (Int64(0), false, false)
    for _ in 0..<400 where !hasEnded {
      if random.below(isRunning ? 2 : 40) == 0 { isRunning.toggle() }
      for step in [0, 2 * AbsentNames.sweepInterval] {
        let expected = steady.expired(in: snapshots[isRunning ? 1 : 0], at: now + step)
        #expect(moving.expired(in: snapshots[isRunning ? 1 : 0], at: now + step, stored: stored) == expected)
        stored = moving.takeTimesToStore() ?? stored
        hasEnded = !expected.isEmpty
      }
      if random.below(3) == 0 { moving = AbsentNames() }
      now += 86_400
    }
    #expect(hasEnded)
  }

  @Test func `the record of a service's earlier ports goes as soon as they change`() throws {
    var names = AbsentNames()
    let before = try Self.snapshot(workloads: [try Self.workload(port: 1)])
    let record = try #require(before.names.portRecords[Self.host])
    #expect(names.expired(in: before, at: 0).isEmpty)
    let after = try Self.snapshot(addresses: [Self.host, record], workloads: [try Self.workload(port: 2)])
    #expect(names.expired(in: after, at: 1) == [record])
  }

  private static func workload(port: UInt16 = 80) throws -> WorkloadRecord {
    WorkloadRecord(
      node: try NodeName("n1"), name: "db", namespace: "default", service: "db", serviceAccount: "db", labels: [:],
      address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008,
      ports: [WorkloadRecord.Port(name: "", servicePort: port, port: port, protocol: .http)], locality: Locality(parsing: ""),
      health: .healthy, isGateway: false)
  }

  @Test func `the mark that the last release gave a gateway expires like any name`() throws {
    var names = AbsentNames()
    let mark = "_gateway.\(Self.host)"
    let snapshot = try Self.snapshot(addresses: [mark])
    #expect(names.expired(in: snapshot, at: 0).isEmpty && names.expired(in: snapshot, at: Self.lifetime) == [mark])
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
        names.expired(in: snapshot, teams: ["shop"], at: 0, stored: { [:] }, hasAddress: { _ in hasAddress })
      }
      #expect(found == [[], expected, expected, []])
    }
  }

  @Test func `the name of a deleted Service ends at once`() throws {
    var names = AbsentNames()
    let defined = try Self.snapshot("{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 1}]}}")
    #expect(names.expired(in: defined, at: 0).isEmpty)
    #expect(names.expired(in: try Self.snapshot(), at: 0) == [Self.host])
  }
}

extension AbsentNames {
  fileprivate mutating func expired(in snapshot: MeshSnapshot, at now: Int64, stored: [String: Int64] = [:]) -> [String] {
    expired(
      in: snapshot, teams: [], at: now, stored: { stored },
      hasAddress: { !$0.hasPrefix("_") || snapshot.names.unclaimed[$0] != nil })
  }
}
