import Primitives

/// Virtual addresses of ServiceEntries (Istio, ServiceEntry `addresses`).
package enum VirtualAddress {
  private static let label: String = IstioKey.allocatesAddress.name

  /// Returns an allocated IPv4 address and its equally permanent IPv6 counterpart in 2001:2::/48.
  package static func all(_ address: String) -> [String] {
    let octets = address.split(separator: ".").compactMap { UInt8($0) }
    guard octets.count == 4 else { return [address] }
    return [address, "2001:2::" + String(UInt16(octets[2]) << 8 | UInt16(octets[3]), radix: 16)]
  }

  /// The addresses as written in a URI authority, including IPv6 in brackets (RFC 3986 3.2.2).
  package static func names(_ address: String) -> [String] {
    address.utf8.contains(ASCII.colon) ? [address, "[\(address)]"] : [address]
  }

  /// No address is allocated for wildcards, for original-destination entries, or if the label says `false`.
  package static func isAllocated(to entry: ServiceEntry, host: String, _ meta: ObjectMeta) -> Bool {
    !host.hasPrefix("*") && entry.addresses.isEmpty && entry.resolution != .none && meta.labels[label] != "false"
  }
}
