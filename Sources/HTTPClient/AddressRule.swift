import Networking
import Primitives

/// Which addresses may be connected to. It judges the very address that is connected to next, so that no name leads elsewhere.
public struct AddressRule: Sendable {
  private let refused: [Refused]
  private let exceptions: Set<String>

  private typealias Refused = (block: AddressBlock, name: String)

  /// Every address: for those that the node's own people have written.
  public static let anywhere = AddressRule(refused: [], exceptions: [])

  /// No address that leads to this host, its neighbours on the link, or the metadata service of a cloud, which hands credentials to
  /// whoever asks from this host.
  ///
  /// - Parameter exceptions: hosts, as URLs name them, that may be wherever they are.
  package static func outward(exceptions: Set<String> = []) -> AddressRule {
    AddressRule(refused: inward, exceptions: Set(exceptions.map { $0.lowercased() }))
  }

  /// The same without private networks: for URLs that a server outside has named.
  package var withoutPrivateNetworks: AddressRule {
    let blocks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"].compactMap { AddressBlock($0) }
    return AddressRule(refused: refused + blocks.map { ($0, "a private address") }, exceptions: exceptions)
  }

  /// Why an address is refused to a URL's host; nil when it is not.
  public func refusal(of address: IPAddress, for host: String) -> String? {
    guard !refused.isEmpty, !exceptions.contains(host) else { return nil }
    let meant = Self.embedded(in: address.unmapped).bytes
    return refused.first { $0.block.contains(meant) }?.name
  }

  /// RFC 6890, and what clouds document as their metadata services outside of the link's own addresses.
  private static let inward: [Refused] = [
    ("0.0.0.0/8", "an address of this host"), ("127.0.0.0/8", "a loopback address"),
    ("169.254.0.0/16", "a link-local address"), ("224.0.0.0/3", "no address of one host"),
    ("100.100.100.200/32", metadata), ("168.63.129.16/32", metadata), ("192.0.0.192/32", metadata),
    ("::/128", "an address of this host"), ("::1/128", "a loopback address"),
    ("fe80::/10", "a link-local address"), ("ff00::/8", "no address of one host"),
    ("fd00:ec2::/32", metadata), ("fd20:ce::254/128", metadata),
  ].compactMap { text, name in AddressBlock(text).map { ($0, name) } }
  private static let metadata = "an address of a cloud's metadata service"

  /// The IPv4 address that a translator or tunnel makes of an IPv6 one (RFC 6052, RFC 3056, RFC 4291 2.5.5.1).
  private static func embedded(in address: IPAddress) -> IPAddress {
    guard case .v6(let high, let low) = address else { return address }
    if high == 0x0064_FF9B_0000_0000, low >> 32 == 0 { return .v4(UInt32(truncatingIfNeeded: low)) }
    if high >> 48 == 0x2002 { return .v4(UInt32(truncatingIfNeeded: high >> 16)) }
    if high == 0, low >> 32 == 0, low > 1 { return .v4(UInt32(truncatingIfNeeded: low)) }
    return address
  }
}
