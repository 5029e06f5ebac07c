import Primitives

/// Virtual addresses of ServiceEntries (Istio, ServiceEntry `addresses`).
package enum VirtualAddress {
  package static let label = "networking.istio.io/enable-autoallocate-ip"

  /// An address that was allocated, and what stands beside it: that of the same number in 2001:2::/48, for ever as well.
  package static func all(_ address: String) -> [String] {
    let octets = address.split(separator: ".").compactMap { UInt8($0) }
    guard octets.count == 4 else { return [address] }
    return [address, "2001:2::" + String(UInt16(octets[2]) << 8 | UInt16(octets[3]), radix: 16)]
  }

  /// As authorities have it: IPv6 in brackets, too (RFC 3986 3.2.2).
  package static func names(_ address: String) -> [String] {
    address.utf8.contains(ASCII.colon) ? [address, "[\(address)]"] : [address]
  }

  /// Not for wildcards, not where the client's own destination is called, and not where the label says `false`.
  package static func isAllocated(to entry: ServiceEntry, host: String, _ meta: ObjectMeta) -> Bool {
    !host.hasPrefix("*") && entry.addresses.isEmpty && entry.resolution != .none && meta.labels[label] != "false"
  }
}
