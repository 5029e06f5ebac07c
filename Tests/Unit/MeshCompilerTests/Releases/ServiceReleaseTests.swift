import MeshCompiler
import MeshObjects
import SnapshotModel
import Testing

@Suite struct ServiceReleaseTests {
  private let key = ObjectKey(kind: .service, namespace: "default", name: "web")
  private let split = ReleaseSplit(weight: 10, canaryName: "v2", slowAfter: nil, counts: ReleaseCounts())

  private func compiler() throws -> SnapshotCompiler {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    let subsets = "[{name: all, labels: {app: web}}, {name: new, labels: {version: v2}}]"
    compiler.replace(
      objects: Fixture.stored(
        """
        {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {version: v2}, ports: [{name: http, port: 80}]}}
        ---
        {apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web}, spec: {host: web, subsets: \(subsets)}}
        """))
    compiler.replace(workloads: try ["v1", "v2", "v3"].map { try Fixture.workload("web", $0) })
    return compiler
  }

  /// By subset; the canary's endpoints have a star.
  private func versions(_ compiler: inout SnapshotCompiler) -> [String: String] {
    let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
    var found: [String: String] = [:]
    for cluster in snapshot.clusters where cluster.host.hasPrefix("web.") {
      let names = cluster.endpoints.map { snapshot.workloads[$0.workload ?? 0].version + ($0.side == .canary ? "*" : "") }
      found[cluster.subset ?? ""] = names.sorted().joined(separator: " ")
      #expect((cluster.release != nil) == cluster.endpoints.contains { $0.side != nil })
    }
    return found
  }

  @Test func `the record decides instead of the selector, and subsets are not split`() throws {
    var compiler = try compiler()
    compiler.use(releases: [key: ServiceRelease(primary: ["version": "v1"], candidate: [:])])
    #expect(versions(&compiler) == ["": "v1", "all": "v1", "new": ""])
    compiler.use(releases: [key: ServiceRelease(primary: ["version": "v1"], candidate: ["version": "v2"], split: split)])
    #expect(versions(&compiler) == ["": "v1 v2*", "all": "v1", "new": "v2"])
    compiler.removeWorkload(try Fixture.workload("web", "v2").key)
    #expect(versions(&compiler)[""] == "v1")
    compiler.put(try Fixture.workload("web", "v2"))
    #expect(versions(&compiler)[""] == "v1 v2*")
    compiler.use(releases: [:])
    #expect(versions(&compiler)[""] == "v2")
  }

  @Test func `a candidate that was taken back stays out of a wider primary`() throws {
    var compiler = try compiler()
    compiler.use(releases: [key: ServiceRelease(primary: ["app": "web"], candidate: ["app": "web", "version": "v2"])])
    #expect(versions(&compiler)[""] == "v1 v3")
  }
}
