import FoundationEssentials
import NodeSetup
import TestSupport
import Testing

/// Holds the source and the reference pages to each other.
@Suite struct ManualTests {
  private static func page(_ name: String) throws -> String {
    let path = Repository.path("docs/reference/\(name)")
    return String(decoding: try #require(FileManager.default.contents(atPath: path)), as: UTF8.self)
  }

  @Test func `hints spell each command as the table of commands does`() throws {
    let paths = try Self.page("commands.md").matches(of: #/\n\| `([a-z][a-z -]+)` \|/#).map {
      $0.output.1.split(separator: " ")
    }
    let moved = Set(paths.compactMap(\.last)).subtracting(paths.compactMap(\.first))
    let former = moved.union(["workloads", "certs", "sites", "keep-certificate"])
    #expect(former.contains("forget"))
    for file in SourceTree.sources where file.has("mesh-node ") {
      // Stored kubeconfigs are recognised by their first line.
      for line in file.lines where line.contains("mesh-node ") && !line.contains("// ") && !line.contains("Written by") {
        for match in line.matches(of: #/mesh-node ([a-z-]+)/#) where former.contains(match.output.1) {
          Issue.record("\(file.path): '\(match.output.0)' is a former spelling")
        }
      }
    }
  }

  /// The keys that the program names when it refuses an unknown one in this object of a cluster file.
  private static func keys(of object: String) -> [String] {
    func unknown(_ name: String) -> String { name == object ? "unknown: 1" : "" }
    let text = """
      {cluster: shop, nodes: [{name: a, address: 192.0.2.1, gateways: [{name: door, \(unknown("gateways"))}], \(unknown("nodes"))}],
      workloadUsers: [{user: root, namespace: shop, accounts: [web], \(unknown("workloadUsers"))}],
      \(sections.map { "\($0): {\(unknown($0))}" }.joined(separator: ", ")), \(unknown(""))}
      """
    do {
      _ = try ClusterFile(parsing: Array(text.utf8), path: "cluster.json")
      return []
    } catch {
      let list = error.description.firstMatch(of: #/\w+(?:, \w+)*$/#)?.output ?? ""
      return list.split(separator: ", ").map(String.init)
    }
  }

  private static let sections = ["ports", "certificates", "limits", "configuration", "kubernetesAPI"]

  @Test func `keys of the cluster file are those that the program reads`() throws {
    let page = try Self.page("cluster-file.md")
    let keys = Set((["", "nodes", "gateways", "workloadUsers"] + Self.sections).flatMap(Self.keys))
    #expect(keys.count > 20)
    let rows = page.split(separator: "\n").filter { $0.hasPrefix("| `") }
    let named = Set(rows.compactMap { $0.firstMatch(of: #/^\| `([A-Za-z]+)`/#).map { String($0.output.1) } })
    #expect(keys.subtracting(named).sorted() == [], "keys that docs/reference/cluster-file.md does not describe")
    #expect(
      named.subtracting(keys).sorted() == [], "keys that docs/reference/cluster-file.md describes and the program does not read"
    )
  }
}
