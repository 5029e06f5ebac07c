import SnapshotModel
import Traffic

/// An accepted opaque connection as routing sees it: its destination, and the workload that has opened it.
struct TCPRouteInput {
  enum Way: Equatable {
    /// By the rules of the source workload, once the server name is known where they ask for it.
    case mesh
    /// As a gateway's rules have decided.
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
  /// The tables it goes by, where they are not the source workload's.
  var table: Int?
  /// The host it is for is the one that the client's server name names.
  var isForServerName = false
  /// The client's mutual TLS has to end at the mesh port of the endpoint's node (`AutoPassthrough`).
  var isAutoPassthrough = false
  /// Set where its bytes are the capsules of a UDP flow.
  var flow: UDPFlow?
}
