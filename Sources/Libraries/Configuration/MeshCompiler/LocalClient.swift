import SnapshotModel

/// A workload of this node, and which table it uses.
struct LocalClient {
  let key: String
  let scope: ClientScope
  let isGateway: Bool
  /// The labels that determine a gateway's listeners.
  let labels: [String: String]
  let ports: [WorkloadRecord.Port]
  /// Index into the tables; set when routes are compiled.
  var table = 0
  /// The dedicated egress listeners from the workload's Sidecar, each with its own route table.
  var egress: [Egress] = []

  struct Egress {
    /// An index into the Sidecar's `egress` list.
    let egress: Int
    let scope: ClientScope
    var table = 0
  }

  func routesAlike(_ other: LocalClient) -> Bool {
    guard key == other.key, scope == other.scope, isGateway == other.isGateway,
      egress.elementsEqual(other.egress, by: { $0.egress == $1.egress && $0.scope == $1.scope })
    else { return false }
    return !isGateway || (labels == other.labels && ports == other.ports)
  }
}
