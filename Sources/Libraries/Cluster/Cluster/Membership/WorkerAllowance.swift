import Primitives

/// Bounds the gossip and registry messages that are taken from one worker node, since each may cost every node a signature check or
/// a new snapshot. The next comparison of registries brings the rows of a dropped message.
struct WorkerAllowance {
  /// When each worker's allowance is whole again.
  private var fullAt: [NodeName: Instant] = [:]

  /// - Parameter bytes: of the message. A row takes some hundred.
  mutating func admits(bytes: Int, from node: NodeName, at now: Instant) -> Bool {
    let start = max(fullAt[node] ?? now, now)
    guard start - now < ClusterLimits.workerBurst else { return false }
    fullAt[node] = start + ClusterLimits.workerKilobyteGap * (1 + bytes / 1024)
    return true
  }

  mutating func forget(_ node: NodeName) { fullAt[node] = nil }
}
