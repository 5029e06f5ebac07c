/// Loopback, link-local and cloud metadata addresses. A metadata service gives credentials to any caller on the host.
public enum InwardAddress {
  /// Describes the address, for example as "a loopback address". Returns nil if it is in none of these ranges.
  ///
  /// - Parameter address: 4 or 16 bytes in network order.
  public static func kind(of address: [UInt8]) -> String? {
    let unwrapped = embedded(in: address)
    return blocks.first { $0.block.contains(unwrapped) }?.name
  }

  /// Extracts the IPv4 address from an IPv4-mapped, NAT64 or 6to4 address (RFC 4291 2.5.5, RFC 6052, RFC 3056).
  public static func embedded(in address: [UInt8]) -> [UInt8] {
    guard address.count == 16 else { return address }
    if address.starts(with: [0x20, 0x02]) { return Array(address[2..<6]) }
    let last = Array(address[12...])
    let isUnspecifiedOrLoopback = address[..<15].allSatisfy { $0 == 0 } && address[15] <= 1
    return !isUnspecifiedOrLoopback && embeddingPrefixes.contains { $0.contains(address) } ? last : address
  }

  private static let embeddingPrefixes = ["::ffff:0:0/96", "64:ff9b::/96", "::/96"].compactMap { AddressBlock($0) }

  /// The ranges from RFC 6890, and the documented cloud metadata addresses that are not link-local.
  private static let blocks: [(block: AddressBlock, name: String)] = [
    ("0.0.0.0/8", "an address of this host"), ("127.0.0.0/8", "a loopback address"),
    ("169.254.0.0/16", "a link-local address"),
    ("100.100.100.200/32", metadata), ("168.63.129.16/32", metadata), ("192.0.0.192/32", metadata),
    ("::/128", "an address of this host"), ("::1/128", "a loopback address"), ("fe80::/10", "a link-local address"),
    ("fd00:ec2::/32", metadata), ("fd20:ce::254/128", metadata),
  ].compactMap { text, name in AddressBlock(text).map { ($0, name) } }
  private static let metadata = "an address of a cloud's metadata service"
}
