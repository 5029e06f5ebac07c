import HTTPServer
import Networking
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

/// The admin server holds each client to the permission that a route declares.
@Suite struct AdminPermissionTests {
  @Test func `a client that may only read is refused every route that administers`() async throws {
    let cluster = try HostedCluster(nodes: 1)
    let node = try await cluster.start("n1")
    // Over TCP, since a Unix socket takes no client of its own process.
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let port = listener.address.port ?? 0
    let admin = AdminServer(node: node.services)
    let made = SmallHTTPServer(loop: node.loop, listener: listener, bodyBytesMax: 0) {
      await admin.answer($0, $1, permissions: [.read])
    }
    let server = LoopBound(made, on: node.loop)
    node.loop.post { try? server.value.start() }

    let refused = AdminHandler.all.filter { $0.permission == .administer }
    #expect(refused.count > 15)
    for handler in refused {
      let response = try? RawClient("127.0.0.1", port).request(handler.method, handler.path)
      #expect(response?.status == 403, "\(handler.method) \(handler.path)")
      #expect(response?.body.contains("needs the permission to administer") == true, "\(handler.method) \(handler.path)")
    }
    #expect((try? RawClient("127.0.0.1", port).request("GET", "/v1/members"))?.status == 200)

    node.loop.post { server.value.stop() }
    await cluster.stop()
  }

  @Test func `no route that changes something, or hands out a key, is open to readers`() {
    let readable = AdminHandler.all.filter { $0.permission == .read }
    #expect(
      readable.filter { $0.method != "GET" }.map(\.path).sorted() == ["/v1/dashboard", "/v1/explain", "/v1/policy/check"])
    #expect(Set(readable.map(\.path)).isDisjoint(with: ["/v1/backup", "/v1/workloads/credentials"]))
  }

  @Test func `every user of the host reaches four routes and no other`() {
    let open = AdminHandler.all.filter { $0.permission == .register }.map { "\($0.method) \($0.path)" }
    #expect(
      open.sorted() == [
        "GET /v1/process", "GET /v1/workloads/credentials", "POST /v1/workloads", "POST /v1/workloads/withdraw",
      ])
  }
}
