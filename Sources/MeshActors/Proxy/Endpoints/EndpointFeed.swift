import Cluster
import Membership
import MeshCompiler
import Networking
import Primitives
import Proxy

/// Gives the compiler the registry's workloads, and keeps track of the endpoints whose open connections have to end.
struct EndpointFeed {
  private var nodes: NodeDirectory
  private var workloads: WorkloadFeed
  var endings = EndingsFeed()

  init(_ local: ClusterLocal, peers: PeerTable) {
    nodes = NodeDirectory(local, peers: peers)
    workloads = WorkloadFeed(local: local.name, translation: (local.address.host, local.listenHost))
  }

  /// Returns whether a new snapshot is due.
  ///
  /// - Parameter isReplaced: this process has left the cluster's protocols, so its view cannot tell which endpoints are down.
  mutating func follow(
    _ view: ClusterView, _ local: WorkloadNeeds, uncertified: Set<AccountKey>, isReplaced: Bool,
    _ compiler: inout SnapshotCompiler
  ) -> Bool {
    nodes.update(view)
    if !isReplaced { endings.followAddresses(view) }
    // Containers are read from `PrivateNetworks`, which knows them before their registry entries exist. `local` learns of them
    // only afterwards, so a snapshot could lack their private ports.
    let surroundings = WorkloadFeed.Surroundings(
      live: nodes.live, addresses: nodes.addresses, hosts: nodes.hosts, floating: endings.floating.byHolder,
      outboundPorts: local.outboundPorts, containers: PrivateNetworks.containers, uncertified: uncertified)
    let change = workloads.change(to: view.registry, in: surroundings)
    let hasOtherEndings = !isReplaced && endings.take(change, view, at: EventLoop.monotonicNow())
    switch change {
    case .everything(let records): compiler.replace(workloads: records)
    case .some(let gone, let put):
      if gone.isEmpty, put.isEmpty { return hasOtherEndings }
      for key in gone { compiler.removeWorkload(key) }
      for record in put { compiler.put(record) }
    }
    return true
  }

  /// Includes node liveness, since endpoints also change when a node becomes unreachable or recovers.
  func version(in view: ClusterView) -> UInt64 { view.registryVersion &+ nodes.liveChanges }

  func complete(_ state: inout ProxyState, _ round: inout SnapshotRound) {
    state.endings = endings.endings
    state.unreachedPeers = nodes.unreached
    round.floatingHolders = endings.floating.holders
  }
}
