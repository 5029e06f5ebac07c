import Glibc
import Networking
import Primitives
import SnapshotModel

/// The `ContainerInterfaces` of a registration.
public struct ContainerRequest: Codable, Sendable, Hashable {
  /// A container has an address or two on each of its networks.
  private static let addressesMax: Int = 64

  /// All replicas of a service may be replaced at once.
  private static let formerAddressesMax: Int = 1_024

  /// Such as `172.18.0.3/16`.
  public var addresses: [String]
  public var hasDefaultRoute: Bool
  public var isOfProject: Bool
  /// Nil if the container's capture rules cover only the declared ports.
  public var otherPorts: OtherPorts?
  /// The addresses of the outgoing containers, while a container of the same service is being replaced.
  public var formerAddresses: [String]?
  /// Nil without a follower, or with one of 0.4.0. Then only the labels tell which ports are published.
  public var unpublishedPorts: [ClosedRange<UInt16>]?

  public init(addresses: [String], hasDefaultRoute: Bool, isOfProject: Bool) {
    self.addresses = Array(addresses.prefix(Self.addressesMax))
    self.hasDefaultRoute = hasDefaultRoute
    self.isOfProject = isOfProject
  }

  public mutating func use(_ new: [String]) { addresses = Array(new.prefix(Self.addressesMax)) }

  func interfaces(toldBy peer: PeerCredentials?, labels: [String: String]) throws -> ContainerInterfaces {
    // Require root or the node's user, since claiming these addresses diverts calls from the host's other workloads.
    guard let peer, peer.user == 0 || peer.user == getuid() else {
      throw AdminFailure.invalid("only root and the node's user may register a container")
    }
    let blocks = addresses.compactMap { AddressBlock($0) }
    guard blocks.count == addresses.count, blocks.count <= Self.addressesMax else {
      throw AdminFailure.invalid("a container has at most \(Self.addressesMax) addresses, like 172.18.0.3/16")
    }
    var interfaces = ContainerInterfaces(addresses: blocks, hasDefaultRoute: hasDefaultRoute, isOfProject: isOfProject)
    interfaces.formerAddresses = (formerAddresses ?? []).prefix(Self.formerAddressesMax).compactMap { IPAddress($0) }
    let unpublished = unpublishedPorts ?? PrivatePortLabel.ranges(besides: Set(PublishedPorts.all(in: labels).map(\.container)))
    interfaces.privatePorts = PrivatePortLabel.all(in: labels, unpublished: unpublished)
    return interfaces
  }
}
