/// The attributes of netlink messages (netlink(7)), whose numbers are in the host's byte order.
enum Netlink {
  static let nested: UInt16 = 0x8000

  static func attribute(_ type: UInt16, _ value: [UInt8]) -> [UInt8] {
    bytes(UInt16(4 + value.count)) + bytes(type) + value + [UInt8](repeating: 0, count: -value.count & 3)
  }

  static func value(at path: ArraySlice<UInt16>, in attributes: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard let type = path.first else { return attributes }
    var rest = attributes
    while rest.count >= 4 {
      let length = Int(word(rest))
      guard (4...rest.count).contains(length) else { return nil }
      if word(rest.dropFirst(2)) & ~nested == type { return value(at: path.dropFirst(), in: rest.prefix(length).dropFirst(4)) }
      rest = rest.dropFirst((length + 3) & ~3)
    }
    return nil
  }

  static func bytes(_ number: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: number) { Array($0) } }
  static func word(_ bytes: ArraySlice<UInt8>) -> UInt16 { bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt16.self) } }
  static func long(_ bytes: ArraySlice<UInt8>) -> UInt32 { bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) } }
}
