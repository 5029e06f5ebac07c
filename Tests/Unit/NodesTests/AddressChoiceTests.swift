import Cluster
import Consensus
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import Nodes

@Suite struct AddressChoiceTests {
  @Test func `a host that gets the address of a contact keeps its own node`() throws {
    let nodes = #"[{"name": "b", "address": "192.0.2.2"}, {"name": "a", "address": "192.0.2.1"}]"#
    let file = try ClusterFile(
      parsing: Array(#"{"cluster": "c", "joined": true, "nodes": \#(nodes)}"#.utf8), path: "cluster.json")
    #expect(file.node(onHostWith: ["192.0.2.1"]) { $0.name.string == "b" }.name.string == "b")
  }

  @Test(
    arguments: [
      ("10.0.0.5", ["172.17.0.1", "10.0.0.77"], ["172.17.0.1"], "10.0.0.77"),
      ("10.0.0.5", ["172.17.0.1", "10.9.0.5"], ["10.9.0.5"], "10.9.0.5"),
      ("10.0.0.5", ["127.0.0.1", "172.17.0.1", "fd00::5"], ["fd00::5"], nil),
      ("10.0.0.5", ["203.0.113.5", "169.254.0.5"], ["203.0.113.5", "169.254.0.5"], nil),
      ("2001:db8::5", ["fe80::5", "2001:db8::8000:0:0:1", "2001:db8::6"], [], "2001:db8::6"),
    ] as [(String, [String], [String], String?)])
  func `a lost address is replaced by one that leads to the cluster`(
    lost: String, own: [String], sources: [String], chosen: String?
  ) throws {
    let found = AddressChoice.replacement(
      for: try #require(IPAddress(lost)), among: own.compactMap { IPAddress($0) }, sources: sources.compactMap { IPAddress($0) }
    )
    #expect(found?.description == chosen)
  }
}
