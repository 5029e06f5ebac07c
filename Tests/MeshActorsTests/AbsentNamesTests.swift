import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Testing

@testable import MeshActors

@Suite struct AbsentNamesTests {
  private static let host = "db.default.svc.cluster.local"

  private static func snapshot(_ objects: String = "") throws -> MeshSnapshot {
    var compiler = SnapshotCompiler(
      settings: MeshSettings(
        cluster: "test", trustDomain: "cluster.local", localNode: try NodeName("n1"), localAddress: "127.0.0.1",
        localLocality: Locality(parsing: "")))
    let decoded = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(objects.utf8))])
    compiler.replace(objects: decoded.objects.map { StoredObject($0, created: 1) })
    compiler.use(allocated: [host: "240.240.0.1", "pay.test": "240.240.0.2"])
    return compiler.compile(revision: 1, registryVersion: 1).snapshot
  }

  @Test func `a name without workloads ends after its lifetime, and that of a ServiceEntry never`() throws {
    var names = AbsentNames()
    let snapshot = try Self.snapshot()
    #expect(names.expired(in: snapshot, at: .zero).isEmpty)
    #expect(names.expired(in: snapshot, at: .zero + (AbsentNames.lifetime - .seconds(1))).isEmpty)
    #expect(names.expired(in: snapshot, at: .zero + AbsentNames.lifetime) == [Self.host])
  }

  @Test func `the name of a deleted Service ends at once`() throws {
    var names = AbsentNames()
    let defined = try Self.snapshot("{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 1}]}}")
    #expect(names.expired(in: defined, at: .zero).isEmpty)
    #expect(names.expired(in: try Self.snapshot(), at: .zero) == [Self.host])
  }
}
