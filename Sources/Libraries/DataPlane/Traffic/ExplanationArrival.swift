import SnapshotModel

extension Explanation {
  /// Replaces the route for a call that another site has already routed, which goes to this cluster regardless of local rules.
  public mutating func arrive(at index: ClusterIndex, _ snapshot: MeshSnapshot) {
    var cluster = ClusterView(snapshot.clusters.peek(index), snapshot)
    cluster.endpoints.removeAll { $0.site != nil }
    for place in cluster.endpoints.indices { cluster.endpoints[place].isEligible = cluster.endpoints[place].health == .healthy }
    virtualHost = "\(ClusterName.host(of: cluster.name)):\(port)"
    rules = []
    rulesNotReached = 0
    split = []
    policies = []
    clusters = [cluster]
    let outcome: String =
      cluster.endpoints.contains(where: \.isEligible) ? "arrives at \(cluster.name)" : "no endpoint here is healthy"
    verdict = Verdict(kind: .forward, sentence: "routed by the caller's site; \(outcome)", flags: "-")
  }
}
