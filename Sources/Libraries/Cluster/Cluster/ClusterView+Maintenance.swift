import Consensus
import Membership
import Primitives

/// A node announces its maintenance by a registry row, which needs neither a quorum nor the right to write the log. A row cannot
/// be verified once its owner's certificate has ended, so the log remembers it while the node is away. The node keeps its vote.
public enum MaintenanceKeys {
  /// One record for each node, under its name.
  public static let records: MeshRecords.Kind = .kept("Maintenance")

  public static func row(of node: NodeName) -> RowKey { RowKey(owner: node, kind: .maintenance, namespace: "", name: "host") }
}

extension ClusterView {
  /// True from `mesh-node maintenance begin` on the node's host until its units are back, whether the node runs or not.
  public func isInMaintenance(_ node: NodeName) -> Bool {
    let isRecorded = control.auxiliary.records[MaintenanceKeys.records.key(name: node.string)] != nil
    return (announcesMaintenance(node) || isRecorded && member(node)?.state.isLive != true) && isTrusted(node)
  }

  /// Sorted by name.
  public var nodesInMaintenance: [NodeName] { control.trust.nodes.filter(isInMaintenance).sorted() }

  public func announcesMaintenance(_ node: NodeName) -> Bool {
    if case .opaque? = registry.row(MaintenanceKeys.row(of: node))?.content { true } else { false }
  }
}
