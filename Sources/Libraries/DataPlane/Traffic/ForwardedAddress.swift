import Primitives

/// The client's address in `x-forwarded-for` (Envoy, `xff_num_trusted_hops`).
public enum ForwardedAddress {
  /// The entry added by the outermost of `hops` trusted proxies; nil if the header has too few entries.
  ///
  /// - Parameter field: the field's value, this proxy's own entry included as the last.
  public static func client(_ field: [UInt8], trusting hops: Int) -> String? {
    let entries = field.split(separator: ASCII.comma, omittingEmptySubsequences: false)
    guard hops >= 0, entries.count > hops else { return nil }
    let entry = entries[entries.count - 1 - hops]
    let text = entry.trimming { $0 == ASCII.space || $0 == ASCII.tab }
    return text.isEmpty ? nil : String(decoding: withoutPort(ArraySlice(text)), as: UTF8.self)
  }

  /// Strips a port, since Azure's gateways write `192.0.2.1:4711` and `[2001:db8::1]:4711`.
  private static func withoutPort(_ entry: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    var host = entry
    if let colon = entry.lastIndex(of: ASCII.colon),
      entry[..<colon].last == ASCII.rightBracket || entry.firstIndex(of: ASCII.colon) == colon,
      parseDecimal(entry[(colon + 1)...], max: 65_535) != nil
    {
      host = entry[..<colon]
    }
    return host.first == ASCII.leftBracket && host.last == ASCII.rightBracket ? host.dropFirst().dropLast() : host
  }
}
