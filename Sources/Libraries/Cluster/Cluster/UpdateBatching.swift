import Membership
import Primitives

/// Decides which updates from other nodes may be batched. Each new view wakes all subscribers, and usually the compiler and every
/// worker. Updates that take traffic away from a node or workload are never delayed.
enum UpdateBatching {
  /// The interval between batches. Arrivals and their cost grow with the cluster, and small clusters do not batch.
  static func gap(members: Int) -> Duration {
    members <= TopologyLimits.keptLinksMax + 1
      ? .zero : min(ClusterLimits.batchGapPerMember * members, ClusterLimits.batchGapMax)
  }

  /// How long a batch waits on an overloaded node.
  ///
  /// - Parameter gracePeriod: the time that gossip currently adds to its suspicion timeouts. It is zero on a node with CPU to spare.
  static func delay(gracePeriod: Duration) -> Duration { min(gracePeriod / 3, ClusterLimits.batchDelayMax) }

  /// Whether a registry change may be batched, as the arrival of a node or workload may.
  static func mayWait(entryFrom old: RegistryEntry?, to new: RegistryEntry?, at local: NodeName) -> Bool {
    new?.key.owner != local && RegistryChange(old: old, new: new).isArrival
  }

  /// Whether a membership change may be batched, as joins, suspicions and refutations may.
  static func mayWait(memberFrom old: Member?, to new: Member?) -> Bool {
    guard let new, new.state.isLive else { return false }
    return old.map { $0.state.isLive && $0.address == new.address && $0.hosts == new.hosts } ?? true
  }
}
