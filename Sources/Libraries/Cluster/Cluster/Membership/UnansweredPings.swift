import Membership
import Primitives

/// Finds members that UDP does not reach. SWIM does not: they stay alive by indirect probes and by their links.
struct UnansweredPings {
  /// Since the member's last acknowledgement by datagram.
  private var counts: [NodeName: Int] = [:]

  mutating func sent(_ message: SWIMMessage) {
    if case .ping(_, let target) = message.body { counts[target, default: 0] += 1 }
  }

  mutating func received(_ message: SWIMMessage) {
    if case .acknowledgement = message.body { forget(message.sender) }
  }

  mutating func forget(_ member: NodeName) { counts[member] = nil }

  func isSilent(_ member: NodeName) -> Bool { counts[member] ?? 0 >= ClusterLimits.unansweredPingsMax }
}
