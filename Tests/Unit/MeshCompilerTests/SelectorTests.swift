import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Which workloads stand behind a Service that has the name they were registered under.
@Suite struct SelectorTests {
  /// Addresses of `Service api`, for workloads of `run --service api --version v1` and `v2`.
  private static func versions(_ selector: String, labels: [String: String] = [:]) throws -> [String] {
    let service = Fixture.object("Service", "api", spec: "\(selector)\nports: [{name: http, port: 80, targetPort: 9080}]")
    let workloads = try ["v1", "v2"].map { version in
      var workload = try Fixture.workload("api", version)
      workload.labels.merge(labels) { $1 }
      workload.address = version == "v1" ? "10.0.0.1" : "10.0.0.2"
      return workload
    }
    let snapshot = try Fixture.compile(service, workloads).snapshot
    let cluster = try #require(snapshot.cluster("outbound|80||api.default.svc.cluster.local"))
    return cluster.endpoints.compactMap { $0.workload.map { snapshot.workloads[$0].version } }.sorted()
  }

  @Test(arguments: [
    ("selector: {app: api, version: v2}", ["v2"]), ("selector: {version: v2}", ["v2"]), ("selector: {app: api}", ["v1", "v2"]),
    // The name of the service and its version, under the names that Kubernetes recommends.
    ("selector: {app.kubernetes.io/name: api, app.kubernetes.io/instance: shop}", ["v1", "v2"]),
    ("selector: {app.kubernetes.io/name: api, app.kubernetes.io/version: v1}", ["v1"]), ("selector: {run: api}", ["v1", "v2"]),
    // Nobody is meant.
    ("selector: {app: other}", []), ("selector: {app: api, track: canary}", []),
    // Without a selector the name decides.
    ("selector: {}", ["v1", "v2"]), ("", ["v1", "v2"]),
  ])
  func `the selector decides, and without one the name`(selector: String, versions: [String]) throws {
    #expect(try Self.versions(selector) == versions)
  }

  @Test func `a workload that changes its labels changes sides`() throws {
    let service = Fixture.object(
      "Service", "api", spec: "selector: {app: api, color: green}\nports: [{name: http, port: 80, targetPort: 9080}]")
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for object in Fixture.stored(service) { compiler.put(object) }
    var workload = try Fixture.workload("api")
    for (color, count) in [("blue", 0), ("green", 1), ("blue", 0)] {
      workload.labels["color"] = color
      compiler.put(workload)
      let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
      #expect(snapshot.cluster("outbound|80||api.default.svc.cluster.local")?.endpoints.count == count, "\(color)")
    }
  }
}
