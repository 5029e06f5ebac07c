import ActorCluster
import Consensus
import Membership
import Networking
import Primitives

/// Determines which nodes are eligible for the elected roles.
extension ClusterCore {
  /// Updates the list of candidates from which the leader assigns the elected roles.
  func candidatesChanged() {
    guard raft.isLeader else { return }
    let rights = raft.state.rights
    // The clocks and registry entries of worker nodes do not affect role assignment.
    let members = membership.members.filter { !rights.isWorker($0.name) }
    let issuers = IssuerRule.issuers(anchors: raft.state.trust.anchors, bundleVersions: bundleVersions(of: members))
    let absent = raft.status.absentMembers(
      at: EventLoop.monotonicNow(), gracePeriod: membership.gracePeriod + healthPoll.diskGracePeriod)
    let skewed = ClockSkew.skewed(leads: linkLedger.clockLeads, among: members.filter(\.state.isLive).map(\.name))
    let caughtUp: Set<NodeName> = caughtUpMembers
    leaderDuties.caughtUp = caughtUp
    let candidates: [RoleCandidate] = membership.members.map { member in
      let isActive: Bool = raft.state.desiredState(of: member.name) == .active
      let trouble: MemberHealth.Trouble? = healthPoll.health.pollResult[member.name]?.trouble
      let isUnhealthy: Bool = absent.contains(member.name) || trouble == .cutOff || trouble == .diverged
      let isThisNodeLeaving: Bool = membershipStatus.isLeaving && member.name == local.name
      var candidate = RoleCandidate(
        name: member.name, liveness: Self.liveness(member.state), canIssue: issuers.contains(member.name),
        isLeaving: !isActive || isUnhealthy || isThisNodeLeaving, hasWrongClock: skewed.contains(member.name),
        isWorker: rights.isWorker(member.name))
      candidate.isBehind = !caughtUp.contains(member.name)
      return candidate
    }
    roles.feed(.members(candidates))
  }

  /// Updates the candidates if the latest health poll shows that a member has fallen behind or caught up.
  func reviewCaughtUpMembers() {
    if raft.isLeader, caughtUpMembers != leaderDuties.caughtUp { candidatesChangedSoon() }
  }

  private var caughtUpMembers: Set<NodeName> {
    let latest: LogIndex = raft.state.head.index
    return Set(healthPoll.health.pollResult.members.lazy.filter { $0.isCaughtUp(with: latest) }.map(\.name))
  }

  /// Updates the candidates if a node's trust bundle version has changed. Other registry changes skip that scan of all members.
  func entriesChanged(_ changes: [RegistryChange]) {
    if changes.contains(where: { IssuerRule.isConcerned(byChangeFrom: $0.old?.content, to: $0.new?.content) }) {
      candidatesChangedSoon()
    }
  }

  /// Like `candidatesChanged`, but after `delay`, and at most once in half a `batchGap`, so that a burst of changes costs few
  /// scans.
  func candidatesChangedSoon(after delay: Duration = .zero) {
    guard raft.isLeader else { return }
    leaderDuties.updateCandidates(gap: batchGap / 2, after: delay) { [weak self] in
      if let self, !isStopped { candidatesChanged() }
    }
  }

  /// The trust bundle versions of the live members. A member that has reported none counts as version 0 for a while, and is
  /// then left out, at which time the candidates are updated again.
  private func bundleVersions(of members: [Member]) -> [UInt64] {
    let reported: [NodeName: UInt64] = members.reduce(into: [:]) {
      $0[$1.name] = knownProgress(of: $1.name)?.trustBundleVersion
    }
    let live = Set(members.filter(\.state.isLive).map(\.name))
    return leaderDuties.bundleVersions(of: live, known: reported) { [weak self] in self?.candidatesChanged() }
  }

  private static func liveness(_ state: MemberState) -> RoleCandidate.Liveness {
    switch state {
    case .alive: .alive
    case .suspect: .suspect
    case .dead: .dead
    case .left: .left
    }
  }
}
