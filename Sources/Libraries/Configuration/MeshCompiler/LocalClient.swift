import SnapshotModel

/// A workload of this node, and which table it uses.
struct LocalClient {
  let key: String
  let scope: ClientScope
  let isGateway: Bool
  /// What a gateway's listeners are decided by.
  let labels: [String: String]
  let ports: [WorkloadRecord.Port]
  /// Index into the tables; set when routes are compiled.
  var table = 0
  /// The listeners of its own that its Sidecar opens, each with a table.
  var egress: [Egress] = []

  struct Egress {
    /// Index into the Sidecar's.
    let egress: Int
    let scope: ClientScope
    var table = 0
  }

  func routesAlike(_ other: LocalClient) -> Bool {
    key == other.key && scope == other.scope && isGateway == other.isGateway
      && egress.elementsEqual(other.egress) { $0.egress == $1.egress && $0.scope == $1.scope }
      && (!isGateway || labels == other.labels && ports == other.ports)
  }
}
