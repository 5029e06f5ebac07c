import Consensus
import Membership
import Primitives

/// A node announces maintenance in a registry entry, which needs neither a quorum nor write access to the log. The entry cannot
/// be verified after the node's certificate expires, so the log records it while the node is away. The node stays a voter.
public enum MaintenanceKeys {
  /// One record for each node, under its name.
  public static let records: MeshRecords.Kind = .kept("Maintenance")

  public static func key(of node: NodeName) -> RegistryKey {
    RegistryKey(owner: node, kind: .maintenance, namespace: "", name: "host")
  }
}

extension ClusterView {
  /// Whether the node is in maintenance, running or not: from `node maintenance begin` until its systemd units are back.
  public func isInMaintenance(_ node: NodeName) -> Bool {
    let isRecorded = control.auxiliary.records[MaintenanceKeys.records.key(name: node.string)] != nil
    let isDownForMaintenance: Bool = isRecorded && member(node)?.state.isLive != true
    return (announcesMaintenance(node) || isDownForMaintenance) && isTrusted(node)
  }

  /// Sorted by name.
  public var nodesInMaintenance: [NodeName] { control.trust.nodes.filter(isInMaintenance).sorted() }

  public func announcesMaintenance(_ node: NodeName) -> Bool {
    if case .opaque? = registry.entry(MaintenanceKeys.key(of: node))?.content { true } else { false }
  }
}
