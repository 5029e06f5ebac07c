import Cluster
import Consensus
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import NodeSetup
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
      ("10.0.0.5", ["172.17.0.1/16", "10.0.0.77/24"], ["10.0.0.5/24"], "10.0.0.77"),
      ("10.0.0.5", ["172.17.0.1/16", "10.0.0.77/16"], [], "10.0.0.77"),
      ("10.0.0.5", ["10.0.9.77/16"], ["10.0.0.5/16"], "10.0.9.77"),
      ("10.0.0.5", ["10.0.0.6/32"], ["10.0.0.5/32"], "10.0.0.6"),
      ("100.64.0.10", ["192.168.1.7/24"], ["100.64.0.10/10"], nil),
      ("10.8.0.10", ["10.1.2.3/8"], ["10.8.0.10/24"], nil),
      ("10.8.0.10", ["10.1.2.3/8"], [], nil),
      ("10.0.0.5", ["10.0.0.200/25"], [], nil),
      ("10.0.0.5", ["127.0.0.1/8", "203.0.113.5/24", "a00:5::1/64"], ["10.0.0.5/24"], nil),
      ("169.254.0.5", ["169.254.0.6/16"], ["169.254.0.5/16"], nil),
      ("2001:db8::5", ["fe80::5/64", "2001:db8::8000:0:0:1/64", "2001:db8::6/128"], [], "2001:db8::6"),
    ] as [(String, [String], [String], String?)])
  func `a lost address is replaced only within its subnet`(lost: String, own: [String], earlier: [String], chosen: String?)
    throws
  {
    let found = AddressChoice.replacement(
      for: try #require(IPAddress(lost)), among: own.compactMap { AddressBlock($0) },
      earlier: earlier.compactMap { AddressBlock($0) })
    #expect(found == chosen)
  }
}
