import Consensus
import Primitives

/// Rate-limits responses to log pulls from non-control nodes, so that none of them can monopolise the control loop.
///
/// Dropping a pull would make the peer restart the transfer of a full state, so a pull that comes too early is delayed instead.
/// A well-behaved node has only one pull in flight, so only each peer's latest pull is kept.
struct PullPacer {
  private var busyUntil: [NodeName: Instant] = [:]
  private var waiting: [NodeName: CatchUpMessage] = [:]

  /// Whether to respond now; otherwise the pull is kept for `takeDue`.
  mutating func admits(_ pull: CatchUpMessage, from peer: NodeName, at now: Instant) -> Bool {
    let isEarly = now < (busyUntil[peer] ?? .zero)
    waiting[peer] = isEarly ? pull : nil
    return !isEarly
  }

  mutating func responded(to peer: NodeName, bytes: Int, at now: Instant) {
    busyUntil[peer] = now + ClusterLimits.pullPause + .microseconds(bytes / ClusterLimits.pulledBytesPerMicrosecond)
  }

  var nextDeadline: Instant { waiting.keys.compactMap { busyUntil[$0] }.min() ?? .distantFuture }

  mutating func takeDue(at now: Instant) -> [NodeName: CatchUpMessage] {
    busyUntil = busyUntil.filter { now < $0.value }
    let due = waiting.filter { busyUntil[$0.key] == nil }
    for peer in due.keys { waiting[peer] = nil }
    return due
  }
}
