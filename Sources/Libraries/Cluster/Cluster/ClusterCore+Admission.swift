import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Tracks nodes that have connected to this one but are not yet admitted in the Raft log.
struct JoiningNodes {
  /// The token joins that this node is sponsoring and that the log has not yet decided.
  var joins: [NodeName: TokenJoin] = [:]
  /// When to propose each join again. Each proposal costs all nodes a log entry, and the result may be batched.
  var vouchAgainAt: [NodeName: Instant] = [:]
  /// When this node was first seen to be admitted in the log.
  var admittedAt: Instant?
  /// The trust bundle version in which each of these nodes claims to be a member.
  var laterMembers: [NodeName: UInt64] = [:]
  /// The nodes that have proved knowledge of the join secret.
  var introduced: Set<NodeName> = []

  mutating func forget(_ node: NodeName) {
    joins[node] = nil
    vouchAgainAt[node] = nil
    laterMembers[node] = nil
    introduced.remove(node)
  }
}

/// Admits nodes to the Raft log: both those that join through this node, and this node itself.
extension ClusterCore {
  /// Sponsors the join of an unknown node that has proved a join token to this node.
  func joining(_ node: NodeName, token: UInt64, authority: [UInt8], address: SocketAddress) {
    let admitted = AdmittedNode(
      name: node, address: address.ip.map { "\($0)" } ?? "\(address)", locality: "", canIssue: true)
    let join = TokenJoin(token: JoinTokenID(token), node: admitted, certificate: authority, at: clock.milliseconds())
    newcomers.joins[node] = join
    settleJoins()
    // The log may have decided already, in which case `settleJoins` has removed the join.
    let isUndecided: Bool = newcomers.joins[node] != nil
    if isUndecided { proposeJoin(join) }
  }

  /// Whether the peer is authoritative for the cluster: any control node, or any node while this one has no log.
  func speaksForCluster(_ node: NodeName) -> Bool {
    let state = raft.state
    if state.trust.anchors.isEmpty { return state.revision.number == 0 }
    return state.trust.nodes.contains(node) && state.desiredState(of: node) != .gone && !state.rights.isWorker(node)
  }

  func auditRefusedToken(of node: NodeName, _ text: String) {
    // Audit only as a member: a joining node uses the same code to refuse a peer that does not know its token.
    guard raft.state.trust.nodes.contains(local.name) else { return }
    denied(DeniedAction(.node(node), mayNot: "join the cluster", needs: "a valid join token: \(text)"))
  }

  /// Unblocks the links of joining nodes that the log has admitted, and closes those whose name went to another node.
  func settleJoins() {
    for (node, join) in newcomers.joins {
      let anchors = raft.state.trust.anchors(of: node)
      guard !anchors.isEmpty else { continue }
      newcomers.joins[node] = nil
      guard anchors.contains(where: { $0.certificate == join.certificate }) else {
        links.disconnect(node, reason: Outcome.Reason.nameInUse.words)
        continue
      }
      // Publish first, so that the handler of the new node's first frame sees its peer class.
      publish(.members)
      publisher.publishPending()
      links.release(node, authority: join.certificate)
    }
  }

  /// Repeats proposals that an election may have lost, and closes links to nodes that turn out not to be members.
  func lookAfterAdmissions() {
    let trust = raft.state.trust
    let trustedNodes = trust.nodes
    settleJoins()
    for (node, join) in newcomers.joins where (newcomers.vouchAgainAt[node] ?? .zero) <= loop.now { proposeJoin(join) }
    // A peer's claim to be a member can be checked once this node has the trust bundle's version that the peer named.
    for (node, version) in newcomers.laterMembers where version <= trust.version.number {
      newcomers.laterMembers[node] = nil
      if !trustedNodes.contains(node) { part(from: node, reason: "\(node) was removed from the cluster") }
    }
    guard leader != nil, trustedNodes.contains(local.name), membershipStatus.desiredState != .gone else { return }
    // The remaining duties are those of an admitted node.
    let admittedAt: Instant = newcomers.admittedAt ?? loop.now
    newcomers.admittedAt = admittedAt
    // Keep the join token until peers have applied this node's admission, since they accept it only by the token until then.
    if loop.now - admittedAt >= batchTime { links.retireToken() }
    announceControlKey()
    // Propose the seeds' admission from here: a leader that joined by token has no cluster file that lists them.
    newcomers.introduced = newcomers.introduced.filter { !trustedNodes.contains($0) && raft.state.nodes[$0] == nil }
    for seed in local.listed where newcomers.introduced.contains(seed.name) && raft.state.desiredState(of: seed.name) != .gone {
      proposeQuietly(.admitNode(AdmittedNode(name: seed.name, address: seed.address.host, locality: "", canIssue: true)))
    }
    // Keep this node's address in the Raft log current, because members that have never seen it dial that address.
    guard raft.state.nodes[local.name]?.address != local.address.host else { return }
    proposeQuietly(
      .admitNode(AdmittedNode(name: local.name, address: local.address.host, locality: local.locality, canIssue: true)))
  }

  /// The time within which all nodes learn of a join, even during a burst of joins.
  private var batchTime: Duration { batchGap > .zero ? (batchGap + batchDelay) * 3 : .zero }

  private func proposeJoin(_ join: TokenJoin) {
    let node = join.node.name
    let links = links
    newcomers.vouchAgainAt[node] = loop.now + batchTime
    let closeIfRefused: @Sendable (Outcome) -> Void = { outcome in
      if case .invalid(let reason) = outcome { links.disconnect(node, reason: reason.words) }
      if case .limit = outcome { links.disconnect(node, reason: "the cluster has as many nodes as it may have") }
    }
    if raft.isLeader {
      raft.propose(.joinByToken(join)) {
        if case .success(let entry) = $0, let outcome = entry.outcome { closeIfRefused(outcome) }
      }
    } else if let leader, let forward {
      Task {
        if let reply = try? await forward(.joinByToken(join), leader, .now + .seconds(10)) { closeIfRefused(reply.outcome) }
      }
    }
  }

  /// On the leader, updates the control key after a join secret rotation, so that worker nodes also stop accepting holders of the
  /// old secret as control nodes. An upgraded cluster gets its first key here.
  private func announceControlKey() {
    guard raft.isLeader, let key = keys.controlKeyToAnnounce(in: raft.state, at: clock.milliseconds()) else { return }
    proposeQuietly(.changeRights(.expectWorkers(controlKey: key, listed: [])))
  }
}
