/// The settings of a gateway workload that other nodes need. They are published as labels, which nodes of every version pass on.
public enum GatewayLabels {
  public static let prefix = "gateway.mesh-node/"
  /// Names the one Gateway of the Gateway API that a workload serves, in the workload's namespace.
  public static let gatewayName = "gateway.networking.k8s.io/gateway-name"
  private static let named = prefix + "named"

  private static func address(_ index: Int) -> String { "\(prefix)address-\(index)" }

  public static func labels(isNamed: Bool, addresses: [String]) -> [String: String] {
    var labels = isNamed ? [named: "true"] : [:]
    for (index, text) in addresses.enumerated() { labels[address(index)] = text }
    return labels
  }

  /// A named gateway serves only objects that select it. A node's default gateway also stands in for gateways that nobody has added.
  public static func isNamed(_ labels: [String: String]) -> Bool { labels[named] != nil }

  /// Whether a gateway with these labels is the default gateway of its node.
  public static func isDefault(_ labels: [String: String]) -> Bool { !isNamed(labels) && XDSRole(labels: labels) == nil }

  /// Empty for a gateway that listens at its node's addresses.
  public static func addresses(_ labels: [String: String]) -> [String] {
    var found: [String] = []
    while let next = labels[address(found.count)] { found.append(next) }
    return found
  }
}

extension WorkloadRecord {
  /// A gateway whose ports the node's own proxy opens. Its `ports` are those of its service, and no application listens there.
  public var isNodeGateway: Bool { isGateway && XDSRole(labels: labels) == nil }
}
