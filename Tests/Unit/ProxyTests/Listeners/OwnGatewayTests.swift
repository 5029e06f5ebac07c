import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import Testing

/// A workload that calls its own mesh's gateway by address, as one that knows only the public name of a service does.
@Suite("Own gateway") struct OwnGatewayTests {
  @Test func `a gateway of the same node is called like any other server`() async throws {
    var mesh = TestMesh()
    var passthrough = mesh.cluster("PassthroughCluster", endpoints: [])
    passthrough.name = "PassthroughCluster"
    passthrough.discovery = .originalDestination
    mesh.clusters = [mesh.cluster(), passthrough]
    mesh.fallback = .passthrough(1)
    var edge = mesh
    edge.fallback = .notFound
    mesh.gateways = [GatewayListener(port: 8000, gateways: ["default/edge"], localWorkload: 0, table: edge.table(port: 8000))]
    let kinds = [TestMesh.client, .gateway(port: 8000)]
    let state = ProxyState(
      snapshot: mesh.snapshot, listeners: kinds.map { ProxyListener($0, on: .ip(.loopback, port: 0)) })
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    let published = await runtime.publish(state)
    let ports = try kinds.map { kind in try #require(published.listeners.first { $0.listener.kind == kind }?.address?.port) }
    let status = await blocking {
      TestClient(port: ports[0]).request("GET http://127.0.0.1:\(ports[1])/ HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status
    }
    await runtime.stop()
    // The request is for the address itself, which the gateway has no route for; unreachable would be 503.
    #expect(status == 404)
  }
}
