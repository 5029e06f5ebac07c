import AdminProtocol
import Glibc
import TestSupport
import Testing

extension ProcessTests {
  @Suite struct DeadNodes {
    @Test func aDeadNodeIsListedByItsStateAndThenForgotten() throws {
      let cluster = try TestCluster(nodes: 4, settings: #""forgetDeadNodesSeconds": 10,"#)
      try cluster.initialize()
      try cluster.startAll()
      try eventually("n1 to trust all authorities") { try cluster.authorities(at: "n1") == 4 }
      func page(_ query: String) throws -> [String] {
        (try cluster.ask("n1", "/v1/members?\(query)") as [MemberInfo]).map(\.name)
      }
      try eventually("n1 to know all") { try page("state=alive").count == 4 }
      #expect(try page("limit=3") == ["n1", "n2", "n3"])
      #expect(try page("limit=3&after=n3") == ["n4"])
      let shown = try cluster.command(["members", "--after", "n1", "--limit", "1"], node: "n1")
      #expect(shown.output.split(separator: "\n").dropFirst().map { String($0.prefix(3)) } == ["n2 "], "\(shown)")
      for wrong in [["--limit", "0"], ["--state", "gone"], ["--after", "N 1"]] {
        let refused = try cluster.command(["members"] + wrong, node: "n1")
        #expect(refused.status != 0 && "\(refused)".contains("has to be"), "\(refused)")
      }

      try cluster.end("n4", with: SIGKILL)
      try eventually("n4 to be dead") { try page("state=dead") == ["n4"] }
      try eventually("n4 to be forgotten") { try cluster.authorities(at: "n1") == 3 && page("") == ["n1", "n2", "n3"] }
      try eventually("the leader to say so") { ["n1", "n2", "n3"].contains { cluster.log($0).contains("n4 is forgotten") } }
    }
  }
}
