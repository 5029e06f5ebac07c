import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Clusters as `bootstrap` and tokens make them: one node of a cluster file, and others whose files name only who was there before.
  @Suite struct Survivors {
    @Test func survivorsOfTheFirstHostAdmitANewOneAndFindEachOtherAfterARestart() throws {
      let cluster = try TestCluster.grown()
      #expect(try cluster.status("n2").links.map(\.peer) == ["n1", "n3"])
      try cluster.end("n1")
      try cluster.waitUntilWritable(["n2", "n3"])
      try cluster.join("n4", token: cluster.token(at: "n2"))
      try cluster.waitUntilWritable(["n2", "n3", "n4"])

      for node in ["n2", "n3", "n4"] { try cluster.end(node, with: node == "n2" ? SIGTERM : SIGKILL) }
      for node in ["n2", "n3"] { try cluster.restart(node) }
      try cluster.waitUntilWritable(["n2", "n3"])
    }

    @Test func theFirstHostWithoutItsDataBeginsNoSecondClusterWhileAMemberRuns() throws {
      let cluster = try TestCluster.grown()
      try eventually("n1 to know both members") {
        text(of: "\(cluster.directory)/.mesh/join-secret.members").split(separator: "\n").count == 3
      }
      try cluster.end("n1")
      try cluster.end("n2")
      #expect(rename(cluster.dataDirectory("n1"), "\(cluster.directory)/lost") == 0)
      #expect(try cluster.start("n1").ended() == 1)
      #expect(cluster.log("n1").contains("runs at \(cluster.address("n3"))") && cluster.log("n1").contains("second cluster"))

      try cluster.end("n3")
      try cluster.start("n1")
      try cluster.waitUntilWritable(["n1"])
    }

    @Test func aNodeThatSleptWhileAllOthersWereReplacedComesBack() throws {
      let cluster = try TestCluster.grown()
      try cluster.end("n3", with: SIGTERM)
      for node in ["n4", "n5"] { try cluster.join(node, token: cluster.token(at: "n1")) }
      try cluster.waitUntilWritable(["n1", "n2", "n4", "n5"])
      try cluster.succeed(["node", "drain", "n3"], at: "n4")
      for node in ["n1", "n2"] {
        try cluster.succeed(["node", "leave"], at: node)
        try cluster.process(node).ended()
        try eventually("\(node) to be forgotten") { try cluster.command(["node", "forget", node], at: "n4").status == 0 }
      }
      // Its certificate is of a forgotten authority, and it knows neither the addresses nor the authorities of those that run.
      try cluster.restart("n3")
      try cluster.waitUntilWritable(["n3", "n4", "n5"])
      try eventually("n3 to dial the present members only") { try cluster.status("n3").links.map(\.peer) == ["n4", "n5"] }
    }

    @Test func aLeaderThatCameWithATokenAdmitsANodeOfTheClusterFile() throws {
      let cluster = try TestCluster(nodes: 2, settings: #""voters": 1,"#)
      try cluster.initialize()
      try cluster.start("n1")
      try cluster.waitUntilWritable(["n1"])
      try cluster.join("n3", token: cluster.token(at: "n1"))
      try cluster.waitUntilWritable(["n1", "n3"])
      try cluster.succeed(["node", "drain", "n1"], at: "n1")
      try eventually("n3 to be the only voter") { try cluster.status("n1").consensus.voters == ["n3"] }
      try cluster.start("n2")
      try cluster.waitUntilWritable(["n1", "n2", "n3"])
    }

    @Test func aForgottenNodeJoinsAnewThroughMembersThatItNeverKnew() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.join("n2", token: cluster.token(at: "n1"))
      try cluster.waitUntilWritable(["n1", "n2"])
      try cluster.end("n2", with: SIGTERM)
      try eventually("n2 to be forgotten") { try cluster.command(["node", "forget", "n2"]).status == 0 }
      try cluster.join("n3", token: cluster.token(at: "n1"))
      try cluster.waitUntilWritable(["n1", "n3"])
      try cluster.succeed(["node", "leave"], at: "n1")
      try cluster.waitUntilWritable(["n3"])
      try cluster.join("n2", token: cluster.token(at: "n3"))
      try cluster.waitUntilWritable(["n2", "n3"])
    }
  }
}

extension TestCluster {
  /// Three voters, of which n2 and n3 have joined by one token that names n1 alone.
  static func grown(settings: String = "") throws -> TestCluster {
    let cluster = try TestCluster(nodes: 1, settings: settings)
    try cluster.initialize()
    try cluster.startAll()
    let token = try cluster.makeToken(["--uses", "2"]).text
    for node in ["n2", "n3"] { try cluster.join(node, token: token) }
    let all = ["n1", "n2", "n3"]
    try eventually("three voters, known to all") { try all.allSatisfy { try cluster.status($0).consensus.voters == all } }
    try cluster.waitUntilWritable(all)
    return cluster
  }

  /// Runs a command on the host of a node.
  func command(_ words: [String], at node: String, input: String? = nil) throws -> CommandResult {
    try command(words, node: node, input: input, file: file(of: node))
  }

  @discardableResult
  func succeed(_ words: [String], at node: String, input: String? = nil) throws -> String {
    let result = try command(words, at: node, input: input)
    guard result.status == 0 else { throw Unexpected("\(words) at \(node): \(result)") }
    return result.output
  }

  func token(at node: String) throws -> String { String(try succeed(["token", "create"], at: node).prefix { $0 != "\n" }) }

  func restart(_ node: String) throws { try start(node, file: file(of: node)) }

  /// Exactly these nodes are alive to each other, and each has a change of its own decided.
  func waitUntilWritable(_ nodes: [String]) throws {
    for node in nodes {
      try eventually("\(node) to see \(nodes) and to write") {
        let members = try ask(node, "/v1/members", as: [MemberInfo].self)
        guard members.filter({ $0.state == "alive" }).map(\.name) == nodes, try status(node).ready else { return false }
        return try command(["apply", "-f", "-"], at: node, input: TestConfiguration.rule(node)).status == 0
          && command(["get", "dr", "--consistent"], at: node).status == 0
      }
    }
  }
}
