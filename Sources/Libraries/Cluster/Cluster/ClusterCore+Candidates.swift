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
    let skewed = ClockSkew.skewed(leads: clockLeads, among: members.filter(\.state.isLive).map(\.name))
    roles.feed(
      .members(
        membership.members.map { member in
          RoleCandidate(
            name: member.name, liveness: Self.liveness(member.state), canIssue: issuers.contains(member.name),
            isLeaving: raft.state.desiredState(of: member.name) != .active || absent.contains(member.name)
              || [.cutOff, .diverged].contains(healthPoll.health.roll[member.name]?.trouble)
              || (isLeaving && member.name == local.name), hasWrongClock: skewed.contains(member.name),
            isWorker: rights.isWorker(member.name))
        }))
  }

  /// Recomputing candidates scans all members, so it is not done for every registry change.
  func entriesChanged(_ changes: [RegistryChange]) {
    if changes.contains(where: { IssuerRule.isConcerned(byChangeFrom: $0.old?.content, to: $0.new?.content) }) {
      candidatesChangedSoon()
    }
  }

  func candidatesChangedSoon(after delay: Duration = .zero) {
    guard raft.isLeader else { return }
    candidateUpdates.run(gap: batchGap / 2, after: delay) { [weak self] in
      if let self, !isStopped { candidatesChanged() }
    }
  }

  /// The trust bundle version that each live member reports. Members that have long had no registry entry are skipped, because
  /// they carry no mesh traffic in which certificates could be refused.
  private func bundleVersions(of members: [Member]) -> [UInt64] {
    let now = EventLoop.monotonicNow()
    let known: [NodeName: UInt64] = members.reduce(into: [:]) { $0[$1.name] = knownProgress(of: $1.name)?.trustBundleVersion }
    let live = Set(members.filter(\.state.isLive).map(\.name))
    entryMissingSince = entryMissingSince.filter { known[$0.key] == nil && live.contains($0.key) }
    return live.compactMap { name in
      if let version = known[name] { return version }
      let since = entryMissingSince[name] ?? now
      if entryMissingSince[name] == nil {
        entryMissingSince[name] = now
        loop.schedule(after: ClusterLimits.entryTimeout + .milliseconds(10)) { [weak self] in self?.candidatesChanged() }
      }
      return now - since < ClusterLimits.entryTimeout ? 0 : nil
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
