import Membership
import Primitives

/// Detects members that are unreachable by UDP. SWIM misses this, as indirect probes and TCP links keep them alive.
struct UnansweredPings {
  /// Each member's unanswered pings since its last acknowledgement over UDP.
  private var counts: [NodeName: (count: Int, since: Instant)] = [:]

  mutating func sent(_ message: SWIMMessage, at now: Instant) {
    if case .ping(_, let target) = message.body { counts[target, default: (0, now)].count += 1 }
  }

  mutating func received(_ message: SWIMMessage) {
    if case .acknowledgement = message.body { forget(message.sender) }
  }

  mutating func forget(_ member: NodeName) { counts[member] = nil }

  func isSilent(_ member: NodeName, at now: Instant) -> Bool {
    counts[member].map { $0.count >= GossipLimits.unansweredPingsMax && now - $0.since >= GossipLimits.unansweredPingsTime }
      ?? false
  }
}
