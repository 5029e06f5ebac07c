/// Who reaches a port of the host today. Calls of the mesh come by the mesh port, and so pass the firewall by.
public struct PortExposure: Sendable {
  /// See `PrivatePortLabel`.
  private static let label: String = "private.mesh-node.io/"
  static let argumentsForContainers: [String] = ["--label", "\(label)unpublished=host"]

  /// Every other node has tried it in vain, or it is on a bridge of this host.
  public var isClosedToAllNodes: Bool = false
  public var isOpenToAllNodes: Bool = false
  public var closedToNodes: [String] = []
  public var closedToContainers: [String] = []
  public var isOpenToContainers: Bool = false

  public init() {}

  func arguments(for port: UInt16) -> [String] {
    isClosedToAllNodes ? ["--label", "\(Self.label)\(port)=\(isOpenToContainers ? "containers" : "host")"] : []
  }

  /// Each continues "port 80".
  var warnings: [String] {
    let kept = isClosedToAllNodes ? ["is closed to the other nodes, and stays so until an ALLOW policy applies"] : []
    let gaining = isClosedToAllNodes ? (isOpenToContainers ? closedToContainers : []) : closedToNodes + closedToContainers
    if !gaining.isEmpty {
      return kept + ["is closed to \(AdoptionPlanner.list(gaining)) today; the mesh leads their workloads past the firewall"]
    }
    return isClosedToAllNodes || isOpenToAllNodes
      ? kept : ["could not be tried from all other nodes; the mesh leads all workloads there, past any firewall"]
  }
}
