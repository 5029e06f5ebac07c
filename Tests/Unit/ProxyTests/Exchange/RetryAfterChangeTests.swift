import HTTPCodec
import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// The endpoints change while a first attempt is under way.
@Suite struct RetryAfterChangeTests {
  @Test func `a retry goes to the endpoint of a service that was made anew`() async throws {
    let old = Origin { origin, wire in
      origin.record(Array(wire.receive(until: "\r\n\r\n").utf8))
      origin.awaitPermission()
      wire.send("HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")
      origin.permit()
    }
    let new = Origin.text("new")
    var mesh = TestMesh()
    mesh.connectionPool.connectTimeout = testTimeout
    mesh.retry = RetryPolicy(attempts: 1, conditions: .retriableStatusCodes, statusCodes: [503])
    mesh.endpoints = [TestMesh.endpoint(old.port)]
    let runtime = try ProxyRuntime(workers: 1, serving: mesh.state())
    let port = await runtime.publish(mesh.state()).address(of: TestMesh.client)?.port ?? 0
    let call = Task { await blocking { TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status } }
    try await eventually("the first attempt has arrived") { !old.requests.isEmpty }

    mesh.clusters = [mesh.cluster("other")]
    _ = await runtime.publish(mesh.state())
    mesh.clusters = [mesh.cluster(endpoints: [TestMesh.endpoint(new.port, key: 2)])]
    _ = await runtime.publish(mesh.state())
    old.permit()
    #expect(await call.value == 200)
    #expect(old.requests.count == 1 && new.requests.count == 1)
    await runtime.stop()
  }

  @Test func `the second attempt of a check goes to where the authorizer is now`() async throws {
    // It closes a connection that has served before, which permits another attempt.
    let old = Origin { origin, wire in
      _ = wire.receive(until: "\r\n\r\n")
      wire.send("HTTP/1.1 \(origin.connections == 1 ? 200 : 403) Checked\r\ncontent-length: 0\r\n\r\n")
      origin.record(Array(wire.receive(until: "\r\n\r\n").utf8))
      origin.awaitPermission()
      wire.closeNow()
    }
    let (new, application) = (Origin.text(""), Origin.text("here"))
    var authorizer = ExternalAuthorizer(service: AuthorizerTests.service, form: .http(ExternalAuthorizer.HTTPForm()))
    authorizer.timeout = testTimeout
    let access = AuthorizerTests.access([(nil, authorizer)])
    func state(_ authorizer: Origin) -> ProxyState {
      WaysInTests.node(application.port, .http, access: access, bystander: application.port, authorizer: authorizer.port)
    }
    let runtime = try ProxyRuntime(workers: 1, serving: state(old))
    let port = await runtime.publish(state(old)).address(of: TestMesh.client)?.port ?? 0
    let calls = Task {
      await blocking { (0..<2).map { _ in TestClient(port: port).request("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")?.status } }
    }
    try await eventually("the second check has arrived") { !old.requests.isEmpty }

    _ = await runtime.publish(state(new))
    old.permit()
    #expect(await calls.value == [200, 200])
    #expect(old.connections == 1 && !new.requests.isEmpty)
    await runtime.stop()
  }
}
