import Consensus
import Membership
import Primitives

/// Chooses the nodes that this one keeps links to, and has gossip, rows and catching up use those.
extension ClusterCore {
  /// Whether the choice has changed.
  @discardableResult
  func chooseNeighbours(among live: [NodeName]) -> Bool {
    // Nobody can dial a node behind NAT when there is something to ask it.
    let keepsAll = !nodeRow.unreachableFrom.isEmpty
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
