import Testing

@testable import MeshCompiler
@testable import SnapshotModel

/// Containers that listen although their engine does not call them healthy.
@Suite struct LastResortTests {
  private func healthy(beside other: EndpointHealth, _ text: String = "") throws -> [String] {
    var replicas = [try Fixture.workload("db", "v1"), try Fixture.workload("db", "v2")]
    replicas[0].health = .unhealthy
    replicas[0].labels[ContainerLabels.lastResort] = "true"
    replicas[1].health = other
    let snapshot = try Fixture.compile(text, replicas).snapshot
    let endpoints = try #require(snapshot.cluster("outbound|9080||db.default.svc.cluster.local")).endpoints
    return endpoints.filter { $0.health == .healthy }.compactMap(\.workload).map { snapshot.workloads[$0].name }
  }

  @Test func `the engine's health chooses among replicas, and does not close the only one that listens`() throws {
    #expect(try healthy(beside: .healthy) == ["db-v2"])
    #expect(try healthy(beside: .unhealthy) == ["db-v1"])
  }

  @Test func `a Service that waits for an endpoint waits for a healthy one`() throws {
    let service = """
      {apiVersion: v1, kind: Service, metadata: {name: db, annotations: {mesh-node.io/wait-for-endpoint: 30s}},
       spec: {selector: {app: db}, ports: [{port: 9080}]}}
      """
    #expect(try healthy(beside: .unhealthy, service) == [])
  }
}
