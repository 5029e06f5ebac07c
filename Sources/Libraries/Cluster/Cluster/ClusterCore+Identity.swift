import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Manages the cluster's id and the fingerprint of its join secret.
extension ClusterCore {
  /// On the leader, assigns the cluster's identity once every node has reported which join secret it has.
  func identifyCluster() {
    let state = raft.state
    guard raft.isLeader, let id = state.pendingID else { return }
    var nodes = state.trust.nodes.union(state.configuration.members)
    nodes.formUnion(membership.members.filter(\.state.isLive).map(\.name))
    let entries = Dictionary(registry.registry.nodes.map { ($0.owner, $0.entry) }) { first, _ in first }
    // A leader that joined by token has no cluster file that lists the founders, so all nodes count.
    let founders = local.hasJoined ? nodes : Set(local.listed.map(\.name) + [local.name])
    guard let check = IdentityRule.agreedSecret(of: nodes, founders: founders, entries) else { return }
    proposeQuietly(.identify(ClusterIdentity(id: id, secret: SecretFingerprint(check: check))))
  }

  /// Drops a node of another cluster, whose gossip may use the same join secret.
  func partFromForeign(_ node: NodeName) {
    guard linkLedger.noteForeign(node, at: loop.now) else { return }
    if let member = membership.member(node), node != local.name {
      if member.state.isLive { membership.feed(.peerLeaving(node, incarnation: member.incarnation)) }
      membership.forget(node)
      registry.forget(node)
    }
    publish(.members)
  }

  /// Applies the cluster identity and the join secret's fingerprint from the log.
  func identityChanged() {
    guard let identity = raft.state.identity else { return }
    links.belong(to: identity.id)
    if keys.secrets.follow(identity.secret) { secretChanged() }
  }

  /// Announces which join secret this node has, and tells local components to read the Secrets again.
  func secretChanged() {
    publish([.objects, .trust])
    keys.prove(in: raft.state)
    ownEntries.report(secretCheck: keys.secrets.check)
  }
}

enum IdentityRule {
  /// The fingerprint of the join secret that most founding nodes have. Nil while a node has no registry entry, or while it is
  /// unclear whose secret is wrong.
  ///
  /// - Parameter founders: the nodes whose secrets count. Nodes that joined by token do not, as they may have an earlier cluster's.
  static func agreedSecret(of nodes: Set<NodeName>, founders: Set<NodeName>, _ entries: [NodeName: NodeRegistryEntry])
    -> [UInt8]?
  {
    var counts: [[UInt8]: Int] = [:]
    for node in nodes {
      guard let entry = entries[node] else { return nil }
      if founders.contains(node), entry.secretCheck.count == SecretFingerprint.checkBytes {
        counts[entry.secretCheck, default: 0] += 1
      }
    }
    let all = counts.values.reduce(0, +)
    return counts.first { $0.value * 2 > all }?.key
  }
}

extension ClusterView {
  /// The live nodes that report a join secret with a different fingerprint.
  public func nodesWithAnotherSecret(than check: [UInt8]) -> [NodeName] {
    let live = Set(members.filter(\.state.isLive).map(\.name)).subtracting(control.rights.workers.keys)
    return registry.nodes.filter { live.contains($0.owner) && !$0.entry.secretCheck.isEmpty && $0.entry.secretCheck != check }
      .map(\.owner)
  }
}
