/// Who reaches a port of the host today. Calls of the mesh come by the mesh port, and so pass the firewall by.
public struct PortExposure: Sendable {
  /// See `PrivatePortLabel`.
  static let label: String = "private.mesh-node.io/"
  /// Half of those that a workload can have. Further ports are only named.
  static let labelsMax: Int = 32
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
    var warnings: [String] = []
    if isClosedToAllNodes {
      let others = isOpenToContainers ? "" : " and to containers"
      warnings.append("is closed to the other nodes\(others), and stays so until an ALLOW policy applies")
    } else if !isOpenToAllNodes, closedToNodes.isEmpty {
      warnings.append("could not be tried from all other nodes; the mesh leads all workloads there, past any firewall")
    }
    let gaining = isClosedToAllNodes ? (isOpenToContainers ? closedToContainers : []) : closedToNodes + closedToContainers
    if !gaining.isEmpty {
      warnings.append("is closed to \(AdoptionPlanner.list(gaining)) today; the mesh leads their workloads past the firewall")
    }
    return warnings
  }
}
