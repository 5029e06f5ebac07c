import SnapshotModel
import Traffic

/// An accepted opaque connection as routing sees it: its destination, and the workload that has opened it.
struct TCPRouteInput {
  enum Way: Equatable {
    /// Routed by the source workload's rules, after reading the SNI if they need it.
    case mesh
    /// Already routed by a gateway's rules.
    case decided(TCPPlan)
    /// To an application of this node.
    case inbound(InboundTarget)
  }
  var way: Way
  var request: TCPRequest
  /// Indices into the snapshot's workloads and local workloads.
  var source: WorkloadIndex?
  var sourceLocal: Int?
  /// The authority, where the client asked by CONNECT.
  var authority: [UInt8]?
  /// The index of the route tables to use, if not those of the source workload.
  var table: Int?
  /// Whether the destination host is taken from the client's SNI.
  var isForServerName = false
  /// The client's mutual TLS has to end at the mesh port of the endpoint's node (`AutoPassthrough`).
  var isAutoPassthrough = false
  /// The UDP flow, if the connection's bytes are CONNECT-UDP capsules.
  var flow: UDPFlow?
}
