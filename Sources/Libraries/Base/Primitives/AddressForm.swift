/// IP addresses and address blocks in text, as bytes. Scoped literals (`fe80::1%eth0`) are refused.
public enum AddressForm {
  /// 4 or 16 bytes, or nil.
  public static func parse(_ text: String) -> [UInt8]? { ipv4(text[...]) ?? ipv6(text) }

  public static func isAddress(_ text: String) -> Bool { parse(text) != nil }

  /// An address, or an address with `/bits`.
  public static func isBlock(_ text: String) -> Bool { AddressBlock(text) != nil }

  /// Whether the text is a loopback address, including an IPv4-mapped one. False for host names.
  public static func isLoopback(_ text: String) -> Bool {
    guard let bytes = parse(text) else { return false }
    return loopbackBlocks.contains { $0.contains(bytes) }
  }

  private static let loopbackBlocks = ["127.0.0.0/8", "::1", "::ffff:127.0.0.0/104"].compactMap(AddressBlock.init)

  private static func ipv4(_ text: Substring) -> [UInt8]? {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(4)
    var octet: Int?
    for byte in text.utf8 {
      if byte == ASCII.dot, let whole = octet, bytes.count < 3 {
        bytes.append(UInt8(whole))
        octet = nil
        continue
      }
      let value = (octet ?? 0) * 10 + Int(byte) - Int(ASCII.zero)
      // No digit follows a leading zero: some programs read that as octal.
      guard ASCII.isDigit(byte), octet != 0, value <= 255 else { return nil }
      octet = value
    }
    guard let octet, bytes.count == 3 else { return nil }
    bytes.append(UInt8(octet))
    return bytes
  }

  /// RFC 4291 text forms, an embedded IPv4 tail included.
  private static func ipv6(_ text: String) -> [UInt8]? {
    guard text.utf8.count <= 45, text.utf8.contains(ASCII.colon) else { return nil }
    let halves = splitAtDoubleColon(text)
    guard let head = groups(halves.head, allowsIPv4: halves.tail == nil) else { return nil }
    guard let tailText = halves.tail else { return head.count == 16 ? head : nil }
    guard let tail = groups(tailText, allowsIPv4: true), head.count + tail.count <= 14 else { return nil }
    return head + [UInt8](repeating: 0, count: 16 - head.count - tail.count) + tail
  }

  private static func splitAtDoubleColon(_ text: String) -> (head: Substring, tail: Substring?) {
    var previousWasColon = false
    for index in text.utf8.indices {
      let isColon = text.utf8[index] == ASCII.colon
      if isColon && previousWasColon {
        let end = text.utf8.index(before: index)
        return (text[..<end], text[text.utf8.index(after: index)...])
      }
      previousWasColon = isColon
    }
    return (text[...], nil)
  }

  private static func groups(_ text: Substring, allowsIPv4: Bool) -> [UInt8]? {
    if text.isEmpty { return [] }
    var bytes: [UInt8] = []
    let parts = text.split(separator: ":", omittingEmptySubsequences: false)
    for (index, part) in parts.enumerated() {
      if allowsIPv4, index == parts.count - 1, part.utf8.contains(ASCII.dot) {
        guard let tail = ipv4(part) else { return nil }
        bytes += tail
        continue
      }
      guard (1...4).contains(part.utf8.count) else { return nil }
      guard let value = ASCII.hexNumber(part.utf8) else { return nil }
      bytes += [UInt8(value >> 8), UInt8(value & 0xFF)]
    }
    return bytes.count <= 16 ? bytes : nil
  }
}
