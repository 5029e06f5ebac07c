import CLinux
import Glibc

/// Netlink messages and their attributes (netlink(7)), whose numbers are in the host's byte order.
enum Netlink {
  // From linux/netlink.h.
  static let nested: UInt16 = 0x8000
  static let done: UInt16 = 3
  static let dump: UInt16 = 0x301
  static let headerBytes: Int = 16
  /// The most bytes that the kernel returns in one part of a dump.
  static let partBytesMax: Int = 32_768

  /// Opens a nonblocking socket for the calling thread's network namespace. Returns -1 on failure.
  static func openSocket(protocol number: Int32) -> Int32 {
    socket(AF_NETLINK, Int32(SOCK_RAW.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), number)
  }

  /// Splits netlink messages. A header has the length at offset 0, the type at 4 and the sequence number at 8, and each message
  /// is padded to a multiple of four bytes.
  static func messages(in bytes: ArraySlice<UInt8>) -> [(type: UInt16, sequence: UInt32, body: ArraySlice<UInt8>)] {
    var found: [(type: UInt16, sequence: UInt32, body: ArraySlice<UInt8>)] = []
    var rest = bytes
    while rest.count >= headerBytes {
      let length = Int(long(rest))
      guard (headerBytes...rest.count).contains(length) else { break }
      found.append(
        (word(rest.dropFirst(4)), long(rest.dropFirst(8)), rest.prefix(length).dropFirst(headerBytes)))
      rest = rest.dropFirst((length + 3) & ~3)
    }
    return found
  }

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
