import SnapshotModel

extension Cluster {
  /// Fine enough for a percent among a hundred endpoints, and far from the 32 bits that the sum of weights may have.
  private static let releaseWeightScale: UInt64 = 100

  /// The cluster with the split of a release in the weights of its endpoints, which is all that an xDS client needs to know.
  ///
  /// Each side has its nearest healthy endpoints: priorities and the weights of localities would overrule the split.
  var weighingRelease: Cluster {
    guard let release else { return self }
    func nearest(_ endpoints: [Endpoint]) -> [Endpoint] { endpoints.usable.filter { $0.priority == 0 } }
    var cluster = self
    cluster.endpoints = endpoints.filter { $0.side != .canary }
    let canary = nearest(endpoints.filter { $0.side == .canary && $0.health == .healthy })
    guard !canary.isEmpty else { return cluster }
    cluster.endpoints = [(nearest(cluster.endpoints), 100 - release.weight), (canary, release.weight)].flatMap {
      side, percent in
      let total = side.reduce(0) { $0 + UInt64(max(1, $1.weight)) }
      return side.map { member in
        var endpoint = member
        let share = UInt64(max(1, member.weight)) * UInt64(percent) * Self.releaseWeightScale / total
        endpoint.weight = UInt32(clamping: max(1, share))
        endpoint.localityShare = 0
        return endpoint
      }
    }
    // Envoy's random choice ignores weights.
    if loadBalancer.algorithm == .random { cluster.loadBalancer.algorithm = .roundRobin }
    return cluster
  }
}
