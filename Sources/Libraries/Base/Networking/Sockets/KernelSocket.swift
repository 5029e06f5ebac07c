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

extension KernelSocket {
  /// Reads a socket list of the kernel. Listeners come first, so `listenersOnly` stops before the connections, which may be very many.
  public static func lines(of path: String, listenersOnly: Bool) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    var text: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 16 * 1024)
    while text.count < SocketLimits.socketListBytesMax {
      let count = read(descriptor, &part, part.count)
      guard count > 0 else { break }
      text += part[..<count]
      guard listenersOnly else { continue }
      // A read may begin and end within a line, so look at the last line that is long enough to be parsed.
      let last = part[..<count].split(separator: 0x0A).dropFirst().last { $0.count > 100 }
      if let last, KernelSocket(last)?.state != .listening { break }
    }
    return text
  }

  /// The bind addresses that would receive traffic for this address, most specific first.
  public static func places(serving address: IPAddress) -> [IPAddress] {
    [address.unmapped] + (address.isV6 ? [] : [.any]) + [.v6(high: 0, low: 0)]
  }

  /// The listener that would get a connection to the address.
  static func listener(at address: IPAddress, port: UInt16) -> KernelSocket? {
    let open = tcp(listenersOnly: true).filter { $0.state == .listening }
    return places(serving: address).lazy.compactMap { ip in open.first { $0.local == .ip(ip, port: port) } }.first
  }

  /// One end of a connection, unless its process has closed it.
  static func connection(from local: SocketAddress, to remote: SocketAddress) -> KernelSocket? {
    let ends = [local, remote].map { end in end.ip.map { SocketAddress.ip($0.unmapped, port: end.port ?? 0) } }
    return tcp(listenersOnly: false).first { $0.local == ends[0] && $0.remote == ends[1] && $0.inode != 0 }
  }

  private static func tcp(listenersOnly: Bool) -> [KernelSocket] {
    ["/proc/net/tcp", "/proc/net/tcp6"].flatMap { path in
      lines(of: path, listenersOnly: listenersOnly).split(separator: 0x0A).compactMap(KernelSocket.init)
    }
  }
}
