import Primitives

/// Decides, on the Raft leader, which nodes have been absent for so long that the cluster removes them.
///
/// A node cannot tell whether a peer is dead or on the other side of a partition. So absence is timed only while the leader
/// sees more than half of the cluster's nodes as live. Otherwise all the timers are reset.
public struct DeadNodeWatch: Sendable {
  /// Since when each node has been away without a break, as far as this leader has seen it.
  private var absentSince: [NodeName: Instant] = [:]

  public init() {}

  /// Returns the nodes that are due for removal, sorted. A leader calls it periodically within a single term.
  ///
  /// - Parameters:
  ///   - live: members that are alive or suspect, this node among them.
  ///   - lost: when gossip last reported each member as dead or stopped.
  ///   - consensus: the voters and learners. They are never due, so `VoterSelection` has to replace them first.
  public mutating func due(
    after period: Duration, in control: ControlState, live: Set<NodeName>, lost: [NodeName: Instant], consensus: Set<NodeName>,
    at now: Instant
  ) -> [NodeName] {
    let absent: Set<NodeName> = control.trust.nodes.subtracting(live)
    guard absent.count * 2 < control.trust.nodes.count else {
      absentSince = [:]
      return []
    }
    absentSince = Dictionary(uniqueKeysWithValues: absent.map { ($0, max(absentSince[$0] ?? now, lost[$0] ?? .zero)) })
    return absentSince.filter { node, since in
      // Keep a draining node, because the operator who drained it intends to bring it back.
      now - since >= period && control.desiredState(of: node) != .draining && !consensus.contains(node)
        && control.roles.roles(heldBy: node).isEmpty
    }.keys.sorted()
  }
}
