import CLinux
import Glibc

/// Lists the TCP sockets of one network that are in one state (sock_diag(7)). The kernel leaves out all others, such as the
/// many closed connections in TIME_WAIT that fill /proc/net/tcp on a busy host.
struct SocketDump {
  /// An `inet_diag_msg` and its attributes.
  struct Message {
    private static let fixedBytes: Int = 72
    private static let controlGroupAttribute: UInt16 = 21

    private let bytes: ArraySlice<UInt8>

    init?(_ bytes: ArraySlice<UInt8>) {
      guard bytes.count >= Self.fixedBytes else { return nil }
      self.bytes = bytes
    }

    var localPort: UInt16 { port(at: 4) }
    var localAddress: IPAddress? { address(at: 8) }
    /// The index of the interface that the socket is bound to, or 0.
    var interface: UInt32 { Netlink.long(bytes.dropFirst(40)) }
    var user: uid_t { Netlink.long(bytes.dropFirst(64)) }

    /// The id of the cgroup in which the socket was created; nil before Linux 5.8.
    var controlGroup: UInt64? {
      attribute(Self.controlGroupAttribute).flatMap { bytes in
        bytes.count == 8 ? bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) } : nil
      }
    }

    func attribute(_ type: UInt16) -> ArraySlice<UInt8>? { Netlink.value(at: [type], in: bytes.dropFirst(Self.fixedBytes)) }

    private func port(at offset: Int) -> UInt16 { UInt16(bigEndian: Netlink.word(bytes.dropFirst(offset))) }

    private func address(at offset: Int) -> IPAddress? {
      IPAddress(bytes: Array(bytes.dropFirst(offset).prefix(bytes.first == UInt8(AF_INET) ? 4 : 16)))?.unmapped
    }
  }

  // From linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h.
  static let netlinkProtocol: Int32 = 4
  private static let byFamily: UInt16 = 20
  private static let requestBytes: Int = 72

  /// The netlink socket, which belongs to the caller.
  let descriptor: Int32
  private var buffer: [UInt8] = []

  init(on descriptor: Int32) { self.descriptor = descriptor }

  static func openSocket() -> Int32 { Netlink.openSocket(protocol: netlinkProtocol) }

  /// Returns what `read` makes of each socket, or nil if the kernel cannot report them, for example without `tcp_diag`.
  ///
  /// - Parameter port: the local port, or 0 for all ports.
  mutating func sockets<Value>(in state: KernelSocket.State, port: UInt16 = 0, _ read: (Message) -> Value?) -> [Value]? {
    if buffer.isEmpty { buffer = [UInt8](repeating: 0, count: Netlink.partBytesMax) }
    guard let v4 = sockets(of: AF_INET, state, port, read) else { return nil }
    return v4 + (sockets(of: AF_INET6, state, port, read) ?? [])
  }

  /// The request is a netlink header and an `inet_diag_req_v2`, which selects sockets by a bit mask of states and by their port.
  private mutating func sockets<Value>(
    of family: Int32, _ state: KernelSocket.State, _ port: UInt16, _ read: (Message) -> Value?
  ) -> [Value]? {
    var request = Netlink.bytes(UInt32(Self.requestBytes)) + Netlink.bytes(Self.byFamily) + Netlink.bytes(Netlink.dump)
    request += Netlink.bytes(UInt64(0)) + [UInt8(family), UInt8(IPPROTO_TCP), 0, 0]
    request += Netlink.bytes(UInt32(1) << state.rawValue) + Netlink.bytes(port.bigEndian)
    request += repeatElement(0, count: Self.requestBytes - request.count)
    guard cl_send(descriptor, request, request.count) == request.count else { return nil }
    var found: [Value] = []
    // The kernel queues each part of its response during the previous system call, so no read blocks.
    while case let count = cl_recv(descriptor, &buffer, Netlink.partBytesMax), count > 0 {
      for (type, _, body) in Netlink.messages(in: buffer[..<count]) {
        if type != Self.byFamily {
          // Any other message ends the dump. The body of `done` is an error code.
          let isComplete = type == Netlink.done && body.allSatisfy { $0 == 0 }
          return isComplete ? found : nil
        }
        if let value = Message(body).flatMap(read) { found.append(value) }
      }
    }
    return nil
  }
}
