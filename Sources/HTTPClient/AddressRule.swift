import Networking
import Primitives

/// Which addresses may be connected to. It judges the very address that is connected to next, so that no name leads elsewhere.
public struct AddressRule: Sendable {
  private let refused: [Refused]
  private let exceptions: Set<String>

  private typealias Refused = (block: AddressBlock, name: String)

  /// Every address: for those that the node's own people have written.
  public static let anywhere = AddressRule(refused: [], exceptions: [])

  /// No `InwardAddress`.
  ///
  /// - Parameter exceptions: hosts, as URLs name them, that may be wherever they are.
  package static func outward(exceptions: Set<String> = []) -> AddressRule {
    AddressRule(refused: groups, exceptions: Set(exceptions.map { $0.lowercased() }))
  }

  /// The same without private networks: for URLs that a server outside has named.
  package var withoutPrivateNetworks: AddressRule {
    let blocks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"].compactMap { AddressBlock($0) }
    return AddressRule(refused: refused + blocks.map { ($0, "a private address") }, exceptions: exceptions)
  }

  /// Why an address is refused to a URL's host; nil when it is not.
  public func refusal(of address: IPAddress, for host: String) -> String? {
    guard !refused.isEmpty, !exceptions.contains(host) else { return nil }
    let meant = InwardAddress.embedded(in: address.bytes)
    return InwardAddress.kind(of: meant) ?? refused.first { $0.block.contains(meant) }?.name
  }

  private static let groups: [Refused] = ["224.0.0.0/3", "ff00::/8"].compactMap { AddressBlock($0) }.map {
    ($0, "no address of one host")
  }
}
