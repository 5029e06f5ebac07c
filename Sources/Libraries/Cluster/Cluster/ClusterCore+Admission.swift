import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Nodes that have a link to this one before the log knows them.
struct Newcomers {
  /// This node vouches for them, until the log has answered.
  var joins: [NodeName: TokenJoin] = [:]
  /// Each request is an entry for all nodes, and the answer may wait for a batch.
  var vouchAgainAt: [NodeName: Instant] = [:]
  /// Since when the log has had this node.
  var admittedAt: Instant?
  /// The version of the trust bundle in which each said it is a member.
  var laterMembers: [NodeName: UInt64] = [:]
  /// They have proved the join secret.
  var introduced: Set<NodeName> = []
  /// The log's control key as the links have it.
  var controlKey: [UInt8] = []
  /// The copy on the disk of a worker node, which counts until that has the log again.
  var storedControlKey: [UInt8] = []
  /// The check of the join secret whose control key the log is known to have.
  var announcedSecret: [UInt8] = []

  mutating func forget(_ node: NodeName) {
    joins[node] = nil
    vouchAgainAt[node] = nil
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
    settleJoins()
    if newcomers.joins[node] != nil { vouch(join) }
  }

  /// A control node, or anybody while this node has no log.
  func speaksForCluster(_ node: NodeName) -> Bool {
    let state = raft.state
    if state.trust.anchors.isEmpty { return state.revision.number == 0 }
    return state.trust.nodes.contains(node) && state.posture(of: node) != .gone && !state.rights.isWorker(node)
  }

  func auditRefusedToken(of node: NodeName, _ text: String) {
    // A newcomer refuses with the same code a peer that does not know its token.
    guard raft.state.trust.nodes.contains(local.name) else { return }
    denied(DeniedAct(.node(node), mayNot: "join the cluster", needs: "a valid join token: \(text)"))
  }

  /// Lets the frames of newcomers pass that the log has admitted, and ends the links of those whose name went to another node.
  func settleJoins() {
    for (node, join) in newcomers.joins {
      let anchors = raft.state.trust.anchors(of: node)
      guard !anchors.isEmpty else { continue }
      newcomers.joins[node] = nil
      guard anchors.contains(where: { $0.certificate == join.certificate }) else {
        links.disconnect(node, reason: Outcome.Reason.nameInUse.words)
        continue
      }
      // Whoever gets its first frame has to see its class.
      publish(.members)
      publishPending()
      links.release(node, authority: join.certificate)
    }
  }

  /// Repeats what may have met an election, and ends the links of nodes that turn out to be no members.
  func lookAfterAdmissions() {
    let trust = raft.state.trust
    let known = trust.nodes
    settleJoins()
    for (node, join) in newcomers.joins where newcomers.vouchAgainAt[node] ?? .zero <= loop.now { vouch(join) }
    for (node, version) in newcomers.laterMembers where version <= trust.version.number {
      newcomers.laterMembers[node] = nil
      if !known.contains(node) { part(from: node, reason: "\(node) was removed from the cluster") }
    }
    guard leader != nil, known.contains(local.name), posture != .gone else { return }
    let admittedAt: Instant = newcomers.admittedAt ?? loop.now
    newcomers.admittedAt = admittedAt
    // Until their logs have this node, its neighbours admit it only by the token.
    if loop.now - admittedAt >= batchTime { links.retireToken() }
    announceControlKey()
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

  /// In which all nodes hear of a join, even in a burst.
  private var batchTime: Duration { newsGap > .zero ? (newsGap + newsDelay) * 3 : .zero }

  private func vouch(_ join: TokenJoin) {
    let node = join.node.name
    let links = links
    newcomers.vouchAgainAt[node] = loop.now + batchTime
    let judge: @Sendable (Outcome) -> Void = { outcome in
      if case .invalid(let reason) = outcome { links.disconnect(node, reason: reason.words) }
      if case .limit = outcome { links.disconnect(node, reason: "the cluster has as many nodes as it may have") }
    }
    if raft.isLeader {
      raft.propose(.joinByToken(join)) { if case .success(let entry) = $0, let outcome = entry.outcome { judge(outcome) } }
    } else if let leader, let forward {
      Task { if let reply = try? await forward(.joinByToken(join), leader, .now + .seconds(10)) { judge(reply.outcome) } }
    }
  }

  /// Gives the links the keys by which a peer with another trust bundle knows this node for a member.
  func proveMembership() {
    guard let authorityKey else { return }
    let rights = raft.state.rights
    let seal = secrets.seal
    let key = rights.admissions.controlKey
    newcomers.controlKey = key
    let usesStored = key.isEmpty && !newcomers.storedControlKey.isEmpty
    guard !rights.isWorker(local.name), !usesStored else {
      let known = try? PublicKey(der: usesStored ? newcomers.storedControlKey : key)
      return links.prove(MemberKeys(authority: authorityKey, shared: [], controlKey: known))
    }
    links.prove(MemberKeys(authority: authorityKey, shared: seal.memberKeys, control: key.isEmpty ? [] : seal.controlKeys))
  }

  /// On the node that leads: after the join secret has changed, its former holders are no control nodes to worker nodes either.
  private func announceControlKey() {
    let known = raft.state.rights.admissions.controlKey
    let seal = secrets.seal
    // A leader may still lack the present secret.
    guard raft.isLeader, !known.isEmpty, newcomers.announcedSecret != seal.check,
      seal.check == raft.state.identity?.secret.check,
      let key = seal.controlKeys.first?.publicKey.der
    else { return }
    guard key != known else { return newcomers.announcedSecret = seal.check }
    proposeQuietly(.changeRights(.expectWorkers(controlKey: key, listed: [])))
  }
}
