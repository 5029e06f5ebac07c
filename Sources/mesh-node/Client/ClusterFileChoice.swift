import Cluster
import Nodes
import Synchronization

/// Chooses between this folder's cluster file and the installed one, where the user has named none.
final class ClusterFileChoice: Sendable {
  /// A command may stop the node by which the choice was made.
  private let chosen: Mutex<String?> = Mutex(nil)

  /// Besides the commands that inspect the mesh, these overwrite and stop nothing. `detach` changes its units under either file.
  private static var harmless: [Command] {
    [.check, .get, .history, .export, .analyze, .diagnose, .version, .token, .demo, .detach]
  }

  private let command: Command

  init(for command: Command) { self.command = command }

  /// Tells the user once if there were two to choose from.
  func path(for scope: Scope) throws(CommandFailure) -> String {
    if let path = chosen.withLock({ $0 }) { return path }
    let (path, note) = Self.choose(for: scope)
    if let note {
      // The clean-up of a demo that has ended must not reach the installed cluster.
      guard path == ClusterFile.standardPath || isHarmless else {
        throw CommandFailure(
          """
          no node of ./\(ClusterFile.standardPath) runs, but the installed node does, so it is unclear which cluster you mean
          For the installed one, add --config \(path), change to another folder, or remove ./\(ClusterFile.standardPath).
          """)
      }
      Terminal.errorLine("note: \(note)")
    }
    chosen.withLock { $0 = path }
    return path
  }

  private var isHarmless: Bool { command.group == .inspect || Self.harmless.contains { $0.name == command.name } }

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
