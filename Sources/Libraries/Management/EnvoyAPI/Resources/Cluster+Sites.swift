import SnapshotModel

extension Cluster {
  /// The cluster without other sites' endpoints, since only the node's own proxy can route through a border.
  var withinSite: Cluster {
    guard endpoints.contains(where: { $0.mesh?.site != nil }) else { return self }
    var cluster: Cluster = self
    cluster.endpoints = endpoints.filter { $0.mesh?.site == nil }
    return cluster
  }
}
