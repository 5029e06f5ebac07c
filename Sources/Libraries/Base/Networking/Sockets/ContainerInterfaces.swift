import Primitives

/// The interfaces by which a container's network reaches others without the mesh.
public struct ContainerInterfaces: Sendable, Hashable {
  /// Each address of the container, with the length of its subnet.
  public let addresses: [AddressBlock]
  /// An `internal` network of Docker has none.
  public let hasDefaultRoute: Bool
  /// Its namespace is its Compose project, so a short name means the same to the mesh and to the engine.
  public let isOfProject: Bool

  public init(addresses: [AddressBlock], hasDefaultRoute: Bool, isOfProject: Bool) {
    self.addresses = addresses
    self.hasDefaultRoute = hasDefaultRoute
    self.isOfProject = isOfProject
  }

  public func isOnLink(_ address: IPAddress) -> Bool { addresses.contains { $0.contains(address.bytes) } }

  /// Whether the engine's answer for a name may count before the mesh's.
  public func asksEngine(about name: String, by service: String?) -> Bool {
    !name.contains(".") && (!isOfProject || name == service)
  }

  func hasRoute(to address: IPAddress) -> Bool { hasDefaultRoute || isOnLink(address) }
}
