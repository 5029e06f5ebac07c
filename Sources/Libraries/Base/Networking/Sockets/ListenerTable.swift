import CLinux
import Glibc
import Synchronization

/// Asks the kernel which TCP sockets of one network listen (sock_diag(7)). Unlike /proc/net/tcp, it does not walk the connections.
public final class ListenerTable: Sendable {
  public struct Entry: Hashable, Sendable {
    public let address: IPAddress
    public let port: UInt16
    /// The id of the cgroup in which the socket was created, or 0 before Linux 5.8.
    public let controlGroup: UInt64
    public let user: uid_t
    let isV6Only: Bool
    /// By `SO_BINDTODEVICE`.
    let isBoundToDevice: Bool

    /// Whether this socket accepts connections to the given address in its network namespace.
    public func accepts(at called: IPAddress) -> Bool {
      guard address.isUnspecified else { return address == called.unmapped }
      return called.unmapped.isV6 ? address.isV6 : !isV6Only
    }
  }

  public static let ofThisHost = ListenerTable()

  // From linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h.
  static let netlinkProtocol: Int32 = 4
  private static let byFamily: UInt16 = 20
  private static let done: UInt16 = 3
  private static let dumpRequest: UInt16 = 0x301
  private static let v6OnlyAttribute: UInt16 = 11
  private static let controlGroupAttribute: UInt16 = 21
  private static let headerBytes: Int = 16
  private static let requestBytes: Int = 72
  private static let entryBytes: Int = 72
  /// The most bytes that the kernel returns in one netlink read.
  private static let responseBytesMax: Int = 32 * 1024

  public let descriptor: Int32
  private let buffer: Mutex<[UInt8]> = Mutex([])

  /// Creates the table for the calling thread's network namespace.
  public convenience init() {
    let type = Int32(SOCK_RAW.rawValue) | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
    self.init(adopting: socket(AF_NETLINK, type, Self.netlinkProtocol))
  }

  init(adopting descriptor: Int32) { self.descriptor = descriptor }

  deinit { if descriptor >= 0 { close(descriptor) } }

  /// Returns the listening sockets, or nil if the kernel cannot report them, for example without `tcp_diag`.
  ///
  /// - Parameter port: 0 for all ports.
  public func entries(port: UInt16 = 0) -> [Entry]? {
    buffer.withLock { buffer in
      if buffer.isEmpty { buffer = [UInt8](repeating: 0, count: Self.responseBytesMax) }
      guard let v4 = dump(AF_INET, port, &buffer) else { return nil }
      return v4 + (dump(AF_INET6, port, &buffer) ?? [])
    }
  }

  /// Lists the listeners of one address family. The request is a netlink header and an `inet_diag_req_v2`, which selects TCP
  /// sockets by a bit mask of states and by their port.
  private func dump(_ family: Int32, _ port: UInt16, _ buffer: inout [UInt8]) -> [Entry]? {
    var request = Netlink.bytes(UInt32(Self.requestBytes)) + Netlink.bytes(Self.byFamily) + Netlink.bytes(Self.dumpRequest)
    request += Netlink.bytes(UInt64(0)) + [UInt8(family), UInt8(IPPROTO_TCP), 0, 0]
    request += Netlink.bytes(UInt32(1) << KernelSocket.State.listening.rawValue) + Netlink.bytes(port.bigEndian)
    request += repeatElement(0, count: Self.requestBytes - request.count)
    guard cl_send(descriptor, request, request.count) == request.count else { return nil }
    var found: [Entry] = []
    // The kernel queues each part of its response during the previous system call, so no read blocks.
    while case let count = cl_recv(descriptor, &buffer, Self.responseBytesMax), count > 0 {
      var rest = buffer[..<count]
      while rest.count >= Self.headerBytes {
        let length = max(Self.headerBytes, Int(Netlink.long(rest)))
        let type = Netlink.word(rest.dropFirst(4))
        let body = rest.prefix(length).dropFirst(Self.headerBytes)
        if type != Self.byFamily {
          // Any other message ends the dump. The body of `done` is an error code.
          let isComplete = type == Self.done && body.allSatisfy { $0 == 0 }
          return isComplete ? found : nil
        }
        if let entry = Self.entry(body) { found.append(entry) }
        rest = rest.dropFirst((length + 3) & ~3)
      }
    }
    return nil
  }

  /// Reads an `inet_diag_msg` and its attributes. The family is at offset 0, the port at 4, the address at 8, the interface at
  /// 40 and the user at 64.
  private static func entry(_ message: ArraySlice<UInt8>) -> Entry? {
    guard message.count >= entryBytes,
      let address = IPAddress(bytes: Array(message.dropFirst(8).prefix(message.first == UInt8(AF_INET) ? 4 : 16)))
    else { return nil }
    let attributes = message.dropFirst(entryBytes)
    let group = Netlink.value(at: [controlGroupAttribute], in: attributes).flatMap { bytes in
      bytes.count == 8 ? bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) } : nil
    }
    return Entry(
      address: address.unmapped, port: UInt16(bigEndian: Netlink.word(message.dropFirst(4))), controlGroup: group ?? 0,
      user: Netlink.long(message.dropFirst(64)), isV6Only: Netlink.value(at: [v6OnlyAttribute], in: attributes)?.first == 1,
      isBoundToDevice: Netlink.long(message.dropFirst(40)) != 0)
  }
}
