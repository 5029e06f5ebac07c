import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Wires the roll call, the refusals of links and this node's standing to the other drivers.
extension ClusterCore {
  var situation: RollCall.Situation {
    let now = EventLoop.monotonicNow()
    let report = MemberReport(
      head: raft.state.head, revisionServed: nodeRow.revisionServed, sync: raft.disk.watch.lastSync,
      fault: raft.fault ?? raft.disk.watch.fault(at: now))
    var situation = RollCall.Situation(
      raft: raftStatus, state: raft.state, recent: raft.recent, report: report, live: livePeers)
    situation.refusals = refusals.lasting(at: now)
    situation.report.waiting = raft.disk.watch.waiting(at: now)
    situation.older = nodesWithoutRollCall
    situation.gracePeriod = membership.gracePeriod
    situation.logCoversState = raft.logCoversState
    return situation
  }

  func healthChanged(isNews: Bool) {
    if rollCall.health.outage?.leaderElsewhere != nil { reportSoon() }
    // The notice of a lost leader waits behind a stalled write.
    if isNews || publication.view.raft.leader != leader { return publish(.raft) }
    publication.update(rollCall.health, fault: raft.fault ?? rollCall.fault)
  }

  func faultChanged() {
    takeRolesOrNot()
    rollCall.lookNow()
    publish(.raft)
  }

  func takeState(of leader: NodeName) {
    if leader == local.name { withdraw(.diverged(from: raft.state)) } else { observer.takeState(of: leader) }
  }

  func withdraw(_ reason: Withdrawal) {
    guard standing.withdrawal == nil else { return }
    standing.withdrawal = reason
    raft.freeze(because: "this node is no member of the cluster")
    if case .copy = reason {
      links.withdraw(LinkDenial(.copy, "this host has a copy of \(local.name)"))
      membership.stop()
    }
    takeRolesOrNot()
    publish(.members)
  }

  /// The refusal that keeps this node out of the cluster.
  var exclusion: String? {
    if let reason = standing.reasonApart { return reason }
    guard !raft.isLeader else { return nil }
    // Both sides refuse a wrong clock, and the one that is alone against several has it.
    let ofClocks = rollCall.health.roll.refusals.filter { $0.kind == .unproved && clockLeads[$0.node] != nil }
    return standing.exclusion ?? (ofClocks.count > 1 && linkedNodes.isEmpty ? ofClocks.first?.reason : nil)
  }

  func refused(by node: NodeName, _ code: LinkRejection, _ text: String) {
    // A peer that lags has not heard that a token has let this former voter in again.
    let isReadmitted = code == .formerVoter && QuorumRecovery.isReadmitted(local.name, in: raft.state)
    guard speaksForCluster(node) else { return }
    let before = standing.exclusion
    let isAlone = !linkedNodes.contains(where: speaksForCluster) && !raft.isLeader
    if let reason = standing.refused(by: node, isReadmitted ? .declined : code, text, isAlone: isAlone) { withdraw(reason) }
    if standing.exclusion != before { publish(.members) }
  }

  func noteRefusal(_ code: LinkRejection, byPeer: Bool, of claimed: NodeName, at address: SocketAddress, _ text: String) {
    guard let host = address.ip.map({ "\($0)" }), let kind = Refusal.Kind(code, byPeer: byPeer) else { return }
    let expected = peers.seeds.first { $0.hosts.all.contains(host) }?.name
    let node = code == .identityMismatch || claimed == local.name ? expected : claimed
    guard let node, kind == .copy || !linkedNodes.contains(node) else { return }
    // Anybody can claim a name. Only these codes follow a proof.
    guard node == expected || kind == .copy || [.declined, .formerVoter].contains(code) else { return }
    let refusal = Refusal(of: node, at: host, node == claimed ? kind : .unproved, reason: LinkRefusal.reason(in: text))
    let wasBarred = isBarred(node, at: host)
    refusals.note(refusal, at: EventLoop.monotonicNow())
    if !wasBarred, isBarred(node, at: host) { membership.forgetDatagrams(of: node) }
  }

  func endRefusals(of node: NodeName, linkedFrom address: SocketAddress) {
    let host = address.ip.map { "\($0)" } ?? ""
    // A dual-stack host that has rebooted may have been refused at its other address.
    let known = membership.member(node)?.hosts.all ?? []
    refusals.linked(node, at: known.contains(host) ? known : [host])
  }

  /// Gossip admits nobody whom the links refuse.
  func isBarred(_ node: NodeName, at host: String) -> Bool {
    foreignNodes.contains(node) || refusals.bars(node, at: host, now: loop.now)
  }
}

extension Refusal.Kind {
  fileprivate init?(_ code: LinkRejection, byPeer: Bool) {
    switch (code, byPeer) {
    case (.copy, true), (.nameInUse, false): self = .copy
    case (.copy, false), (.selfConnection, _): return nil
    case (_, true): self = .refusing
    case (.declined, _), (.formerVoter, _), (.joinSecretMismatch, _), (.joinSecretMissing, _): self = .noMember
    default: self = .unproved
    }
  }
}
