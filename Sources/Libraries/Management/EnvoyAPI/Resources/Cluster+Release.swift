import SnapshotModel

extension Cluster {
  /// Large enough to split 1% of traffic among 100 endpoints, yet the sum of weights stays far below 32 bits.
  private static let releaseWeightScale: UInt64 = 100

  /// The cluster with a canary release's traffic split encoded in its endpoint weights, for xDS clients.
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
