import HTTPCodec
import SnapshotModel

extension Explanation {
  /// Explains a call of a captured workload, by the tables at `index`.
  ///
  /// - Parameters:
  ///   - head: nil where the proxy reads no request.
  ///   - endpoints: the keys of the endpoints that the call may be pinned to. The name of a headless service stands for several.
  public init(
    _ head: RequestHead?, capturedAs destination: CapturedDestination, pinnedTo endpoints: Set<UInt64>, byTables index: Int,
    _ snapshot: MeshSnapshot
  ) {
    let request = destination.request
    if destination.callsWorkload {
      let route = snapshot.tcp[index].ownCluster(for: request).map { cluster in
        TCPRoute(
          origin: nil,
          destinations: [WeightedDestination(cluster: cluster, clusterName: snapshot.clusters.name(cluster), weight: 1)])
      }
      self.init(request, by: route, else: .notFound, snapshot)
      rules = []
      virtualHost = "\(String(decoding: request.host, as: UTF8.self)):\(request.port)"
      if let head {
        method = head.text(head.methodName)
        target = head.text(head.target)
        authority = head.text(head.authority)
      }
    } else if let head {
      self.init(head, to: request, routedAs: destination.routesByAuthority ? nil : request.host, byTables: index, snapshot)
    } else {
      self.init(request, in: snapshot.tcp[index], fallback: snapshot.outbound[index].fallback, snapshot)
    }
    guard keepOnly(endpoints, whateverTheirHealth: destination.callsWorkload, snapshot), verdict.kind == .forward else {
      return
    }
    let eligible = clusters.flatMap(\.endpoints).filter(\.isEligible)
    if eligible.isEmpty {
      verdict = Self.verdict(.noHealthyUpstream, .forward, "forwarded, but the endpoint at this address is not healthy")
      if case nil = head { verdict.status = nil }
    } else if destination.callsWorkload {
      let names = eligible.map { $0.workload ?? $0.address }.joined(separator: ", ")
      verdict = Verdict(
        kind: .forward, sentence: "forwarded to \(names) by its own address, past the routes of its service", flags: "-")
    }
  }

  /// Restricts clusters to these endpoints; a cluster with none of them is unchanged. False if no cluster has any.
  private mutating func keepOnly(_ keys: Set<UInt64>, whateverTheirHealth: Bool, _ snapshot: MeshSnapshot) -> Bool {
    var isPinned = false
    for place in clusters.indices {
      guard var cluster = clusters[place].cluster(in: snapshot) else { continue }
      cluster.endpoints.removeAll { !keys.contains($0.key) }
      if cluster.endpoints.isEmpty { continue }
      isPinned = true
      cluster.release = nil
      var view = ClusterView(cluster, snapshot)
      view.requestChanges = clusters[place].requestChanges
      for index in view.endpoints.indices where whateverTheirHealth { view.endpoints[index].isEligible = true }
      clusters[place] = view
    }
    return isPinned
  }
}
