import Consensus
import Membership
import Networking
import Primitives

/// Tells the roles which nodes may hold them.
extension ClusterCore {
  /// The leader assigns roles by these candidates.
  func candidatesChanged() {
    guard raft.isLeader else { return }
    let rights = raft.state.rights
    // The clocks and rows of worker nodes do not decide who holds a role.
    let members = membership.members.filter { !rights.isWorker($0.name) }
    let issuers = IssuerRule.issuers(anchors: raft.state.trust.anchors, bundleVersions: bundleVersions(of: members))
    let absent = raft.status.absentMembers(
      at: EventLoop.monotonicNow(), gracePeriod: membership.gracePeriod + rollCall.diskGracePeriod)
    let skewed = ClockSkew.skewed(leads: clockLeads, among: members.filter(\.state.isLive).map(\.name))
    roles.feed(
      .members(
        membership.members.map { member in
          RoleCandidate(
            name: member.name, liveness: Self.liveness(member.state), canIssue: issuers.contains(member.name),
            isLeaving: raft.state.posture(of: member.name) != .active || absent.contains(member.name)
              || [.cutOff, .diverged].contains(rollCall.health.roll[member.name]?.trouble)
              || (isLeaving && member.name == local.name), hasWrongClock: skewed.contains(member.name),
            isWorker: rights.isWorker(member.name))
        }))
  }

  /// Candidates are decided by looking at all members: not for each row.
  func rowsChanged(_ changes: [RowChange]) {
    if changes.contains(where: { IssuerRule.isConcerned(byChangeFrom: $0.old?.content, to: $0.new?.content) }) {
      candidatesChangedSoon()
    }
  }

  func candidatesChangedSoon(after delay: Duration = .zero) {
    guard raft.isLeader else { return }
    candidateUpdates.run(gap: newsGap / 2, after: delay) { [weak self] in
      if let self, !isStopped { candidatesChanged() }
    }
  }

  /// The trust bundle that each live member says it has. One that has shown no row for long is not waited for: it takes
  /// no part in the mesh that its certificates could be refused in.
  private func bundleVersions(of members: [Member]) -> [UInt64] {
    let now = EventLoop.monotonicNow()
    let known: [NodeName: UInt64] = members.reduce(into: [:]) { $0[$1.name] = knownProgress(of: $1.name)?.trustBundleVersion }
    let live = Set(members.filter(\.state.isLive).map(\.name))
    rowlessSince = rowlessSince.filter { known[$0.key] == nil && live.contains($0.key) }
    return live.compactMap { name in
      if let version = known[name] { return version }
      let since = rowlessSince[name] ?? now
      if rowlessSince[name] == nil {
        rowlessSince[name] = now
        loop.schedule(after: ClusterLimits.rowTimeout + .milliseconds(10)) { [weak self] in self?.candidatesChanged() }
      }
      return now - since < ClusterLimits.rowTimeout ? 0 : nil
    }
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
