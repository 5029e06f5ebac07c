import Cluster
import FoundationEssentials
import Networking
import NodeSetup
import Primitives

/// The data directories of the demo's nodes. While this value lives it has their locks, so no node runs on them.
struct DemoData {
  private let plan: DemoPlan
  private var locks: [DirectoryLock] = []

  init(locking plan: DemoPlan) throws {
    self.plan = plan
    for node in plan.nodes {
      let directory = plan.file.dataDirectory(of: node)
      guard fileExists(NodeLock(of: node, in: plan.file).path) else { continue }
      do { locks.append(try DirectoryLock(directory: directory)) } catch .locked(_, let process) {
        throw CommandFailure(
          """
          node \(node.name) is running\(process.map { " (process \($0))" } ?? "") with its data in \(directory); nothing was changed
          If another demo runs, end it with Ctrl-C first. To run Bookinfo on nodes that run already: mesh-node demo --bookinfo
          """)
      } catch { throw CommandFailure("\(error)") }
    }
  }

  /// Refuses the directory of another cluster or node.
  func checkOwners() throws {
    for node in plan.nodes {
      let directory = plan.file.dataDirectory(of: node)
      guard let bytes = try? readFile("\(directory)/node.json", bytesMax: CommandLineLimits.nodeFile.bytes) else { continue }
      let owner = try? JSONValue(parsing: bytes, limits: CommandLineLimits.nodeFile)
      guard owner?["cluster"]?.string == "\(plan.file.cluster)", owner?["node"]?.string == node.name.string else {
        throw CommandFailure(
          """
          \(directory) holds the data of another node or cluster: \(String(decoding: bytes, as: UTF8.self).filter { $0 != "\n" })
          remove it, or start over with: mesh-node demo --fresh
          """)
      }
    }
  }

  /// Returns the data directories that exist. Throws if one of them does not look like a node's.
  func removableDirectories() throws -> [String] {
    try plan.nodes.map(plan.file.dataDirectory).filter(fileExists).map { directory in
      let names = try? FileManager.default.contentsOfDirectory(atPath: directory)
      guard let names, names.contains("node.json") || names.allSatisfy({ $0 == DataDirectories.lockName }) else {
        throw CommandFailure("\(directory) does not look like a node's data directory; remove it yourself")
      }
      return directory
    }
  }
}
