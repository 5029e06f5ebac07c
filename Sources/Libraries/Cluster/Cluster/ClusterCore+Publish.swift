import ActorCluster
import Consensus
import Membership
import Networking
import Primitives

/// Publishes the `ClusterView`.
extension ClusterCore {
  /// Publishes one view for all changes in this event loop iteration.
  func publish(_ change: ClusterChange) {
    quietLooks = 0
    pending.formUnion(change)
    guard !isPublishing else { return }
    isPublishing = true
    loop.atEndOfTurn(self)
  }

  var batchGap: Duration { UpdateBatching.gap(members: max(membership.memberCount, peers.names.count)) }
  var batchDelay: Duration { UpdateBatching.delay(gracePeriod: membership.gracePeriod) }

  func publish(_ change: ClusterChange, gap: Duration) {
    pending.formUnion(change)
    batches.run(gap: gap, after: batchDelay) { [weak self] in self?.publish([]) }
  }

  func turnEnded() {
    isPublishing = false
    publishPending()
  }

  /// Publishes pending changes immediately, because a caller is about to be notified of them.
  func publishPending() {
    guard !pending.isEmpty else { return }
    publishNow(exchange(&pending, with: []))
  }

  func publishNow(_ change: ClusterChange) {
    if raft.state.rights.isHardened { awaitsHardening = false }
    publication.publish(
      ClusterView(
        members: membership.members, raft: raftStatus, control: awaitsHardening ? raft.state.hardened : raft.state,
        heldRoles: Role.allCases.filter { roles.epoch(of: $0) != nil }, registry: registry.registry,
        registryVersion: registryVersion, localHealthScore: membership.localHealthScore,
        clockLeads: clockLeads.filter { membership.member($0.key)?.state.isLive == true },
        foreignNodes: foreignNodes.intersection(local.seeds.map(\.name)).sorted(), failure: raft.fault ?? healthPoll.fault,
        dialled: peers.seeds, keptLinks: peers.neighbourhood?.linked, exclusion: exclusion,
        withdrawal: membershipStatus.withdrawal, health: healthPoll.health), change)
  }
}
