/// What a workload's policies forbid, as far as packet rules can uphold it without the node.
public struct Restriction: Sendable, Hashable, Codable {
  /// The ports at which some caller without an identity is refused. Nobody may reach them around the node.
  public var ports: PortSet
  /// Whether the workload may call only what the mesh knows.
  public var isRegistryOnly: Bool

  public init(ports: PortSet = .empty, isRegistryOnly: Bool = false) {
    self.ports = ports
    self.isRegistryOnly = isRegistryOnly
  }
}
