import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Disks that take no more, and disks that have lost something.
  @Suite struct Disks {
    private func apply(_ name: String, _ cluster: TestCluster, node: String, within limit: String = "50s") throws -> Bool {
      let result = try cluster.command(
        ["apply", "-f", "-", "--wait", "--timeout", limit], node: node, input: TestConfiguration.rule(name))
      return result.status == 0
    }

    private func size(_ path: String) -> Int {
      var status = stat()
      return stat(path, &status) == 0 ? Int(status.st_size) : 0
    }

    /// What a quota and `ulimit -f` refuse has no code of its own in SQLite.
    @Test func aNodeThatMayWriteNoMoreDecidesAgainOnceItMay() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try #require(try apply("before", cluster, node: "n1"))
      let node = try cluster.process("n1")
      func limit(_ bytes: String) throws {
        let tool = try RunningProcess(["/usr/bin/prlimit", "--pid", "\(node.pid)", "--fsize=\(bytes):"], log: "/dev/null")
        try #require(try tool.ended() == 0)
      }
      try limit("\(size("\(cluster.dataDirectory("n1"))/raft.db-wal"))")
      #expect(try !apply("refused", cluster, node: "n1", within: "2s"))
      try eventually("n1 to say why") { cluster.log("n1").contains("the disk of this node is full (File too large)") }
      #expect(try cluster.command(["get", "dr"], node: "n1").output.contains("before"), "it serves what it has")
      try limit("unlimited")
      try eventually("changes to be taken again") { try apply("after", cluster, node: "n1", within: "5s") }
      #expect(node.isRunning)
      let kept = try cluster.command(["get", "dr"], node: "n1").output
      #expect(kept.contains("before") && kept.contains("after"))
    }

    @Test func aChangeThatWasWaitedForOutlastsACrashWithoutTheOthers() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      // The second change falls into the pause that follows the first one's save.
      for name in ["one", "two"] { try #require(try apply(name, cluster, node: "n1")) }
      try cluster.process("n3").signal(SIGKILL)
      let revision = try cluster.status("n1").revision
      for node in ["n1", "n2"] { try cluster.process(node).signal(SIGKILL) }
      for node in cluster.names { try cluster.process(node).ended() }
      try cluster.start("n3")
      try eventually("n3 to serve revision \(revision) alone") { try cluster.status("n3").servedRevision == revision }
    }

    @Test func aChangeWritesWhatItChangesNotAllThatTheNodeRemembers() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let many = (0..<400).map { TestConfiguration.rule("rule-\($0)") }.joined(separator: "\n---\n")
      let applied = try cluster.command(["apply", "-f", "-", "--wait", "--timeout", "50s"], node: "n1", input: many)
      try #require(applied.status == 0, "\(applied.errors)")
      let log = "\(cluster.dataDirectory("n1"))/local.db-wal"
      // The first change of a process's life writes the whole, once.
      try eventually("the state to be on the disk") { size(log) > 60_000 }
      let before = size(log)
      for change in 0..<5 {
        let reached = size(log)
        try #require(try apply("later-\(change)", cluster, node: "n1"))
        try eventually("the change to be on the disk") { size(log) > reached }
      }
      // Five times the whole would be half a megabyte.
      #expect(size(log) - before < 150_000, "five changes among 400 objects")
    }

    @Test func aVoterWhoseLogLostItsEndGetsItBackBeforeItVotes() throws {
      let cluster = try TestCluster()
      try cluster.initialize()
      try cluster.startAll()
      for name in ["one", "two", "three"] { try #require(try apply(name, cluster, node: "n1")) }
      let killed = try cluster.process("n3")
      killed.signal(SIGKILL)
      try killed.ended()
      let file = "\(cluster.dataDirectory("n3"))/raft.db-wal"
      let descriptor = open(file, O_RDWR)
      try #require(descriptor >= 0)
      var byte: [UInt8] = [0]
      let place = off_t(size(file) / 2)
      _ = pread(descriptor, &byte, 1, place)
      byte[0] ^= 0x10
      let written = pwrite(descriptor, &byte, 1, place)
      close(descriptor)
      try #require(written == 1)
      try cluster.start("n3")
      try eventually("n3 to say what it lacks") { cluster.log("n3").contains("this node neither votes nor leads until") }
      let revision = try cluster.status("n1").revision
      try eventually("n3 to serve revision \(revision)") { try cluster.status("n3").servedRevision == revision }
      // Whole again, it counts: with another one gone nothing is decided without it.
      try #require(try apply("four", cluster, node: "n2"))
      let gone = try cluster.process("n1")
      gone.signal(SIGKILL)
      try gone.ended()
      try eventually("n2 and n3 to decide") { try apply("five", cluster, node: "n3", within: "5s") }
      let kept = try cluster.command(["get", "dr", "--consistent"], node: "n3").output
      for name in ["one", "two", "three", "four", "five"] { #expect(kept.contains(name), "\(kept)") }
    }
  }
}
