/// An address with the count of its leading bits that matter (CIDR).
public struct AddressBlock: Sendable, Hashable {
  public let address: [UInt8]
  public let bits: Int

  /// The ranges of the virtual IPs that the mesh allocates to services. No host has an address in them.
  public static let virtual: [AddressBlock] = ["240.240.0.0/16", "2001:2::/48"].compactMap { AddressBlock($0) }

  /// Parses `10.0.0.0/8`, `2001:db8::/32` or a single address.
  public init?(_ text: String) {
    let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
    guard let first = parts.first, let address = AddressForm.parse(String(first)) else { return nil }
    self.address = address
    guard parts.count == 2 else {
      bits = address.count * 8
      return
    }
    guard let bits = parseDecimal(parts[1].utf8, max: UInt64(address.count * 8)) else { return nil }
    self.bits = Int(bits)
  }

  /// Whether 4 or 16 bytes in network order lie within. Addresses of the other family never do.
  public func contains(_ other: [UInt8]) -> Bool {
    guard other.count == address.count else { return false }
    let whole = bits / 8
    guard address.prefix(whole) == other.prefix(whole) else { return false }
    guard bits % 8 != 0 else { return true }
    let mask = UInt8.max << UInt8(8 - bits % 8)
    return address[whole] & mask == other[whole] & mask
  }
}

extension AddressBlock: CustomStringConvertible {
  /// The block in CIDR notation. A single address has no prefix length.
  public var description: String {
    let text = AddressForm.text(of: address) ?? ""
    return bits == address.count * 8 ? text : "\(text)/\(bits)"
  }
}
