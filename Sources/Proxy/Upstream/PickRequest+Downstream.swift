import Networking
import Primitives
import SnapshotModel
import Traffic

extension PickRequest {
  init(pinnedTo endpoint: UInt64) {
    self.init(hash: nil)
    preferred = endpoint
  }

  init(forConnectionOf caller: DownstreamConnectionInfo, to cluster: Cluster, tried: [UInt64]) {
    self.init(hash: Self.hash(caller, cluster), tried: tried)
    preferred = caller.pinnedEndpoint
  }

  /// Of an opaque connection only the source's address can be sticky.
  private static func hash(_ caller: DownstreamConnectionInfo, _ cluster: Cluster) -> UInt64? {
    guard case .consistentHash(.sourceAddress, _) = cluster.loadBalancer.algorithm else { return nil }
    return FNV1a.hash(caller.address.ip?.bytes ?? [])
  }
}

extension DownstreamConnectionInfo {
  /// A caller that named one endpoint gets no other, unless its route leads to a cluster without that endpoint.
  func accepts(_ ticket: HostTicket, of cluster: Cluster) -> Bool {
    guard let pinnedEndpoint, ticket.key != pinnedEndpoint else { return true }
    return !cluster.endpoints.contains { $0.key == pinnedEndpoint }
  }
}
