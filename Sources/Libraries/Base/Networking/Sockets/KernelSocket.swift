import Glibc
import Primitives

/// A line of /proc/net/tcp, tcp6, udp or udp6.
public struct KernelSocket: Hashable, Sendable {
  public enum State: UInt8, Sendable {
    case established = 1
    /// A UDP socket that is bound but not connected.
    case unconnected = 7
    case listening = 10
  }

  public let local: SocketAddress
  public let remote: SocketAddress
  /// The socket's state, or nil while the connection is opening or closing.
  public let state: State?
  public let owner: uid_t
  public let inode: UInt64

  /// `  0: 0100007F:1F90 00000000:0000 0A …`
  public init?(_ line: ArraySlice<UInt8>) {
    let fields = line.split(separator: 0x20, maxSplits: 10)
    guard fields.count > 3, let local = Self.address(fields[1]), let remote = Self.address(fields[2]) else { return nil }
    self.local = local
    self.remote = remote
    state = UInt8(String(decoding: fields[3], as: UTF8.self), radix: 16).flatMap(State.init)
    owner = uid_t(clamping: fields.dropFirst(7).first.flatMap { parseDecimal($0) } ?? 0)
    inode = fields.dropFirst(9).first.flatMap { parseDecimal($0) } ?? 0
  }

  /// The address is in words of the host's byte order.
  private static func address(_ field: ArraySlice<UInt8>) -> SocketAddress? {
    let parts = field.split(separator: 0x3A)
    guard parts.count == 2, let port = UInt16(String(decoding: parts[1], as: UTF8.self), radix: 16) else { return nil }
    var bytes: [UInt8] = []
    for start in stride(from: parts[0].startIndex, to: parts[0].endIndex, by: 8) {
      let digits = parts[0][start..<min(start + 8, parts[0].endIndex)]
      guard let word = UInt32(String(decoding: digits, as: UTF8.self), radix: 16) else { return nil }
      withUnsafeBytes(of: word) { bytes += $0 }
    }
    return IPAddress(bytes: bytes).map { .ip($0.unmapped, port: port) }
  }
}
