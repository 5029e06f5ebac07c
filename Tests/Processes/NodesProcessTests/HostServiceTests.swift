import AdminProtocol
import Glibc
import Networking
import NodeSetup
import TestSupport
import Testing

extension ProcessTests {
  /// A node among the other programs and the users of its host.
  @Suite struct HostService {
    private func started(nodes: Int = 1, settings: String = "") throws -> TestCluster {
      let cluster = try TestCluster(nodes: nodes, settings: settings)
      try cluster.initialize()
      try cluster.startAll()
      return cluster
    }

    @Test func `silent connections keep nobody from health and metrics`() throws {
      _ = try ProcessSettings.raiseDescriptorLimit()
      let cluster = try started()
      for (port, path) in [(TestCluster.ports.health, "/healthz/live"), (TestCluster.ports.metrics, "/metrics")] {
        let silent = try (0..<1_100).map { _ in try RawClient(cluster.address("n1"), port) }
        #expect(try RawClient(cluster.address("n1"), port).request("GET", path).status == 200)
        withExtendedLifetime(silent) {}
      }
    }

    @Test func `a port stays another program's over its restart and the node's, until a reload`() throws {
      let cluster = try TestCluster(nodes: 1, settings: #""limits": {"foreignPortSeconds": 3600},"#)
      let place = "\(cluster.address("n1")):\(TestCluster.gatewayPort)"
      func problem() throws -> String? { try cluster.status("n1").listeners.first { $0.address == place }?.error }
      // The kernel would let the node share it.
      var other: Listener? = try Listener(on: SocketAddress(parsing: place), reusePort: true)
      try cluster.initialize()
      try cluster.start("n1")
      try eventually("the port to be found in use") { try problem()?.contains("bind \(place)") == true }
      _ = other.take()
      try eventually("the node to leave the free port alone") { try problem()?.contains("free for 3600 s") == true }
      try TakenPort(cluster.address("n1"), TestCluster.gatewayPort).release()

      try cluster.end("n1", with: SIGTERM)
      try cluster.start("n1")
      try eventually("the next process to leave it alone") { try problem()?.contains("free for 3600 s") == true }
      #expect(try cluster.command(["node", "reload"], node: "n1").status == 0)
      try eventually("the gateway to answer") { try cluster.get("/", through: "n1").status == 404 }
    }

    @Test func `control characters are refused in a workload's texts, and shown escaped`() throws {
      let cluster = try started()
      let escape = "\u{1B}[2J"
      let mistakes = [
        (["--label", "team=a\(escape)"], "is not a label value"), (["--label", "a b=c"], "is not a label key"),
        (["--name", "web", "--version", "v1\(escape)"], "is not a label value"),
        (["--health-path", "/\r\nx: y"], "has a control character"),
      ]
      for (options, words) in mistakes {
        let result = try cluster.command(["run", "--service", "web", "--port", "9080"] + options, node: "n1")
        #expect(result.status == 1 && result.errors.contains(words) && !result.errors.contains(escape), "\(result)")
      }
      for command in [
        ["apply", "-f", "a\(escape)"], ["get", "a\(escape)"], ["node", "forget", "a\(escape)"], ["top", "--a\(escape)"],
      ] {
        let result = try cluster.command(command, node: "n1")
        #expect(result.errors.contains("a\\u{1B}[2") && !result.errors.contains("\u{1B}"), "\(result)")
      }
    }

    @Test func `a stopped node is a target and a problem until it is forgotten, one that left for good is neither`() throws {
      let cluster = try started(nodes: 4)
      func isNamed(_ node: String) throws -> (asTarget: Bool, inTop: Bool) {
        let targets = try RawClient(cluster.address("n1"), TestCluster.ports.metrics).request("GET", "/targets").body
        let problems = try cluster.ask("n1", "/v1/traffic", as: TrafficInfo.self).problems
        return (targets.contains("\(cluster.address(node)):"), problems.contains { $0.message.contains("forget \(node)") })
      }
      #expect(try cluster.command(["node", "leave"], node: "n4").status == 0)
      try cluster.process("n4").ended()
      try cluster.end("n3", with: SIGTERM)
      try eventually("n3 to be named") { try isNamed("n3") == (true, true) }
      #expect(try isNamed("n4") == (false, false))
      try cluster.end("n1", with: SIGTERM)
      try cluster.start("n1")
      try eventually("n3 to be named after a restart") { try isNamed("n3") == (true, true) }
      try eventually("n3 to be forgotten") { try cluster.command(["node", "forget", "n3"], node: "n1").status == 0 }
      try eventually("n3 to be named no more") { try isNamed("n3") == (false, false) }
    }

    @Test func `other nodes and the metrics tell of a full disk`() throws {
      let cluster = try started(nodes: 3)
      func limitFiles(_ bytes: String) throws {
        let pid = try cluster.process("n3").pid
        try #require(
          try RunningProcess(["/usr/bin/prlimit", "--pid", "\(pid)", "--fsize=\(bytes):"], log: "/dev/null").ended() == 0)
      }
      func isTold() throws -> Bool {
        try cluster.command(["top"], node: "n1").output.contains("On node n3, the disk of this node is full")
      }
      let healthy = try cluster.metrics("n3")
      for line in ["mesh_storage_failed 0\n", "mesh_node_ready 1\n", "mesh_disk_available_bytes ", "mesh_time_seconds "] {
        #expect(healthy.contains("\n" + line))
      }
      try limitFiles("0")
      func apply() throws -> (status: Int, output: String) {
        let done = try cluster.command(
          ["apply", "--wait", "--timeout", "50s", "-f", "-"], node: "n1", input: TestConfiguration.rule("more"))
        return (Int(done.status), done.output)
      }
      let unstored = try apply()
      #expect(unstored.status == 1 && unstored.output.contains("n3 serves the change but could not store it"), "\(unstored)")
      try eventually("n1 to tell of it") { try isTold() && cluster.metrics("n3").contains("\nmesh_storage_failed 1\n") }
      try limitFiles("unlimited")
      try eventually("n1 to tell of it no more") { try !isTold() }
      #expect(try apply().status == 0)
    }

    @Test func `the history names the user who applied`() throws {
      let cluster = try started()
      let user = try #require(getpwuid(getuid())?.pointee.pw_name.map { String(cString: $0) })
      #expect(
        try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: TestConfiguration.rule("mine")).status == 0)
      let line = try cluster.command(["history"], node: "n1").output.split(separator: "\n").first { $0.contains("mine") }
      #expect(line?.contains("\(user) at node n1") == true, "\(line ?? "")")
    }
  }
}
