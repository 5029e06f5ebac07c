/// A restricted port that other hosts reach around the node, because the node cannot load packet rules.
public struct ReachablePort: Codable, Sendable, Hashable {
  public var namespace: String
  public var workload: String
  /// Where its application listens.
  public var address: String
  /// Set in `analyze`, which has the ports of all nodes.
  public var node: String?

  public init(namespace: String, workload: String, address: String, node: String? = nil) {
    self.namespace = namespace
    self.workload = workload
    self.address = address
    self.node = node
  }

  public var reason: String {
    "the policies of \(namespace)/\(workload) do not hold at \(address), which other hosts reach around the node"
  }
  public static let hint: String =
    "have it listen on 127.0.0.1 only, and start it with --address 127.0.0.1; or give the node CAP_NET_ADMIN and nftables, "
    + "as the package does"

  public var note: String { "\(reason); \(Self.hint)" }
}
