import Consensus
import MeshActors

/// How far a reload of this process has come.
enum ReloadState {
  case idle
  case preparing
  case prepared(Successor, drain: Duration?)
  case begun(Successor, drain: Duration?)
}

/// Whether a node is starting or stopping, and what it has been asked to do with its process. `NodeProcess` carries that out.
struct NodeLifecycle {
  /// Wakes `NodeProcess` when a signal arrives or one of the requests below is made.
  let attention = Wakeup()
  var isStopping = false
  /// True while the node waits for the workloads of the process that it replaces.
  var isResuming = false
  private(set) var reload = ReloadState.idle { didSet { attention.signal() } }
  private(set) var isAskedToLeave = false { didSet { attention.signal() } }
  /// The reason why this node must exit, if any.
  private(set) var reasonToEnd: String? { didSet { attention.signal() } }
  /// The leader's state, from which this node restarts because its own Raft history has diverged.
  private(set) var replacement: ControlState? { didSet { attention.signal() } }

  var isAskedToEnd: Bool { isAskedToLeave || reasonToEnd != nil }

  mutating func askToLeave() { isAskedToLeave = true }

  mutating func end(because reason: String) { reasonToEnd = reason }

  mutating func restart(with state: ControlState) { replacement = state }

  // MARK: The steps of a reload

  var mayReload: Bool {
    guard case .idle = reload else { return false }
    return !isStopping && !isResuming
  }

  mutating func prepareReload() { reload = .preparing }

  mutating func abandonReload() { reload = .idle }

  mutating func accept(_ successor: Successor, drain: Duration?) { reload = .prepared(successor, drain: drain) }

  mutating func beginReload() {
    if case .prepared(let successor, let drain) = reload { reload = .begun(successor, drain: drain) }
  }
}
