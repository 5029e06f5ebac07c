import Primitives

/// Why a node cannot keep the Raft log, or keeps it slowly. Each case has its own remedy.
public enum StorageFault: Hashable, Sendable {
  /// The disk is full. The node resumes automatically once there is space.
  case full(String)
  /// A write or sync has failed, so the state on the disk is unknown until the node restarts.
  case failed(String)
  /// This version cannot apply an entry or a snapshot.
  case unreadable(String)
  /// A write has waited this long, and still does.
  case stalled(Duration)
  /// Writes take this long.
  case slow(Duration)

  /// Whether the node can no longer vote.
  public var stopsVoting: Bool { if case .slow = self { false } else { true } }

  /// - Parameter node: a name, or "this node".
  public func sentence(about node: String) -> String {
    switch self {
    case .full(let detail):
      "the disk of \(node) is full (\(detail)): it decides nothing with the others until there is room again"
    case .failed(let detail): "the disk of \(node) has failed, so it no longer votes: \(detail)"
    case .unreadable(let detail): "\(node) takes no more changes: \(detail)"
    case .stalled(let time): "the disk of \(node) has not finished a write for \(time.components.seconds) s, so it cannot vote"
    case .slow(let time):
      "the disk of \(node) takes \(Int(time.inMilliseconds)) ms for a sync, so changes and failovers are slow"
    }
  }
}
