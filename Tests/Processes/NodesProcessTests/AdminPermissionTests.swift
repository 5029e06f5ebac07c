import FeatureSupport
import HTTPServer
import Networking
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes
@testable import SiteControl

/// The admin server holds each client to the permission that a route declares.
@Suite struct AdminPermissionTests {
  private static let routes = described(AdminHandler.all) + described(SitesFeature.routes)

  private static func described<Node>(_ handlers: [AdminHandler<Node>]) -> [(
    method: String, path: String, permission: AdminPermission
  )] {
    handlers.map { ($0.method, $0.path, $0.permission) }
  }

  /// Gives `body` the port at which a node answers a client with these permissions.
  private func withServer(granting permissions: Set<AdminPermission>, _ body: (UInt16) -> Void) async throws {
    let cluster = try HostedCluster(nodes: 1)
    let node = try await cluster.start("n1")
    // Over TCP, since a Unix socket takes no client of its own process.
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let port = listener.address.port ?? 0
    let admin = node.adminServer
    let made = SmallHTTPServer(loop: node.loop, listener: listener, bodyBytesMax: 0) {
      await admin.answer($0, $1, permissions: permissions)
    }
    let server = LoopBound(made, on: node.loop)
    node.loop.post { try? server.value.start() }
    #expect(admin.handlers.map(\.path) == Self.routes.map(\.path), "these tests see all routes")
    body(port)
    node.loop.post { server.value.stop() }
    await cluster.stop()
  }

  @Test func `a client that may only read is refused every route that administers`() async throws {
    try await withServer(granting: [.read]) { port in
      let refused = Self.routes.filter { $0.permission == .administer }
      #expect(refused.count > 15)
      for handler in refused {
        let response = try? RawClient("127.0.0.1", port).request(handler.method, handler.path)
        #expect(response?.status == 403, "\(handler.method) \(handler.path)")
        #expect(response?.body.contains("needs the permission to administer") == true, "\(handler.method) \(handler.path)")
      }
      #expect((try? RawClient("127.0.0.1", port).request("GET", "/v1/members"))?.status == 200)
    }
  }

  /// An unknown route is answered with 404. `DocumentationTests` holds the page to the declared routes.
  @Test func `every described route has a handler, and refuses a client without permissions`() async throws {
    let page = text(of: Repository.path("docs/reference/admin-socket.md"))
    let sections = page.split(separator: "\n## ")
    try await withServer(granting: []) { port in
      for method in ["GET", "POST"] {
        let lines = sections.filter { $0.hasPrefix("\(method) routes") }.flatMap { $0.split(separator: "\n") }
        // The later cells of a row may refer to routes of the other method.
        let firstCells = lines.compactMap { $0.split(separator: "|").first }.joined()
        let paths = firstCells.matches(of: #/`(\/v1\/[a-z\/-]+)`/#).map { String($0.output.1) }
        #expect(paths.count > 20)
        for path in paths {
          #expect((try? RawClient("127.0.0.1", port).request(method, path))?.status == 403, "\(method) \(path)")
        }
      }
    }
  }

  @Test func `no route that changes something, or hands out a key, is open to readers`() {
    let readable = Self.routes.filter { $0.permission == .read }
    #expect(
      readable.filter { $0.method != "GET" }.map(\.path).sorted() == ["/v1/dashboard", "/v1/explain", "/v1/policy/check"])
    #expect(Set(readable.map(\.path)).isDisjoint(with: ["/v1/backup", "/v1/workloads/credentials"]))
  }

  @Test func `every user of the host reaches five routes and no other`() {
    let open = Self.routes.filter { $0.permission == .register }.map { "\($0.method) \($0.path)" }
    #expect(
      open.sorted() == [
        "GET /v1/process", "GET /v1/workloads/account", "GET /v1/workloads/credentials", "POST /v1/workloads",
        "POST /v1/workloads/withdraw",
      ])
  }
}
