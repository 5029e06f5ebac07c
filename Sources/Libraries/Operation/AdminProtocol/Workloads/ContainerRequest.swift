import SnapshotModel

/// The `ContainerInterfaces` of a registration.
public struct ContainerRequest: Codable, Sendable, Hashable {
  /// A container has an address or two on each of its networks.
  public static let addressesMax: Int = 64

  /// Such as `172.18.0.3/16`.
  public var addresses: [String]
  public var hasDefaultRoute: Bool
  public var isOfProject: Bool
  /// Nil if the container's capture rules cover only the declared ports.
  public var otherPorts: OtherPorts?
  /// The addresses of the outgoing containers, while a container of the same service is being replaced.
  public var formerAddresses: [String]?
  /// Nil without a `ContainerFollower`, or with one that outlived upgrades. Then only the labels tell which ports are published.
  public var unpublishedPorts: [ClosedRange<UInt16>]?

  public init(addresses: [String], hasDefaultRoute: Bool, isOfProject: Bool) {
    self.addresses = Array(addresses.prefix(Self.addressesMax))
    self.hasDefaultRoute = hasDefaultRoute
    self.isOfProject = isOfProject
  }

  public mutating func use(_ new: [String]) { addresses = Array(new.prefix(Self.addressesMax)) }
}
