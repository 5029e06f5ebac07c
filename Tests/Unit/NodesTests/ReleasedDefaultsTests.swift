import FoundationEssentials
import Proxy
import TestSupport
import Testing

@testable import NodeSetup
@testable import Nodes

@Suite struct ReleasedDefaultsTests {
  /// What a node takes from a file that has this entry in one of its objects.
  private func settings(with entry: String, in object: Substring) throws -> String {
    func own(_ name: Substring) -> String { name == object ? entry : "" }
    let sections = ["ports", "certificates", "limits", "configuration", "kubernetesAPI"].map { "\($0): {\(own($0[...]))}" }
    let text = """
      {cluster: shop, nodes: [{name: a, address: 192.0.2.1, gateways: [{name: door, \(own("gateways"))}], \(own("nodes"))}],
      workloadUsers: [{user: root, namespace: shop, accounts: [web], \(own("workloadUsers"))}],
      \(sections.joined(separator: ", ")), \(own(""))}
      """
    var file = try ClusterFile(parsing: Array(text.utf8), path: "cluster.json")
    var proxy = ProxyOptions()
    file.limits.apply(to: &proxy)
    let waits = [proxy.headerTimeout, proxy.handshakeTimeout, proxy.idleTimeout, file.limits.foreignPortWait]
    file.limits = NodeLimits()
    // Sets and dictionaries have no order.
    return "\(waits) " + "\(file)".split { !$0.isLetter && !$0.isNumber }.sorted().joined(separator: " ")
  }

  @Test func `a key that is left out means what it meant in the releases`() throws {
    let record = try String(contentsOfFile: Repository.path("Tests/Support/Released/record.tsv"), encoding: .utf8)
    let corrections = try String(contentsOfFile: Repository.path("Tests/Support/Released/corrections.json"), encoding: .utf8)
    let rows = record.split(separator: "\n").filter { $0.hasPrefix("cluster.json") }.map { $0.split(separator: "\t") }
    #expect(rows.count > 70)
    // Only a correction gives a key a second default.
    for row in rows where row.count == 3 && !corrections.contains(#""cluster.json", "\#(row[1])""#) {
      let path = row[1].split(separator: ".")
      let given = try settings(with: "\(path[path.count - 1]): \(row[2])", in: path.count > 1 ? path[0] : "")
      let isSame = try given == settings(with: "", in: "")
      #expect(isSame, "the default of \(row[1]) was \(row[2])")
    }
  }
}
