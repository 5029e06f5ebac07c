import Networking
import Primitives
import SnapshotModel
import Traffic

extension PickRequest {
  init(pinnedBy caller: DownstreamConnectionInfo) {
    self.init(hash: nil)
    preferred = caller.pinnedEndpoint
    insists = caller.callsWorkload
  }

  init(forConnectionOf caller: DownstreamConnectionInfo, to cluster: Cluster, tried: [UInt64]) {
    self.init(hash: Self.hash(caller, cluster), tried: tried)
    preferred = caller.pinnedEndpoint
    insists = caller.callsWorkload
  }

  /// An opaque connection can be sticky only by the source's address.
  private static func hash(_ caller: DownstreamConnectionInfo, _ cluster: Cluster) -> UInt64? {
    guard case .consistentHash(.sourceAddress, _) = cluster.loadBalancer.algorithm else { return nil }
    return FNV1a.hash(caller.address.ip?.bytes ?? [])
  }
}
