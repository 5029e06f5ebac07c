import Primitives

/// A container's own network interfaces, through which it reaches other networks without the mesh.
public struct ContainerInterfaces: Sendable, Hashable {
  /// Each address of the container, with the length of its subnet.
  public let addresses: [AddressBlock]
  /// False for a Docker `internal` network, which has no default route.
  public let hasDefaultRoute: Bool
  /// Whether the workload's mesh namespace is its Docker Compose project, whose network aliases are then service names.
  public let isOfProject: Bool
  /// The addresses of same-service containers that are being replaced. Calls to them are still routed to the service.
  public var formerAddresses: [IPAddress] = []
  /// These labels stay out of the registry, where they would take the room of published ports.
  public var privatePorts: [PrivatePortLabel] = []

  public init(addresses: [AddressBlock], hasDefaultRoute: Bool, isOfProject: Bool) {
    self.addresses = addresses
    self.hasDefaultRoute = hasDefaultRoute
    self.isOfProject = isOfProject
  }

  public var own: [IPAddress] { addresses.compactMap { IPAddress(bytes: $0.address) } }

  public func isOnLink(_ address: IPAddress) -> Bool { addresses.contains { $0.contains(address.bytes) } }

  /// The address that another container sees when this one calls it; nil where they share no network.
  public func address(seenBy other: ContainerInterfaces, preferring chosen: IPAddress? = nil) -> IPAddress? {
    let shared = own.filter(other.isOnLink)
    return shared.first { $0 == chosen } ?? shared.first { !$0.isV6 } ?? shared.first
  }

  /// Chooses among a port's listening addresses: the one on the client's subnet, or else the default.
  func address(among listeners: [ListenerTable.Entry], for client: IPAddress?, usual: IPAddress) -> IPAddress? {
    let open = addresses.filter { block in
      IPAddress(bytes: block.address).map { address in listeners.contains { $0.accepts(at: address) } } == true
    }
    let near = client.flatMap { client in open.first { $0.contains(client.bytes) } }
    return (near ?? open.first { $0.address == usual.bytes } ?? open.first).flatMap { IPAddress(bytes: $0.address) }
  }

  func hasRoute(to address: IPAddress) -> Bool { hasDefaultRoute || isOnLink(address) }
}
