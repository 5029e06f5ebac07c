import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

@Suite struct EndpointWaitTests {
  @Test func `a request that waits uses the certificate that its workload gets meanwhile`() async throws {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let application = Origin.text("there")
    let server = MeshHopTests.server(application.port, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0

    var mesh = TestMesh()
    mesh.endpointWait = testTimeout
    mesh.connectionPool = ConnectionPoolPolicy(connectTimeout: testTimeout)
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let name = Endpoint.MeshRoute.serverName(port: application.port, workload: "reviews-v1", namespace: "default")
    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: meshPort, serverName: name, identity: TestMesh.identity("reviews"))
    mesh.endpoints = [TestMesh.endpoint(application.port, mesh: route, workload: 1)]
    var state = mesh.state()
    let near = try ProxyRuntime(workers: 1, serving: state)
    let port = await near.publish(state).address(of: TestMesh.client)?.port ?? 0
    let call = Task { await blocking { TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status } }
    try await eventually("the request has tried to connect") { await near.statistics().counters.upstreamConnects > 0 }

    state.identities = ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)])
    _ = await near.publish(state)
    #expect(await call.value == 200)
    await near.stop()
    await far.stop()
  }
}
