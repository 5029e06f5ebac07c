import Primitives

/// Who can reach a host port before adoption. Mesh calls arrive on the mesh port, and so bypass the firewall.
public struct PortExposure: Sendable {
  /// The most ports recorded in labels: half of a workload's label limit. Further ports are only reported.
  static let labelsMax: Int = 32
  static let argumentsForContainers: [String] = ["--label", "\(PrivatePortLabel.unpublishedKey)=host"]

  /// Whether every other node failed to connect to the port, or it is on a bridge of this host.
  public var isClosedToAllNodes: Bool = false
  public var isOpenToAllNodes: Bool = false
  public var closedToNodes: [String] = []
  public var closedToContainers: [String] = []
  public var isOpenToContainers: Bool = false

  public init() {}

  func arguments(for port: UInt16) -> [String] {
    guard isClosedToAllNodes else { return [] }
    return ["--label", "\(PrivatePortLabel.prefix)\(port)=\(isOpenToContainers ? "containers" : "host")"]
  }

  /// Each warning completes a sentence that begins like "port 80".
  var warnings: [String] {
    var warnings: [String] = []
    if isClosedToAllNodes {
      let others = isOpenToContainers ? "" : " and to containers"
      warnings.append("is closed to the other nodes\(others), and stays so until an ALLOW policy applies")
    } else if !isOpenToAllNodes, closedToNodes.isEmpty {
      warnings.append("could not be tried from all other nodes; the mesh leads all workloads there, past any firewall")
    }
    let gaining: [String] =
      if !isClosedToAllNodes {
        closedToNodes + closedToContainers
      } else if isOpenToContainers {
        closedToContainers
      } else {
        []
      }
    if !gaining.isEmpty {
      warnings.append("is closed to \(AdoptionPlanner.list(gaining)) today; the mesh leads their workloads past the firewall")
    }
    return warnings
  }
}
