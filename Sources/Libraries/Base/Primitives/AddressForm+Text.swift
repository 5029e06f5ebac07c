/// Addresses as they are shown and compared.
extension AddressForm {
  /// Whether a host is an IPv6 address, and not an IPv4 address, a name or a `unix://` path. It is not validated.
  public static func isIPv6(_ host: String) -> Bool { host.utf8.contains(ASCII.colon) && !host.utf8.contains(ASCII.slash) }

  /// `192.0.2.7:80`, `reviews:80` or `[2001:db8::7]:80` (RFC 3986 3.2.2).
  public static func hostPort(_ host: String, _ port: some BinaryInteger) -> String {
    isIPv6(host) && !host.hasPrefix("[") ? "[\(host)]:\(port)" : "\(host):\(port)"
  }

  public static func unbracketed(_ host: some StringProtocol) -> String {
    host.first == "[" && host.last == "]" ? String(host.dropFirst().dropLast()) : String(host)
  }

  /// An IPv6 address in its one spelling of RFC 5952, so that equal addresses are equal strings. Other text stays as it is.
  public static func canonical(_ host: String) -> String { isIPv6(host) ? parse(host).flatMap(text) ?? host : host }

  /// The canonical text of 4 or 16 bytes in network order.
  public static func text(of bytes: [UInt8]) -> String? {
    if bytes.count == 4 { return bytes.map(String.init).joined(separator: ".") }
    guard bytes.count == 16 else { return nil }
    let groups = stride(from: 0, to: 16, by: 2).map { UInt16(bytes[$0]) << 8 | UInt16(bytes[$0 + 1]) }
    if groups.starts(with: [0, 0, 0, 0, 0, 0xFFFF]) { return text(of: Array(bytes[12...])).map { "::ffff:" + $0 } }
    func hex(_ part: ArraySlice<UInt16>) -> String { part.map { String($0, radix: 16) }.joined(separator: ":") }
    var zeros = 0..<0
    for start in groups.indices {
      let run = groups[start...].prefix { $0 == 0 }
      if run.count > zeros.count { zeros = run.indices }
    }
    return zeros.count < 2 ? hex(groups[...]) : hex(groups[..<zeros.lowerBound]) + "::" + hex(groups[zeros.upperBound...])
  }
}
