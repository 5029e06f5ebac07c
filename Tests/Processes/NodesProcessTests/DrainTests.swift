import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct Draining {
    @Test func drainNamesTheServicesThatNobodyElseAnswersForAndMembersShowsTheNode() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      for node in ["n2", "n3"] { try cluster.run("details", on: node, port: 9080) }
      try cluster.run("ratings", on: "n3", port: 9081)
      try eventually("n1 to know all instances") {
        try cluster.endpoints(of: "details", at: "n1").count { $0.health == "healthy" } == 2
          && cluster.endpoints(of: "ratings", at: "n1").contains { $0.health == "healthy" }
      }
      let drained = try cluster.command(["node", "drain", "n3"], node: "n1")
      #expect(drained.status == 0)
      #expect(
        drained.output.contains(
          "warning: no other node has healthy instances of ratings.default; calls to their own addresses go on\n"),
        "\(drained.output)")
      func row(_ node: String) throws -> Substring? {
        try cluster.command(["members"], node: "n1").output.split(separator: "\n").first { $0.hasPrefix(node) }
      }
      #expect(try row("n3")?.contains("draining") == true && row("n2")?.contains("alive") == true)
      #expect(try cluster.command(["node", "undrain", "n3"], node: "n2").status == 0)
      try eventually("n3 to be alive again to people") { try row("n3")?.contains("alive") == true }
      try eventually("n1 to use both instances again") {
        try cluster.endpoints(of: "details", at: "n1").count { $0.health == "healthy" } == 2
      }
      // Another node has what n2 has.
      #expect(try !cluster.command(["node", "drain", "n2"], node: "n1").output.contains("warning: no other node"))
    }

    @Test func `the only voter that a drain leaves is named, and so is its loss`() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      let drained = try cluster.command(["node", "drain", "n3"], node: "n1")
      #expect(drained.output.contains("only one of n1 and n2 keeps its vote"), "\(drained)")
      try eventually("one voter to remain") { try cluster.status("n3").consensus.voters.count == 1 }
      let voter = try #require(try cluster.status("n3").consensus.voters.first)
      #expect(try cluster.command(["check"], node: "n3").output.contains("\(voter) is the only voter"))
      try eventually("top to name it") {
        try cluster.command(["top"], node: "n3").output.contains("\(voter) is the only voter")
      }
      #expect(try cluster.command(["stop", voter]).status == 0)
      for node in cluster.names where node != voter {
        try eventually("\(node) to know that it has no leader") { try cluster.status(node).consensus.leader == nil }
        #expect(try cluster.status(node).consensus.voters == [voter])
        try eventually("top to say so") {
          try cluster.command(["top"], node: node).output.contains("so nothing can be changed")
        }
      }
    }

    @Test func `check tells a frozen node from one that does not run`() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      let node = try cluster.start("n1")
      try eventually("n1 to be ready") { try cluster.status("n1").ready }
      node.signal(SIGSTOP)
      defer { node.signal(SIGCONT) }
      let check = try cluster.command(["check"], node: "n1")
      #expect(check.status == 1 && check.output.contains("process \(node.pid)") && !check.output.contains("in use"), "\(check)")
    }

    /// As applications do that listen on a loopback address, each on a host of its own.
    @Test func instancesWithTheSameAddressOnSeveralNodesAreAllShownAndUsed() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      let nodes = ["n2", "n3"]
      let application = try RunningProcess(
        [Programs.bookinfo, "details", "--version", "v1", "--port", "9080", "--address", "127.0.0.1"],
        log: cluster.logPath("app"))
      defer { application.signal(9) }
      for node in nodes {
        try cluster.launch(
          "details", on: node, port: 9080, options: ["--address", "127.0.0.1"], command: ["/bin/sleep", "1000"])
      }
      try eventually("n1 to show both") {
        try Set(cluster.endpoints(of: "details", at: "n1").filter { $0.health == "healthy" }.map(\.node)) == Set(nodes)
      }
      try eventually("both nodes to be asked through n1") {
        #expect(try cluster.get("/details/0", through: "n1").status == 200)
        return try nodes.allSatisfy { try cluster.metrics($0).contains(#"reporter="destination""#) }
      }
    }
  }
}
