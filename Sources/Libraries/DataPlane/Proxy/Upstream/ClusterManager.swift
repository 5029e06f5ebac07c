import SnapshotModel
import Traffic

/// One cluster as one worker sees it: its balancer and its load. Kept over snapshots by its name.
final class UpstreamClusterState {
  let balancer: LoadBalancer
  /// Shared by the workers.
  let load: CircuitBreakers
  /// A hash of the cluster's `connectionPool` settings.
  fileprivate(set) var poolHash: Int

  init(_ cluster: Cluster, _ entry: LoadTable.Entry) {
    balancer = LoadBalancer(cluster, entry)
    load = entry.load
    poolHash = cluster.connectionPool.hashValue
  }
}

/// The clusters of the worker's current snapshot, by index; each made when a request first needs it.
final class ClusterManager {
  private var snapshot: MeshSnapshot?
  private var loads = LoadTable()
  private var clusters: [UpstreamClusterState?] = []
  /// The services behind the clusters that routes name and the snapshot lacks.
  var intendedServices = IntendedServices()

  /// Installs a new snapshot. If it directly follows the previous one, only the changes are processed.
  ///
  /// - Returns: the circuit breakers of the clusters that have another `connectionPool` now.
  @discardableResult func install(_ new: MeshSnapshot, _ loads: LoadTable) -> Set<ObjectIdentifier> {
    var outdated: Set<ObjectIdentifier> = []
    let isNext = snapshot.map { old in new.changes?.follows(old.changes) ?? false } ?? false
    let changed = isNext ? new.changes?.clusters ?? [] : Array(new.clusters.indices)
    // A changed cluster may have another index now. Its balancer is found again by its circuit breakers, which
    // outlive snapshots.
    var oldStates: [ObjectIdentifier: UpstreamClusterState] = [:]
    let count = new.clusters.count
    let dropped = count < clusters.count ? Array(count..<clusters.count) : []
    for index in changed + dropped where index < clusters.count {
      if let state = clusters[index] { oldStates[ObjectIdentifier(state.load)] = state }
    }
    clusters.removeLast(dropped.count)
    clusters += Array(repeating: nil, count: count - clusters.count)
    for index in changed {
      guard !oldStates.isEmpty, let entry = loads.known(index), let state = oldStates[ObjectIdentifier(entry.load)] else {
        clusters[index] = nil
        continue
      }
      state.balancer.update(new.clusters[index], entry)
      let hash = new.clusters[index].connectionPool.hashValue
      if exchange(&state.poolHash, with: hash) != hash { outdated.insert(ObjectIdentifier(state.load)) }
      clusters[index] = state
    }
    snapshot = new
    self.loads = loads
    return outdated
  }

  /// Maps a cluster's index in an earlier snapshot to its current index; nil if the cluster was removed.
  func index(of cluster: ClusterIndex, in earlier: MeshSnapshot) -> ClusterIndex? {
    snapshot?.clusters.index(named: earlier.clusters.name(cluster), near: cluster)
  }

  /// The endpoint that the balancer has picked. Here and below, `own` is the snapshot that the call began with.
  @inline(__always) func endpoint(of pick: PickResult, in cluster: ClusterIndex, of own: MeshSnapshot) -> Endpoint? {
    let endpoints = own.clusters[cluster].endpoints
    if snapshot === own, endpoints.indices.contains(pick.index), endpoints[pick.index].key == pick.key {
      return endpoints[pick.index]
    }
    return search(for: pick, in: cluster, of: own)
  }

  /// How long a call may wait for an endpoint. Uses the latest snapshot, as a container replacement may start or end.
  func waitLimit(of cluster: ClusterIndex, in own: MeshSnapshot) -> Duration? {
    guard let snapshot, snapshot !== own, let index = index(of: cluster, in: own),
      let service = snapshot.clusters[index].service, !snapshot.services[service].isAbsent
    else { return own.clusters[cluster].service.flatMap { own.services[$0].waitLimit } }
    return snapshot.services[service].waitLimit
  }

  /// Finds a picked endpoint that may be newer than the call's snapshot, which then has no index for its workload. That includes
  /// a recreated container, which has the same key but another address.
  private func search(for pick: PickResult, in cluster: ClusterIndex, of own: MeshSnapshot) -> Endpoint? {
    let known = own.clusters[cluster].endpoints.first { $0.key == pick.key }
    guard let snapshot, snapshot !== own, let index = index(of: cluster, in: own),
      var newer = snapshot.clusters[index].endpoints.first(where: { $0.key == pick.key }),
      newer.address != known?.address || newer.port != known?.port
    else { return known }
    newer.workload = nil
    return newer
  }

  subscript(_ cluster: ClusterIndex) -> UpstreamClusterState? {
    guard clusters.indices.contains(cluster) else { return nil }
    if let state = clusters[cluster] { return state }
    guard let snapshot else { return nil }
    let state = UpstreamClusterState(snapshot.clusters[cluster], loads.entry(cluster, of: snapshot.clusters[cluster]))
    clusters[cluster] = state
    return state
  }
}
