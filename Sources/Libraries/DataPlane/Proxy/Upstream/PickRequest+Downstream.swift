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
    self.init(pinnedBy: caller)
    self.tried = tried
    // An opaque connection can be sticky only by the source's address.
    guard case .consistentHash(.sourceAddress, _) = cluster.loadBalancer.algorithm else { return }
    hash = FNV1a.hash(caller.address.ip?.bytes ?? [])
  }
}
