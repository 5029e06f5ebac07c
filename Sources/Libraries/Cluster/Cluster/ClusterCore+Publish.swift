import ActorCluster
import Consensus
import Membership
import Networking
import Primitives

/// Assembles the `ClusterView` from the drivers.
extension ClusterCore {
  var batchGap: Duration { UpdateBatching.gap(members: max(membership.memberCount, peers.names.count)) }
  var batchDelay: Duration { UpdateBatching.delay(gracePeriod: membership.gracePeriod) }

  func publish(_ change: ClusterChange) { publisher.publish(change) }

  func publish(_ change: ClusterChange, gap: Duration) { publisher.publish(change, gap: gap, after: batchDelay) }

  func makeView() -> ClusterView {
    ClusterView(
      members: membership.members, raft: raftStatus, control: raft.state,
      heldRoles: Role.allCases.filter { roles.epoch(of: $0) != nil }, registry: registry.registry,
      registryVersion: publisher.registryVersion, localHealthScore: membership.localHealthScore,
      clockLeads: linkLedger.clockLeads.filter { membership.member($0.key)?.state.isLive == true },
      foreignNodes: linkLedger.foreignNodes(among: local.seeds, at: EventLoop.monotonicNow()),
      failure: raft.fault ?? healthPoll.fault,
      dialled: peers.seeds, keptLinks: peers.neighbourhood?.linked, exclusion: exclusion,
      withdrawal: membershipStatus.withdrawal, health: healthPoll.health)
  }
}
