import Consensus
import Membership
import Primitives

extension ClusterView {
  /// The members as people are told of them. Gossip forgets a node that stays down while all others restart; here it is dead.
  public func shownMembers(at now: Instant) -> [Member] {
    guard let own = member(raft.local), now - own.since >= ClusterLimits.unheardTime else { return members }
    let unheard: [Member] = control.nodes.values.compactMap { node in
      // Incarnations are start times: a later one is of a newcomer whose row has overtaken the gossip.
      guard member(node.name) == nil, isTrusted(node.name), control.posture(of: node.name) != .leaving,
        let incarnation = registry.row(.node(node.name))?.version.incarnation, incarnation < own.incarnation
      else { return nil }
      let address = NodeAddress(host: node.address, port: own.address.port)
      let record = MemberRecord(
        name: node.name, address: address, incarnation: incarnation, locality: node.locality)
      return Member(record: record, state: .dead, since: own.since)
    }
    return unheard.isEmpty ? members : (members + unheard).sorted { $0.name < $1.name }
  }

  /// Whether an operator has ended the node for good, by `leave` or `forget`.
  public func isDeparting(_ node: NodeName) -> Bool { control.posture(of: node).isDeparting }

  /// Gossip says `left` of every node that says goodbye, also of one that keeps its place in the cluster.
  public func isStopped(_ member: Member) -> Bool { member.state == .left && !isDeparting(member.name) }

  /// The state of a member in texts for people.
  public func shownState(of member: Member) -> String { member.state.shown(posture: control.posture(of: member.name)) }

  /// The voters that do not run, while this node has seen no leader ever. The first election needs all of them.
  public var awaitedFounders: [NodeName] {
    raft.leader == nil && raft.last.index == .zero && control.applied.index == .zero && exclusion == nil ? quorum.missing : []
  }
}

extension NodePosture {
  fileprivate var isDeparting: Bool { self == .leaving || self == .gone }
}

extension MemberState {
  /// In texts for people, a node that said goodbye is `stopped`, unless it was ended for good.
  public func shown(posture: NodePosture) -> String { self == .left && !posture.isDeparting ? "stopped" : description }

  /// The same for the words of the admin API. One that is no state stays as it is.
  public static func shown(_ state: String, posture: String?) -> String {
    let known: NodePosture = NodePosture.allCases.first { $0.description == posture } ?? .active
    return allCases.first { $0.description == state }?.shown(posture: known) ?? state
  }
}
