import Primitives

/// Rate-limits gossip and registry messages from each worker node, since one message may cost every node a signature check or a
/// new snapshot. The next anti-entropy sync recovers the entries of a dropped message.
struct WorkerAllowance {
  /// The time at which each worker node's rate limit budget is full again.
  private var fullAt: [NodeName: Instant] = [:]

  /// - Parameter bytes: of the message. A registry entry takes some hundred.
  mutating func admits(bytes: Int, from node: NodeName, at now: Instant) -> Bool {
    let start = max(fullAt[node] ?? now, now)
    guard start - now < GossipLimits.workerBurst else { return false }
    fullAt[node] = start + GossipLimits.workerKilobyteGap * (1 + bytes / 1024)
    return true
  }

  mutating func forget(_ node: NodeName) { fullAt[node] = nil }
}
