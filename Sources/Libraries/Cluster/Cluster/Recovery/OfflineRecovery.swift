import Consensus
import Primitives

/// What is done to the data directory of a node that does not run.
public enum OfflineRecovery {
  /// Writes the beginning of a cluster of one voter into an empty data directory, which exists.
  public static func begin(
    _ state: ControlState, directory: String, cluster: String, node: NodeName
  ) throws(StorageError) {
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let store = try RaftStore(directory: directory, cluster: cluster, node: node)
    try store.write(Persistence(replacingLogBy: state, after: HardState()))
  }

  /// The Raft log of a node, and the state that it has applied, which may reach further.
  public static func read(
    directory: String, cluster: String, node: NodeName
  ) throws(StorageError) -> (log: RecoveredState, applied: ControlState?) {
    let lock = try DirectoryLock(directory: directory)
    defer { withExtendedLifetime(lock) {} }
    let log = try RaftStore(directory: directory, cluster: cluster, node: node).load(acceptsLoss: true)
    return (log, try? LocalStore(directory: directory).controlState())
  }

  /// Puts a state in the place of the node's history.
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
      // The next start sets a damaged file aside.
      guard case .corrupt = error else { throw error }
    }
  }
}
