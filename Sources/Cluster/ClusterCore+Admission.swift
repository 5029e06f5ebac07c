import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Nodes that have a link to this one before the log knows them.
struct Newcomers {
  /// This node vouches for them, until the log has answered.
  var joins: [NodeName: TokenJoin] = [:]
  /// The version of the trust bundle in which each said it is a member.
  var laterMembers: [NodeName: UInt64] = [:]
  /// They have proved the join secret.
  var introduced: Set<NodeName> = []

  mutating func forget(_ node: NodeName) {
    joins[node] = nil
    laterMembers[node] = nil
    introduced.remove(node)
  }
}

/// How nodes come into the log: newcomers through this node, and this node itself.
extension ClusterCore {
  /// A stranger proved a join token to this node, which vouches for it.
  func joining(_ node: NodeName, token: UInt64, authority: [UInt8], address: SocketAddress) {
    let admitted = AdmittedNode(
      name: node, address: address.ip.map { "\($0)" } ?? "\(address)", locality: "", canIssue: true)
    let join = TokenJoin(token: JoinTokenID(token), node: admitted, certificate: authority, at: clock.milliseconds())
    newcomers.joins[node] = join
    vouch(join)
  }

  /// Repeats what may have met an election, and ends the links of nodes that turn out to be no members.
  func lookAfterAdmissions() {
    let trust = raft.state.trust
    let known = Set(trust.anchors.map(\.node))
    newcomers.joins = newcomers.joins.filter { !known.contains($0.key) }
    for join in newcomers.joins.values { vouch(join) }
    for (node, version) in newcomers.laterMembers where version <= trust.version.number {
      newcomers.laterMembers[node] = nil
      if !known.contains(node) { part(from: node, reason: "\(node) was removed from the cluster") }
    }
    guard leader != nil, known.contains(local.name), posture != .gone else { return }
    links.retireToken()
    // A leader that came with a token has no cluster file that lists them.
    newcomers.introduced = newcomers.introduced.filter { !known.contains($0) && raft.state.nodes[$0] == nil }
    for seed in local.listed where newcomers.introduced.contains(seed.name) && raft.state.posture(of: seed.name) != .gone {
      proposeQuietly(.admitNode(AdmittedNode(name: seed.name, address: seed.address.host, locality: "", canIssue: true)))
    }
    // Members that never saw this node dial the address in the log.
    guard raft.state.nodes[local.name]?.address != local.address.host else { return }
    proposeQuietly(
      .admitNode(AdmittedNode(name: local.name, address: local.address.host, locality: local.locality, canIssue: true)))
  }

  private func vouch(_ join: TokenJoin) {
    let (node, links) = (join.node.name, links)
    let judge: @Sendable (Outcome) -> Void = { outcome in
      if case .invalid(let reason) = outcome { links.disconnect(node, reason: reason.words) }
      if case .limit = outcome { links.disconnect(node, reason: "the cluster has as many nodes as it may have") }
    }
    if raft.isLeader {
      raft.propose(.joinByToken(join)) { if case .success(let entry) = $0, let outcome = entry.outcome { judge(outcome) } }
    } else if let leader, let forward {
      Task { if let outcome = try? await forward(.joinByToken(join), leader, .now + .seconds(10)) { judge(outcome) } }
    }
  }

  /// Gives the links the keys by which a peer with another trust bundle knows this node for a member.
  func proveMembership() {
    if let authorityKey { links.prove(MemberKeys(authority: authorityKey, shared: secrets.seal.memberKeys)) }
  }
}
