import Testing

@testable import NodeSetup
@testable import Nodes

extension ClusterFileTests {
  @Test(arguments: ["0.0.0.0", "0.1.2.3", "224.0.0.1", "255.255.255.255"])
  func `an address at which no node can be reached is refused`(address: String) {
    let text = #"{"cluster": "c", "nodes": [{"name": "a", "address": "\#(address)"}]}"#
    do {
      _ = try ClusterFile(parsing: Array(text.utf8), path: "cluster.json")
      Issue.record("\(address) is accepted")
    } catch {
      #expect(error.description.contains("'\(address)' is no address at which other nodes could reach this one"))
    }
  }
}
