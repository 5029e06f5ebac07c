import HTTPCodec
import Networking
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// Ports opened with `run --forward`, called by programs that send everything to their `http_proxy`.
@Suite("Forwarded ports") struct ForwardedPortTests {
  @Test func `the address of a forwarded port is what stands behind it, also through the proxy`() async throws {
    let database = Origin.echo()
    let pages = Origin.text("inside")
    var mesh = TestMesh.database([TestMesh.endpoint(database.port)])
    let reviews = mesh.cluster("reviews", endpoints: [TestMesh.endpoint(pages.port, key: 2)])
    mesh.clusters?.append(reviews)
    mesh.routes = [TestMesh.route(TestMesh.forward((1, 1)))]
    let web = ProxyListener.Kind.forward(workload: "default/client@n1", host: "reviews", port: 80)
    let kinds = [TestMesh.client, TestMesh.forward, web]
    let state = ProxyState(snapshot: mesh.snapshot, listeners: kinds.map { ProxyListener($0, on: .ip(.loopback, port: 0)) })
    let runtime = try ProxyRuntime(workers: 1, serving: state, seed: 7)
    let published = await runtime.publish(state)
    let ports = kinds.map { published.address(of: $0)?.port ?? 0 }
    let answers = await blocking { () -> [String] in
      let page = TestClient(port: ports[0]).request(
        "GET http://127.0.0.1:\(ports[2])/ HTTP/1.1\r\nHost: 127.0.0.1:\(ports[2])\r\n\r\n")
      let wire = Wire.connect(port: ports[0])
      wire.send("CONNECT 127.0.0.1:\(ports[1]) HTTP/1.1\r\nHost: 127.0.0.1:\(ports[1])\r\n\r\nhello.")
      return [String(decoding: page?.body ?? [], as: UTF8.self), wire.receive(until: "hello.")]
    }
    #expect(answers == ["inside", "HTTP/1.1 200 Connection Established\r\n\r\nhello."])
    await runtime.stop()
  }
}
