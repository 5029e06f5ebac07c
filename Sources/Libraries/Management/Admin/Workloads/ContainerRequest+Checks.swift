import AdminProtocol
import Glibc
import Networking
import Primitives
import SnapshotModel

extension ContainerRequest {
  /// All replicas of a service may be replaced at once.
  private static let formerAddressesMax: Int = 1_024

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
