import SnapshotModel
import Traffic

/// One cluster as one worker sees it: its balancer and its load. Kept over snapshots by its name.
final class ClusterState {
  let balancer: LoadBalancer
  /// Shared by the workers.
  let load: CircuitBreakers

  init(_ cluster: Cluster, _ entry: LoadTable.Entry) {
    balancer = LoadBalancer(cluster, entry)
    load = entry.load
  }
}

/// The clusters of the worker's current snapshot, by index; each made when a request first needs it.
final class ClusterManager {
  private var snapshot: MeshSnapshot?
  private var loads = LoadTable()
  private var clusters: [ClusterState?] = []

  /// Takes another snapshot. Of one that follows the last only what has changed is looked at.
  func install(_ new: MeshSnapshot, _ loads: LoadTable) {
    let isNext = snapshot.map { old in new.changes?.follows(old.changes) ?? false } ?? false
    let changed = isNext ? new.changes?.clusters ?? [] : Array(new.clusters.indices)
    // By what the workers share of a cluster, which stays the same over snapshots.
    var known: [ObjectIdentifier: ClusterState] = [:]
    let count = new.clusters.count
    let dropped = count < clusters.count ? Array(count..<clusters.count) : []
    for index in changed + dropped where index < clusters.count {
      if let state = clusters[index] { known[ObjectIdentifier(state.load)] = state }
    }
    clusters.removeLast(dropped.count)
    clusters += Array(repeating: nil, count: count - clusters.count)
    for index in changed {
      guard !known.isEmpty, let entry = loads.known(index), let state = known[ObjectIdentifier(entry.load)] else {
        clusters[index] = nil
        continue
      }
      state.balancer.update(new.clusters[index], entry)
      clusters[index] = state
    }
    snapshot = new
    self.loads = loads
  }

  /// Where a cluster of an earlier snapshot stands now; nil when it is gone.
  func index(of cluster: ClusterIndex, in earlier: MeshSnapshot) -> ClusterIndex? {
    snapshot?.clusters.index(named: earlier.clusters.name(cluster), near: cluster)
  }

  /// The endpoint that the balancer has picked.
  @inline(__always) func endpoint(of ticket: HostTicket, in cluster: ClusterIndex, of own: MeshSnapshot) -> Endpoint? {
    let endpoints = own.clusters[cluster].endpoints
    if snapshot === own, endpoints.indices.contains(ticket.index), endpoints[ticket.index].key == ticket.key {
      return endpoints[ticket.index]
    }
    return search(for: ticket, in: cluster, of: own)
  }

  /// By the latest snapshot, since a replacement may begin or end while a call waits.
  func waitLimit(of cluster: ClusterIndex, in own: MeshSnapshot) -> Duration? {
    guard let snapshot, snapshot !== own, let index = index(of: cluster, in: own) else {
      return own.clusters[cluster].service.flatMap { own.services[$0].waitLimit }
    }
    return snapshot.clusters[index].service.flatMap { snapshot.services[$0].waitLimit }
  }

  /// The endpoint may be newer than the snapshot of the call, which then has no number for its workload. That includes a
  /// container that was made anew: it has the same key and another address.
  private func search(for ticket: HostTicket, in cluster: ClusterIndex, of own: MeshSnapshot) -> Endpoint? {
    let known = own.clusters[cluster].endpoints.first { $0.key == ticket.key }
    guard let snapshot, snapshot !== own, let index = index(of: cluster, in: own),
      var newer = snapshot.clusters[index].endpoints.first(where: { $0.key == ticket.key }),
      newer.address != known?.address || newer.port != known?.port
    else { return known }
    newer.workload = nil
    return newer
  }

  subscript(_ cluster: ClusterIndex) -> ClusterState? {
    guard clusters.indices.contains(cluster) else { return nil }
    if let state = clusters[cluster] { return state }
    guard let snapshot else { return nil }
    let state = ClusterState(snapshot.clusters[cluster], loads.entry(cluster, of: snapshot.clusters[cluster]))
    clusters[cluster] = state
    return state
  }
}
