import Networking
import Primitives

/// Restricts the addresses that may be dialled. It checks the resolved address, so DNS cannot bypass it.
public struct AddressRule: Sendable {
  /// The hosts of a cluster.
  package struct Nodes: Sendable {
    package var addresses: Set<IPAddress> = []
    /// The socket addresses on the cluster's hosts that are publicly exposed anyway.
    package var publicPorts: Set<SocketAddress> = []

    package init() {}
  }

  private var refused: [Refused]
  private let exceptions: Set<String>
  private var nodes = Nodes()

  private typealias Refused = (block: AddressBlock, name: String)

  /// Allows every address. Meant for URLs that the node's operators have configured.
  public static let anywhere = AddressRule(refused: [], exceptions: [])

  private init(refused: [Refused], exceptions: Set<String>) {
    self.refused = refused
    self.exceptions = exceptions
  }

  /// Refuses every `InwardAddress` and the addresses of these nodes.
  ///
  /// - Parameter exceptions: host names, as written in URLs, that are allowed at any address.
  package static func outward(exceptions: Set<String> = [], avoiding nodes: Nodes = Nodes()) -> AddressRule {
    var rule = AddressRule(refused: multicastAndReserved, exceptions: Set(exceptions.map { $0.lowercased() }))
    rule.nodes = nodes
    return rule
  }

  /// This rule with private networks refused too, for URLs supplied by an external server.
  package var withoutPrivateNetworks: AddressRule {
    let blocks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"].compactMap { AddressBlock($0) }
    var rule: AddressRule = self
    rule.refused += blocks.map { ($0, "a private address") }
    return rule
  }

  /// Returns the reason why `host` may not be dialled at this address, or nil if it is allowed.
  ///
  /// - Parameter port: the port of a web server, which is allowed on a node if it is one of `publicPorts`. Nil for other servers.
  public func refusal(of address: IPAddress, port: UInt16? = nil, for host: String) -> String? {
    guard !refused.isEmpty, !exceptions.contains(host) else { return nil }
    let embedded = InwardAddress.embedded(in: address.bytes)
    if let kind = InwardAddress.kind(of: embedded) ?? refused.first(where: { $0.block.contains(embedded) })?.name {
      return kind
    }
    guard let node = [address, IPAddress(bytes: embedded) ?? address].first(where: nodes.addresses.contains) else { return nil }
    if let port, nodes.publicPorts.contains(.ip(node, port: port)) { return nil }
    return "an address of a node"
  }

  private static let multicastAndReserved: [Refused] = ["224.0.0.0/3", "ff00::/8"].compactMap { AddressBlock($0) }.map {
    ($0, "no address of one host")
  }
}
