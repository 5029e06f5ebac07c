import Primitives

/// Rate-limits gossip and registry messages from each worker node, since one message may cost every node a signature check or a
/// new snapshot. The next anti-entropy sync recovers the entries of a dropped message.
struct WorkerAllowance {
  /// The time at which each worker node's rate limit budget is full again.
  private var fullAt: [NodeName: Instant] = [:]

  /// Whether the node may send a message of this size now, which is then charged to it. A registry entry has a few hundred bytes.
  mutating func admits(bytes: Int, from node: NodeName, at now: Instant) -> Bool {
    let start = max(fullAt[node] ?? now, now)
    guard start - now < GossipLimits.workerBurst else { return false }
    fullAt[node] = start + GossipLimits.workerKilobyteGap * (1 + bytes / 1024)
    return true
  }

  mutating func forget(_ node: NodeName) { fullAt[node] = nil }
}
