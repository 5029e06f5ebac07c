import FoundationEssentials
import Glibc
import MeshObjects
import TestSupport
import Testing

@testable import Admin
@testable import AdminProtocol

extension ProcessTests {
  /// Requests that have been, those that pass, and a report, as people ask for them.
  @Suite struct RequestCommands {
    @Test func `a failure is explained by its id from whichever node, and passes in the tap`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("details", on: "n2", port: 9080)
      try cluster.waitUntilServed("/details/0", through: "n1")
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: Self.closed).status == 0)

      let answer = try cluster.get("/details/0?password=secret", through: "n1")
      let id = try #require(answer.headers["x-request-id"], "\(answer)")
      for node in ["n1", "n2"] {
        let explained = try cluster.command(["explain", id], node: node)
        #expect(explained.status == 0 && explained.errors.isEmpty, "\(explained)")
        #expect(explained.output.contains("details-v1 on n2 does not admit GET /details/0"), "\(explained)")
        #expect(explained.output.contains("AuthorizationPolicy") && !explained.output.contains("secret"))
      }
      let listed = try cluster.command(["explain", "--latest"], node: "n2")
      #expect(listed.output.split(separator: "\n").count { $0.contains(id) } == 1, "\(listed)")
      let unknown = try cluster.command(["explain", "00000000-0000-4000-8000-000000000000"], node: "n1")
      #expect(unknown.status == 1 && unknown.errors.contains("no node has kept a request"), "\(unknown)")

      let log = "\(cluster.directory)/tap.log"
      let tap = try RunningProcess(
        [Programs.meshNode, "tap", "--service", "details", "--status", "403", "--count", "1", "-o", "json"]
          + ["--config", cluster.clusterFile, "--node", "n2"], log: log)
      try eventually("a refused request to be shown") {
        _ = try cluster.get("/details/1", through: "n1")
        return !tap.isRunning
      }
      let line = try JSONDecoder().decode(RequestLine.self, from: Data(text(of: log).utf8))
      #expect(line.node == "n1" && line.path == "/details/1" && line.status == 403, "\(line)")
    }

    private static let closed = """
      {apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: closed},
       spec: {selector: {matchLabels: {app: details}}}}
      """

    @Test func `a report has what all nodes know, and no secret`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      #expect(try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: Self.secrets).status == 0)
      let archive = "\(cluster.directory)/report.tar.gz"
      let written = try cluster.command(["cluster", "diagnose", archive], node: "n1")
      #expect(written.status == 0 && written.output.contains("2 of 2 nodes"), "\(written)")
      let unpacked = try RunningProcess(
        ["tar", "-xzf", archive, "-C", cluster.directory, "--strip-components=1"], log: "\(cluster.directory)/tar.log")
      _ = try unpacked.ended()
      func contents(_ name: String) -> String { text(of: "\(cluster.directory)/\(name)") }
      #expect(contents("objects.yaml").contains("kind: Secret") && contents("objects.yaml").contains(Redaction.mark))
      #expect(contents("missing.txt") == "nothing is missing\n")
      for node in ["n1", "n2"] {
        #expect(contents("\(node)/status.yaml").contains("node: \(node)"))
        #expect(contents("\(node)/metrics.txt").contains("mesh_members_alive 2"))
        #expect(contents("\(node)/log.txt").contains("runs at"))
      }
      let bytes = try #require(FileManager.default.contents(atPath: archive))
      #expect(bytes.count < 1 << 20)
      for file in ["objects.yaml", "history.yaml", "n1/log.txt", "n1/routes.yaml", "n2/routes.yaml"] {
        #expect(!contents(file).isEmpty && !contents(file).contains("hunter2"), "\(file)")
        #expect(!contents(file).contains("aHVudGVyMg"), "\(file)")
      }
    }

    private static let secrets = """
      {apiVersion: v1, kind: Secret, metadata: {name: door}, data: {password: aHVudGVyMg==}}
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: {name: outside}
      spec:
        hosts: [outside.example]
        http:
          - route: [{destination: {host: details}}]
            headers: {request: {set: {authorization: "Basic hunter2", x-plain: hunter2}}}
            match: [{headers: {x-door: {exact: hunter2}}, queryParams: {k: {prefix: hunter2}}}]
      """
  }
}
