import Consensus
import Membership
import Primitives
import Transport

/// Which cluster this is, and which join secret it has.
extension ClusterCore {
  /// On the node that leads: gives the cluster its identity, once every node has said which join secret it has.
  func identifyCluster() {
    let state = raft.state
    guard raft.isLeader, let id = state.pendingID else { return }
    var nodes = state.trust.nodes.union(state.configuration.members)
    nodes.formUnion(membership.members.filter(\.state.isLive).map(\.name))
    let rows = Dictionary(registry.registry.nodes.map { ($0.owner, $0.row) }) { first, _ in first }
    let founders = local.hasJoined ? nodes : Set(local.listed.map(\.name) + [local.name])
    guard let check = IdentityRule.agreedSecret(of: nodes, founders: founders, rows) else { return }
    proposeQuietly(.identify(ClusterIdentity(id: id, secret: SecretMark(check: check))))
  }

  /// The other cluster's gossip may be sealed with the key of this one's join secret. A stranger that claims the name of a node which is
  /// linked changes nothing.
  func partFromForeign(_ node: NodeName) {
    guard !linkedNodes.contains(node), foreignNodes.insert(node).inserted else { return }
    if let member = membership.member(node), node != local.name {
      if member.state.isLive { membership.feed(.peerLeaving(node, incarnation: member.incarnation)) }
      membership.forget(node)
      registry.forget(node)
    }
    publish(.members)
  }

  /// Follows what the log says of both.
  func identityChanged() {
    guard let identity = raft.state.identity else { return }
    links.belong(to: identity.id)
    if secrets.follow(identity.secret) { secretChanged() }
  }

  /// Tells the others which join secret this node has, and everybody here to look at the Secrets again.
  func secretChanged() {
    publish([.objects, .trust])
    proveMembership()
    guard nodeRow.secretCheck != secrets.check else { return }
    nodeRow.secretCheck = secrets.check
    try? registry.publish(node: nodeRow)
  }
}

enum IdentityRule {
  /// The check of the join secret that most founders have. Nil while a node has no registry entry, or while it is
  /// not clear whose secret is wrong.
  ///
  /// - Parameter founders: a node that has joined by token is none, as its host may have the secret of an earlier cluster.
  static func agreedSecret(of nodes: Set<NodeName>, founders: Set<NodeName>, _ rows: [NodeName: NodeRow]) -> [UInt8]? {
    var counts: [[UInt8]: Int] = [:]
    for node in nodes {
      guard let row = rows[node] else { return nil }
      if founders.contains(node), row.secretCheck.count == SecretMark.checkBytes { counts[row.secretCheck, default: 0] += 1 }
    }
    let all = counts.values.reduce(0, +)
    return counts.first { $0.value * 2 > all }?.key
  }
}

extension ClusterView {
  /// Live nodes that say they have another join secret than the one with that check.
  public func nodesWithAnotherSecret(than check: [UInt8]) -> [NodeName] {
    let live = Set(members.filter(\.state.isLive).map(\.name)).subtracting(control.rights.workers.keys)
    return registry.nodes.filter { live.contains($0.owner) && !$0.row.secretCheck.isEmpty && $0.row.secretCheck != check }
      .map(\.owner)
  }
}
