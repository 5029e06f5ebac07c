import Membership
import Networking
import Primitives

/// Decides which news of other nodes may wait for the next view while processors are short. Each view wakes all its followers, and
/// most of them a compilation and every worker. News that takes traffic away from a node or a workload never waits.
final class NewsBatching {
  private var isOpen: Bool = false

  /// A batch that is open already keeps its end.
  func end(after delay: Duration, on loop: EventLoop, publish: @escaping () -> Void) {
    guard !exchange(&isOpen, with: true) else { return }
    loop.schedule(after: delay) {
      self.isOpen = false
      publish()
    }
  }

  /// - Parameter gracePeriod: that gossip adds to its suspicions now; zero on a node with processor time to spare.
  static func delay(gracePeriod: Duration) -> Duration { min(gracePeriod / 3, ClusterLimits.newsDelayMax) }

  /// Nodes and workloads that come.
  static func mayWait(rowFrom old: Row?, to new: Row?, at local: NodeName) -> Bool {
    guard let new, new.key.owner != local else { return false }
    switch (old?.content, new.content) {
    case (nil, .node), (nil, .workload): return true
    case (.workload(let before)?, .workload): return before.health == .starting
    default: return false
    }
  }

  /// Members that come, suspicions and their refutations.
  static func mayWait(memberFrom old: Member?, to new: Member?) -> Bool {
    guard let new, new.state.isLive else { return false }
    return old.map { $0.state.isLive && $0.address == new.address && $0.hosts == new.hosts } ?? true
  }
}
