import Cluster
import Nodes
import Synchronization

/// Chooses between this folder's cluster file and the installed one, where the user has named none.
final class ClusterFileChoice: Sendable {
  /// A command may stop the node by which the choice was made.
  private let chosen: Mutex<String?> = Mutex(nil)

  /// Tells the user once if there were two to choose from.
  func path(for scope: Scope) -> String {
    chosen.withLock { chosen in
      if let chosen { return chosen }
      let (path, note) = Self.choose(for: scope)
      if let note { Terminal.errorLine("note: \(note)") }
      chosen = path
      return path
    }
  }

  static func choose(for scope: Scope) -> (path: String, note: String?) {
    let local = ClusterFile.standardPath
    let installed = InstalledNode.clusterFile
    guard fileExists(installed) else { return (local, nil) }
    guard fileExists(local), (try? existingPath(local)) != (try? existingPath(installed)) else { return (installed, nil) }
    guard scope != .stoppedNode, !hasRunningNode(local), hasRunningNode(installed) else {
      return (local, "using ./\(local); for this host's installed node, add --config \(installed)")
    }
    return (installed, "using \(installed), because no node of ./\(local) runs")
  }

  private static func hasRunningNode(_ path: String) -> Bool {
    guard let file = try? ClusterFile(readingFile: path) else { return false }
    return file.nodes.contains { AdminSocket(of: $0, in: file).isListening || NodeLock(of: $0, in: file).holder() != nil }
  }
}
