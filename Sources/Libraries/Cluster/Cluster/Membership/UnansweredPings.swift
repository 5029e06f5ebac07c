import Membership
import Primitives

/// Finds members that UDP does not reach. SWIM does not: they stay alive by indirect probes and by their links.
struct UnansweredPings {
  /// Since the member's last acknowledgement by datagram.
  private var counts: [NodeName: (count: Int, since: Instant)] = [:]

  mutating func sent(_ message: SWIMMessage, at now: Instant) {
    if case .ping(_, let target) = message.body { counts[target, default: (0, now)].count += 1 }
  }

  mutating func received(_ message: SWIMMessage) {
    if case .acknowledgement = message.body { forget(message.sender) }
  }

  mutating func forget(_ member: NodeName) { counts[member] = nil }

  func isSilent(_ member: NodeName, at now: Instant) -> Bool {
    counts[member].map { $0.count >= ClusterLimits.unansweredPingsMax && now - $0.since >= ClusterLimits.unansweredPingsTime }
      ?? false
  }
}
