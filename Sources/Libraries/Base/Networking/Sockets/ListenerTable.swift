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

    /// The kernel does not name a socket's process, so its user and its control group stand for that.
    public func isOfSameProgram(as other: Entry) -> Bool { user == other.user && controlGroup == other.controlGroup }

    /// Whether this socket accepts connections to the given address in its network namespace.
    public func accepts(at called: IPAddress) -> Bool {
      guard address.isUnspecified else { return address == called.unmapped }
      return called.unmapped.isV6 ? address.isV6 : !isV6Only
    }
  }

  public static let ofThisHost = ListenerTable()

  // From linux/inet_diag.h.
  private static let v6OnlyAttribute: UInt16 = 11

  public let descriptor: Int32
  private let dump: Mutex<SocketDump>

  /// Creates the table for the calling thread's network namespace.
  public convenience init() { self.init(adopting: SocketDump.openSocket()) }

  init(adopting descriptor: Int32) {
    self.descriptor = descriptor
    dump = Mutex(SocketDump(on: descriptor))
  }

  deinit { if descriptor >= 0 { close(descriptor) } }

  /// Returns the listening sockets, or nil if the kernel cannot report them, for example without `tcp_diag`.
  ///
  /// - Parameter port: 0 for all ports.
  public func entries(port: UInt16 = 0) -> [Entry]? { dump.withLock { $0.sockets(in: .listening, port: port, Self.entry) } }

  /// The sockets that would get a connection to `address`. As in the kernel, one that is bound to the address wins over a wildcard.
  public static func listeners(at address: IPAddress, among open: [Entry]) -> [Entry] {
    let accepting = open.filter { $0.accepts(at: address.dialled) }
    let bound = accepting.filter { !$0.address.isUnspecified }
    return bound.isEmpty ? accepting : bound
  }

  private static func entry(_ message: SocketDump.Message) -> Entry? {
    guard let address = message.localAddress else { return nil }
    return Entry(
      address: address, port: message.localPort, controlGroup: message.controlGroup ?? 0, user: message.user,
      isV6Only: message.attribute(v6OnlyAttribute)?.first == 1, isBoundToDevice: message.interface != 0)
  }
}
