import Primitives

/// The interfaces by which a container's network reaches others without the mesh.
public struct ContainerInterfaces: Sendable, Hashable {
  /// Each address of the container, with the length of its subnet.
  public let addresses: [AddressBlock]
  /// An `internal` network of Docker has none.
  public let hasDefaultRoute: Bool
  /// Its namespace is its Compose project, so the project's aliases are names of services.
  public let isOfProject: Bool
  /// The addresses of containers of its service that are being replaced. Calls to those still mean the service.
  public var formerAddresses: [IPAddress] = []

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

  /// Of the addresses at which a port listens, the one on the client's network, or else the usual one.
  func address(among listeners: [ListenerTable.Entry], for client: IPAddress?, usual: IPAddress) -> IPAddress? {
    let open = addresses.filter { block in
      IPAddress(bytes: block.address).map { address in listeners.contains { $0.accepts(at: address) } } == true
    }
    let near = client.flatMap { client in open.first { $0.contains(client.bytes) } }
    return (near ?? open.first { $0.address == usual.bytes } ?? open.first).flatMap { IPAddress(bytes: $0.address) }
  }

  func hasRoute(to address: IPAddress) -> Bool { hasDefaultRoute || isOnLink(address) }
}
