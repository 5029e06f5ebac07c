import Cluster
import NodeSetup
import Synchronization

/// Chooses between this folder's cluster file and the installed one, where the user has named none.
final class ClusterFileChoice: Sendable {
  /// Cached, since a command may stop the node on which the choice was based.
  private let chosen: Mutex<String?> = Mutex(nil)

  enum Choice: Equatable {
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

  /// What the choice asks about cluster files, by their paths. Tests give their own answers.
  struct Files: Sendable {
    var exists: @Sendable (String) -> Bool = { fileExists($0) }
    var areSame: @Sendable (String, String) -> Bool = { (try? existingPath($0)) == (try? existingPath($1)) }
    var hasRunningNode: @Sendable (String) -> Bool = { ClusterFileChoice.hasRunningNode($0) }
  }

  private let command: Command

  init(for command: Command) { self.command = command }

  /// Returns the chosen cluster file, and tells the user once if there were two candidates.
  func path(for scope: Scope) throws(CommandFailure) -> String {
    if let path = chosen.withLock({ $0 }) { return path }
    let choice = Self.choose(for: scope)
    if let note = try note(on: choice) { Terminal.errorLine(note) }
    chosen.withLock { $0 = choice.path }
    return choice.path
  }

  /// Returns what the user has to know of a choice, or throws if the command must not act on it.
  func note(on choice: Choice) throws(CommandFailure) -> String? {
    let local = "./\(ClusterFile.standardPath)"
    let installed = InstalledNode.clusterFile
    switch choice {
    case .only: return nil
    case .local: return "note: using \(local); for this host's installed node, add --config \(installed)"
    case .installed where command.fitsEitherCluster:
      return "note: using \(installed), because no node of \(local) runs"
    case .installed:
      throw CommandFailure(
        """
        no node of \(local) runs, but the installed node does, so it is unclear which cluster you mean
        For the installed one, add --config \(installed), change to another folder, or remove \(local).
        """)
    }
  }

  static func choose(for scope: Scope, among files: Files = Files()) -> Choice {
    let local = ClusterFile.standardPath
    let installed = InstalledNode.clusterFile
    guard files.exists(installed) else { return .only(local) }
    guard files.exists(local), !files.areSame(local, installed) else { return .only(installed) }
    guard scope != .stoppedNode else { return .local }
    let runsOnlyInstalledNode: Bool = !files.hasRunningNode(local) && files.hasRunningNode(installed)
    return runsOnlyInstalledNode ? .installed : .local
  }

  private static func hasRunningNode(_ path: String) -> Bool {
    guard let file = try? ClusterFile(readingFile: path) else { return false }
    return file.nodes.contains { AdminSocket(of: $0, in: file).isListening || NodeLock(of: $0, in: file).holder() != nil }
  }
}
