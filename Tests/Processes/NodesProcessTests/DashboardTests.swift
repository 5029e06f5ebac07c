import Cluster
import Consensus
import FeatureSupport
import Glibc
import MeshObjects
import NodeSetup
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Networking
@testable import Nodes

extension ProcessTests {
  @Suite struct DashboardTests {
    /// The page as a browser asks it.
    private struct Page {
      let address: String
      let port: UInt16
      var headers: [String] = []

      /// Opens a session with a code of the admin socket, which answers only other processes than its own.
      init(of node: NodeRuntime) throws {
        let command = try RunningProcess(
          [Programs.meshNode, "dashboard", "--no-browser", "--config", node.file.path, "--node", node.node.name.string],
          log: "\(node.file.path).dashboard.log")
        try #require(try command.ended() == 0, "\(command.output)")
        let url = try #require(command.output.firstMatch(of: /http:\/\/([0-9.]+):([0-9]+)\/#code=([0-9a-f]+)/)?.output)
        (address, port) = (String(url.1), try #require(UInt16(url.2)))
        let session = try ask("POST", "session", body: "\"\(url.3)\"")
        #expect(session.status == 200)
        #expect(try ask("POST", "session", body: "\"\(url.3)\"").status == 401)
        let cookie = try #require(session.headers["set-cookie"])
        #expect(cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"))
        let key = try #require(session.body.firstMatch(of: /"key":"([0-9a-f]+)"/)?.output.1)
        headers = ["cookie: other=1; \(cookie.prefix { $0 != ";" })", "x-mesh-session: \(key)"]
      }

      func ask(_ method: String, _ name: String, body: String = "", more: [String] = []) throws -> Answer {
        try RawClient(address, port).request(
          method, "/api/\(name)", host: "\(address):\(port)", body: body, headers: headers + more)
      }

      func file(_ path: String, host: String? = nil, more: [String] = []) throws -> Answer {
        try RawClient(address, port).request("GET", path, host: host ?? "\(address):\(port)", headers: more)
      }
    }

    @Test func `the page is for its host, and data for who may use the admin socket`() async throws {
      let cluster = try HostedCluster(nodes: 1)
      let node = try await cluster.start("n1")
      let page = try Page(of: node)

      let index = try page.file("/")
      #expect(index.status == 200 && index.body.contains("<script type=\"module\" src=\"app.js\">"))
      #expect(index.headers["content-security-policy"]?.contains("frame-ancestors 'none'") == true)
      #expect(index.headers["x-content-type-options"] == "nosniff")
      let tag = try #require(index.headers["etag"])
      #expect(try page.file("/", more: ["if-none-match: \(tag)"]).status == 304)
      #expect(try page.file("/../cluster.json").status == 404)

      #expect(try page.ask("GET", "config").status == 200)
      #expect(try page.ask("GET", "config").headers["cache-control"] == "no-store")
      #expect(try page.file("/api/config").status == 401)
      // Of the two secrets each alone is worth nothing.
      for one in page.headers { #expect(try page.file("/api/config", more: [one]).status == 401) }
      #expect(try page.file("/", host: "mesh.example:\(page.port)").status == 421)
      #expect(try page.ask("POST", "explain", body: "{}", more: ["origin: http://mesh.example"]).status == 403)
      #expect(try page.ask("GET", "config", more: ["sec-fetch-site: same-site"]).status == 403)
      await cluster.stop()
    }

    @Test func `a session outlives its process in the data directory`() throws {
      let cluster = try HostedCluster(nodes: 1)
      let first = Dashboard(directory: cluster.directory, clock: .system)
      let client = AuditedClient(PeerCredentials(process: getpid(), user: getuid(), group: getgid()))
      let session = try #require(first.open(first.code(for: DashboardViewer(client: client))))
      let next = Dashboard(directory: cluster.directory, clock: .system)
      #expect(next.viewer(cookie: session.cookie, key: session.key)?.client.user == client.user)
      withExtendedLifetime(cluster) {}
    }

    @Test func `a port that is taken is replaced`() async throws {
      let cluster = try HostedCluster(nodes: 1)
      let taken = try TakenPort(cluster.address("n1"), DashboardAccess.usualPort)
      let page = try Page(of: try await cluster.start("n1"))
      #expect(page.port != DashboardAccess.usualPort)
      #expect(try page.ask("GET", "config").status == 200)
      taken.release()
      await cluster.stop()
    }

    @Test func `a weight is moved on the revision for which its difference was shown, by who moves it`() async throws {
      let cluster = try HostedCluster(nodes: 1)
      let node = try await cluster.start("n1")
      let page = try Page(of: node)
      func weights(_ v1: Int, on revision: UInt64? = nil, origin: String? = nil) throws -> Answer {
        let parts = [
          #""service":"default/reviews","weights":{"v1":\#(v1),"v2":\#(100 - v1)}"#, revision.map { #""revision":\#($0)"# },
          origin.map { #""origin":"\#($0)""# },
        ]
        return try page.ask("POST", "weights", body: "{\(parts.compactMap { $0 }.joined(separator: ","))}")
      }
      func revision(_ answer: Answer) throws -> UInt64 {
        try #require(answer.body.firstMatch(of: /"revision":([0-9]+)/).flatMap { UInt64($0.output.1) }, "\(answer.body)")
      }
      let service = ConfigSource(
        name: "test.yaml",
        text: "apiVersion: v1\nkind: Service\nmetadata: {name: reviews}\nspec: {ports: [{name: http, port: 9080}]}\n")
      let start = try await node.services.configurationChanges(for: nil).apply(
        ApplyRequest(sources: [service], dryRun: false, wait: true, timeoutMilliseconds: 20_000, namespace: "default")
      ).revision

      let first = try weights(90)
      #expect(first.body.contains(#"subset: v2"]"#), "\(first.body)")
      #expect(try revision(first) == start)
      #expect(node.cluster.view.control.revision.number == start)
      let made = try weights(90, on: start)
      #expect(made.status == 200 && made.body.contains(#""served":["n1"]"#), "\(made.body)")

      let rule = "VirtualService default/reviews http[0]"
      let next = try weights(50, origin: rule)
      #expect(
        next.body.contains(#"["-","      weight: 90"]"#) && next.body.contains(#"["+","      weight: 50"]"#), "\(next.body)")
      // Planned before the change that stands now.
      #expect(try weights(50, on: start, origin: rule).status == 409)
      #expect(try weights(50, on: revision(next), origin: rule).status == 200)

      let back = try page.ask("POST", "rollback", body: #"{"to":\#(start)}"#)
      #expect(back.body.contains(#""action":"deleted""#) && back.body.contains(#"["-","      weight: 50"]"#), "\(back.body)")
      #expect(try page.ask("POST", "rollback", body: #"{"to":\#(start),"revision":\#(revision(back))}"#).status == 200)
      #expect(node.cluster.view.control.objects.count == 1)
      let authors = Set(node.services.configurationReader.history().prefix(3).map(\.author))
      #expect(authors.count == 1 && authors.first?.hasSuffix(" at node n1") == true, "\(authors)")
      #expect(try page.ask("GET", "change?revision=\(revision(next))").body.contains("VirtualService default/reviews"))
      await cluster.stop()
    }
  }
}
