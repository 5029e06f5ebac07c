import Membership
import Primitives

/// Decides which news of other nodes may wait for the next view. Each view wakes all its followers, and most of them a compilation and
/// every worker. News that takes traffic away from a node or a workload never waits for others of a burst.
enum UpdateBatching {
  /// Between two batches. Arrivals and the cost of each grow with the cluster; a small one takes each by itself.
  static func gap(members: Int) -> Duration {
    members <= TopologyLimits.keptLinksMax + 1 ? .zero : min(ClusterLimits.newsGapPerMember * members, ClusterLimits.newsGapMax)
  }

  /// - Parameter gracePeriod: that gossip adds to its suspicions now; zero on a node with processor time to spare.
  static func delay(gracePeriod: Duration) -> Duration { min(gracePeriod / 3, ClusterLimits.newsDelayMax) }

  /// Nodes and workloads that come.
  static func mayWait(rowFrom old: Row?, to new: Row?, at local: NodeName) -> Bool {
    new?.key.owner != local && RowChange(old: old, new: new).isArrival
  }

  /// Members that come, suspicions and their refutations.
  static func mayWait(memberFrom old: Member?, to new: Member?) -> Bool {
    guard let new, new.state.isLive else { return false }
    return old.map { $0.state.isLive && $0.address == new.address && $0.hosts == new.hosts } ?? true
  }
}
