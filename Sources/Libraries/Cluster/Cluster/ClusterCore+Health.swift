import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Connects the health poll, link refusals and this node's membership status to the other drivers.
extension ClusterCore {
  var situation: HealthPoll.Situation {
    let now = EventLoop.monotonicNow()
    let report = MemberReport(
      head: raft.state.head, revisionServed: ownEntries.node.revisionServed, sync: raft.disk.watch.lastSync,
      fault: raft.fault ?? raft.disk.watch.fault(at: now))
    var situation = HealthPoll.Situation(
      raft: raftStatus, state: raft.state, recent: raft.recent, report: report, live: livePeers)
    situation.refusals = linkLedger.lastingRefusals(at: now)
    situation.report.waiting = raft.disk.watch.waiting(at: now)
    situation.gracePeriod = membership.gracePeriod
    situation.logCoversState = raft.logCoversState
    return situation
  }

  func healthChanged(isSignificant: Bool) {
    reviewCaughtUpMembers()
    if healthPoll.health.outage?.leaderElsewhere != nil { reportSoon() }
    // Check the leader here too, because Raft's lost-leader notification may be queued behind a stalled write.
    if isSignificant || publisher.latest.raft.leader != leader { return publish(.raft) }
    publisher.update(healthPoll.health, fault: raft.fault ?? healthPoll.fault)
  }

  func faultChanged() {
    takeRolesOrNot()
    healthPoll.lookNow()
    publish(.raft)
  }

  /// Handles a history that has diverged: this node fetches the leader's state, or withdraws if it is that leader itself.
  func takeState(of leader: NodeName) {
    if leader == local.name { withdraw(.diverged(from: raft.state)) } else { observer.takeState(of: leader) }
  }

  func withdraw(_ reason: FencingReason) {
    guard membershipStatus.withdrawal == nil else { return }
    membershipStatus.withdrawal = reason
    raft.freeze(because: "this node is no member of the cluster")
    if case .copy = reason {
      links.withdraw(LinkDenial(.copy, "this host has a copy of \(local.name)"))
      membership.stop()
    }
    takeRolesOrNot()
    publish(.members)
  }

  /// The reason why peers refuse to let this node into the cluster, if they do.
  var exclusion: String? {
    if let reason = membershipStatus.reasonApart { return reason }
    guard !raft.isLeader else { return nil }
    // Clock skew makes both sides refuse. A node that has no links and conflicts with several peers has the wrong clock.
    let skewRefusals = healthPoll.health.pollResult.refusals.filter {
      $0.kind == .unproved && linkLedger.clockLeads[$0.node] != nil
    }
    let hasWrongClock: Bool = skewRefusals.count > 1 && linkLedger.linked.isEmpty
    return membershipStatus.exclusion ?? (hasWrongClock ? skewRefusals.first?.reason : nil)
  }

  func refused(by node: NodeName, _ code: LinkRejection, _ text: String) {
    // A lagging peer may not know yet that this former voter was readmitted with a token.
    let isReadmitted = code == .formerVoter && QuorumRecovery.isReadmitted(local.name, in: raft.state)
    guard speaksForCluster(node) else { return }
    let previousExclusion = membershipStatus.exclusion
    let isAlone = !linkLedger.linked.contains(where: speaksForCluster) && !raft.isLeader
    if let reason = membershipStatus.refused(by: node, isReadmitted ? .declined : code, text, isAlone: isAlone) {
      withdraw(reason)
    }
    if membershipStatus.exclusion != previousExclusion { publish(.members) }
  }

  /// Records a refused link under the name of the node that it concerns, if that name can be believed.
  ///
  /// - Parameters:
  ///   - byPeer: whether the peer refused this node. Otherwise this node refused the peer.
  ///   - claimed: the name that the peer gave.
  func noteRefusal(_ code: LinkRejection, byPeer: Bool, of claimed: NodeName, at address: SocketAddress, _ text: String) {
    guard let host = address.ip.map({ "\($0)" }), let kind = Refusal.Kind(code, byPeer: byPeer) else { return }
    let nodeAtHost = peers.seeds.first { $0.hosts.all.contains(host) }?.name
    let isClaimUnusable: Bool = code == .identityMismatch || claimed == local.name
    guard let node = isClaimUnusable ? nodeAtHost : claimed else { return }
    // A node that has a link is not shut out. Only a refused copy of it is worth recording.
    guard kind == .copy || !linkLedger.linked.contains(node) else { return }
    // Any peer can claim a name. Only these rejection codes occur after the peer has authenticated.
    let isAuthenticated: Bool = kind == .copy || code == .declined || code == .formerVoter
    guard node == nodeAtHost || isAuthenticated else { return }
    let refusal = Refusal(of: node, at: host, node == claimed ? kind : .unproved, reason: LinkRefusal.reason(in: text))
    let wasBarred = isBarred(node, at: host)
    linkLedger.note(refusal, at: EventLoop.monotonicNow())
    if !wasBarred, isBarred(node, at: host) { membership.forgetDatagrams(of: node) }
  }

  func noteLink(to node: NodeName, at address: SocketAddress) {
    let host = address.ip.map { "\($0)" } ?? ""
    // A dual-stack host that has rebooted may have been refused at its other address.
    let memberHosts = membership.member(node)?.hosts.all ?? []
    linkLedger.opened(to: node, at: memberHosts.contains(host) ? memberHosts : [host])
  }

  /// Whether connections from this node and host are refused, in which case gossip must reject it too.
  func isBarred(_ node: NodeName, at host: String) -> Bool { linkLedger.bars(node, at: host, now: loop.now) }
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
