import Cluster
import Consensus
import Membership
import Primitives

extension ClusterView {
  /// Live nodes that are not known to have releases and trials. Such a node goes by a Service's own selector, whatever its Canary
  /// says, and neither counts for a trial nor judges it.
  public var liveOlderNodes: [NodeName] {
    nodes(belowCommandVersion: MeshRecords.commandVersion).filter { member($0)?.state.isLive == true }
  }
}
