import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// Several Services in front of one application.
@Suite("Shared services") struct SharedServiceTests {
  @Test func `a request counts under the service that was called, also where one application stands behind several`()
    async throws
  {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let origin = Origin.text("inside")
    var served = TestMesh()
    served.otherServices = ["reviews-canary"]
    served.workloads = [
      TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"), TestMesh.facts("client", "default", "client"),
    ]
    served.locals = [
      LocalWorkload(
        workload: 0, identity: TestMesh.identity("reviews"), address: "127.0.0.1",
        ports: [WorkloadRecord.Port(name: "http", servicePort: 80, port: origin.port, protocol: .http)], services: [0],
        outbound: 0, outboundPort: nil, isGateway: false, health: .healthy)
    ]
    served.locals?[0].sharedPorts[origin.port] = [0, 1]
    let server = ProxyState(
      snapshot: served.snapshot, listeners: [ProxyListener(.meshInbound, on: .ip(.loopback, port: 0))],
      identities: ProxyIdentities(["default/reviews-v1@n2": try authority.identity("reviews", bundle: bundle)]))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0
    let hop = Endpoint.MeshRoute(
      address: "127.0.0.1", port: meshPort, serverName: "\(origin.port).reviews-v1.default.workload.mesh",
      identity: TestMesh.identity("reviews"))
    var mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port, mesh: hop, workload: 1)])
    mesh.otherServices = served.otherServices
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    var canary = mesh.cluster("reviews-canary")
    canary.service = 1
    mesh.clusters = [mesh.cluster(), canary]
    // One host for both, as behind a gateway: only the route tells them apart.
    mesh.routes = [
      TestMesh.route(TestMesh.forward((1, 1)), matches: [RouteMatch(path: .prefix(Array("/canary".utf8)))]), TestMesh.route(),
    ]
    let client = ProxyState(
      snapshot: mesh.snapshot, listeners: [ProxyListener(TestMesh.client, on: .ip(.loopback, port: 0))],
      identities: ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)]))
    let near = try ProxyRuntime(workers: 1, serving: client)
    let port = await near.publish(client).address(of: TestMesh.client)?.port ?? 0
    let statuses = await blocking {
      let client = TestClient(port: port)
      return ["/", "/canary", "/canary"].map { client.request("GET \($0) HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status }
    }
    #expect(statuses == [200, 200, 200])
    #expect(origin.requests.allSatisfy { !$0.contains("x-mesh-") })
    for statistics in [await near.statistics(), await far.statistics()] {
      let family = try #require(statistics.metrics.first { $0.name == "istio_requests_total" })
      let at = try #require(family.labelNames.firstIndex(of: "destination_service_name"))
      let counts = family.series.map { series in
        if case .number(let count) = series.value { "\(series.labelValues[at]) \(Int(count))" } else { "" }
      }
      #expect(counts.sorted() == ["reviews 1", "reviews-canary 2"])
    }
    await near.stop()
    await far.stop()
  }
}
