import Cluster
import Nodes
import Synchronization

/// Chooses between this folder's cluster file and the installed one, where the user has named none.
final class ClusterFileChoice: Sendable {
  /// Cached, since a command may stop the node on which the choice was based.
  private let chosen: Mutex<String?> = Mutex(nil)

  enum Choice {
    /// There is only one cluster file to choose.
    case only(String)
    case local
    /// This folder has a file too, but only the installed node runs.
    case installed

    var path: String {
      switch self {
      case .only(let path): path
      case .local: ClusterFile.standardPath
      case .installed: InstalledNode.clusterFile
      }
    }
  }

  private let command: Command
  private let mayMeanDemo: Bool

  init(for command: Command, words: [String]) {
    self.command = command
    mayMeanDemo = command.traits.contains(.cleansUp) || words.contains { $0.lowercased().contains("bookinfo") }
  }

  /// Returns the chosen cluster file, and tells the user once if there were two candidates.
  func path(for scope: Scope) throws(CommandFailure) -> String {
    if let path = chosen.withLock({ $0 }) { return path }
    let choice = Self.choose(for: scope)
    let local = "./\(ClusterFile.standardPath)"
    let installed = InstalledNode.clusterFile
    switch choice {
    case .only: break
    case .local: Terminal.errorLine("note: using \(local); for this host's installed node, add --config \(installed)")
    case .installed where command.fitsEitherCluster || (DemoFiles.isDemos(local) && !mayMeanDemo):
      Terminal.errorLine("note: using \(installed), because no node of \(local) runs")
    case .installed:
      // A command that cleans up after a finished demo must not fall back to the installed cluster.
      throw CommandFailure(
        """
        no node of \(local) runs, but the installed node does, so it is unclear which cluster you mean
        For the installed one, add --config \(installed), change to another folder, or remove \(local).
        """)
    }
    chosen.withLock { $0 = choice.path }
    return choice.path
  }

  static func choose(for scope: Scope) -> Choice {
    let local = ClusterFile.standardPath
    let installed = InstalledNode.clusterFile
    guard fileExists(installed) else { return .only(local) }
    guard fileExists(local), (try? existingPath(local)) != (try? existingPath(installed)) else { return .only(installed) }
    return scope != .stoppedNode && !hasRunningNode(local) && hasRunningNode(installed) ? .installed : .local
  }

  private static func hasRunningNode(_ path: String) -> Bool {
    guard let file = try? ClusterFile(readingFile: path) else { return false }
    return file.nodes.contains { AdminSocket(of: $0, in: file).isListening || NodeLock(of: $0, in: file).holder() != nil }
  }
}
