import Consensus
import Membership
import Primitives

extension ClusterView {
  /// The member list shown to users. A node that gossip forgot, by staying down while all others restarted, appears as dead.
  public func shownMembers(at now: Instant) -> [Member] {
    guard let own = member(raft.local), now - own.since >= ClusterLimits.unheardTime else { return members }
    let unheard: [Member] = control.nodes.values.compactMap { node in
      // Incarnations are start times. A later one than ours is a new node whose registry entry arrived before its gossip.
      guard member(node.name) == nil, isTrusted(node.name), control.desiredState(of: node.name) != .leaving,
        let incarnation = registry.entry(.node(node.name))?.version.incarnation, incarnation < own.incarnation
      else { return nil }
      let address = NodeAddress(host: node.address, port: own.address.port)
      let record = MemberRecord(
        name: node.name, address: address, incarnation: incarnation, locality: node.locality)
      return Member(record: record, state: .dead, since: own.since)
    }
    return unheard.isEmpty ? members : (members + unheard).sorted { $0.name < $1.name }
  }

  /// Whether an operator has permanently removed the node with `leave` or `forget`.
  public func isDeparting(_ node: NodeName) -> Bool { control.desiredState(of: node).isDeparting }

  /// Whether the node is only stopped. Gossip reports `left` after every graceful shutdown, even a temporary one.
  public func isStopped(_ member: Member) -> Bool { member.state == .left && !isDeparting(member.name) }

  /// Returns the member's state as it is displayed to users.
  public func shownState(of member: Member) -> String { member.state.shown(posture: control.desiredState(of: member.name)) }

  /// The initial voters that are not running, if this node has never seen a leader. The first election needs all of them.
  public var awaitedFounders: [NodeName] {
    raft.leader == nil && raft.last.index == .zero && !control.hasHistory && exclusion == nil ? quorum.missing : []
  }

  /// Nil unless there are `awaitedFounders`.
  public var waitForFounders: String? {
    guard !awaitedFounders.isEmpty else { return nil }
    let names = awaitedFounders.map(\.string).joined(separator: ", ")
    return "waiting for \(names): a new cluster needs all of its voters once; later a majority is enough"
  }
}

extension DesiredNodeState {
  fileprivate var isDeparting: Bool { self == .leaving || self == .gone }
}

extension MemberState {
  /// Returns the displayed state. A node that shut down gracefully is `stopped`, unless it was removed permanently.
  public func shown(posture: DesiredNodeState) -> String { self == .left && !posture.isDeparting ? "stopped" : description }

  /// Like `shown(posture:)`, for the admin API's strings. An unknown state is returned unchanged.
  public static func shown(_ state: String, posture: String?) -> String {
    let known: DesiredNodeState = DesiredNodeState.allCases.first { $0.description == posture } ?? .active
    return allCases.first { $0.description == state }?.shown(posture: known) ?? state
  }
}
