import Consensus
import Primitives

/// Recovery operations on the data directory of a stopped node.
public enum OfflineRecovery {
  /// Bootstraps a single-voter cluster in an existing, empty data directory.
  public static func begin(
    _ state: ControlState, directory: String, cluster: String, node: NodeName
  ) throws(StorageError) {
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let store = try RaftStore(directory: directory, cluster: cluster, node: node)
    try store.write(Persistence(replacingLogBy: state, after: HardState()))
  }

  /// Reads a node's Raft log and its applied state, which may be ahead of that log.
  public static func read(
    directory: String, cluster: String, node: NodeName
  ) throws(StorageError) -> (log: RecoveredState, applied: ControlState?) {
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let log = try RaftStore(directory: directory, cluster: cluster, node: node).load(acceptsLoss: true)
    return (log, try? LocalStore(directory: directory).controlState())
  }

  /// Replaces the node's Raft history with the given state.
  public static func replaceHistory(
    by state: ControlState, directory: String, cluster: String, node: NodeName
  ) throws(StorageError) {
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let store = try RaftStore(directory: directory, cluster: cluster, node: node)
    let found = try store.load(acceptsLoss: true)
    if found.last.index > .zero || state.configuration.contains(node) {
      try store.write(Persistence(replacingLogBy: state, after: found.hardState))
      try store.forgetHealing()
    }
    do { try LocalStore(directory: directory).keep(state.snapshot()) } catch {
      // Ignore a corrupt file, because the next start moves it aside.
      guard case .corrupt = error else { throw error }
    }
  }
}
