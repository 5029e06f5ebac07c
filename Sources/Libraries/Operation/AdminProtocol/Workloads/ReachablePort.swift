/// A port that a PeerAuthentication covers, but that others can still reach by bypassing the proxy.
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
    """
    STRICT does not hold for connections that go past the node: the application of \(namespace)/\(workload) listens on \(address), \
    which others can reach
    """
  }
  public static let hint =
    "have it listen on 127.0.0.1 and start it with: mesh-node run --address 127.0.0.1; or close the port in the host's firewall"

  public var note: String { "\(reason); \(Self.hint)" }
}
