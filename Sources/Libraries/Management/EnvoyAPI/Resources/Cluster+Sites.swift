import SnapshotModel

extension Cluster {
  /// Only the node's own proxy knows the way through a border.
  var withinSite: Cluster {
    guard endpoints.contains(where: { $0.mesh?.site != nil }) else { return self }
    var cluster: Cluster = self
    cluster.endpoints = endpoints.filter { $0.mesh?.site == nil }
    return cluster
  }
}
