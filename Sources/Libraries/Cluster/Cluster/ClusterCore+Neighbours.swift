import ActorCluster
import Consensus
import Membership
import Primitives

/// Chooses the neighbours that this node keeps links to, for gossip, registry replication and log catch-up.
extension ClusterCore {
  /// Selects the peers to stay connected to, and returns whether the selection changed.
  @discardableResult
  func chooseNeighbours(among live: [NodeName]) -> Bool {
    // A node behind NAT keeps all its links open, because peers cannot dial it on demand.
    let keepsAll = !ownEntries.node.unreachableFrom.isEmpty
    let chosen: Neighbourhood? =
      keepsAll ? nil : Neighbourhood(of: local.name, live: live, known: peers.names, voters: raftStatus.configuration.voters)
    let isNew: Bool = chosen != peers.neighbourhood
    peers.keep(chosen)
    membership.use(linked: chosen?.linked)
    registry.use(chosen)
    observer.use(sources: chosen?.linked)
    return isNew
  }
}
