import CLinux
import Glibc
import Primitives

/// Sockets that use other hosts' addresses (`IP_TRANSPARENT`). They need CAP_NET_ADMIN.
public enum TransparentProxy {
  /// The firewall mark on packets of transparent connections, so that policy routing keeps replies on this host.
  public static let mark: UInt32 = 0x16
  /// The firewall mark for connections whose source, this host's own address, is rewritten to `standIn`.
  public static let standInMark: UInt32 = 0x6D65_7311

  /// The substitute source address for callers whose own cannot be preserved. No service is assigned it, and nothing should trust
  /// it.
  public static func standIn(isV6: Bool) -> IPAddress {
    isV6 ? .v6(high: 0x2001_0002_0000_FFFF, low: 0xFFFF) : .v4(0xF0F0_FFFF)
  }

  /// Starts connecting to a local application from the client's IP, or from `standIn` if a firewall blocks that IP.
  public static func connect(to address: SocketAddress, as client: IPAddress) throws(SystemError) -> Socket {
    if let inside = address.ip.flatMap(PrivateNetworks.at), let port = address.port {
      return try inside.connect(port: port, as: client)
    }
    guard let socket = try TransparentDialer.ofThisHost.connect(to: address, as: client, among: .ofThisHost, make: makeSocket)
    else {
      // A server that is bound to a device can answer only the host's own address by loopback.
      let socket = try makeSocket(like: address.ip ?? client)
      _ = try SystemError.check(cl_set_mark(socket.descriptor, standInMark), "connect from the stand-in")
      try socket.beginConnecting(to: address)
      return socket
    }
    return socket
  }

  /// Whether `connect` currently replaces this client's source IP with the `standIn` address.
  public static func hides(_ client: IPAddress, from address: SocketAddress, at now: Instant) -> Bool {
    (address.ip.flatMap(PrivateNetworks.at)?.clientAddresses ?? .ofThisHost).isClosed(for: client, at: now)
  }

  /// Probes a transparent connection with a test listener, and records the result in `TransparentDialer.ofThisHost`.
  public static func tryWay(to server: IPAddress, as client: IPAddress, at now: Instant) {
    _ = TransparentDialer.ofThisHost.isOpen(to: server, as: client, at: now, make: makeSocket)
  }

  private static func makeSocket(like address: IPAddress) throws(SystemError) -> Socket {
    let operation = "connect transparently"
    let family = address.isV6 ? AF_INET6 : AF_INET
    let socket = Socket(adopting: try SystemError.check(cl_socket_stream(family), operation))
    _ = try SystemError.check(cl_set_transparent(socket.descriptor, family), operation)
    _ = try SystemError.check(cl_set_mark(socket.descriptor, mark), operation)
    _ = cl_set_no_delay(socket.descriptor)
    return socket
  }
}

extension Listener {
  /// Sets `IP_TRANSPARENT`, without which TPROXY silently skips the listener.
  public borrowing func makeTransparent() throws(SystemError) {
    _ = try SystemError.check(cl_set_transparent(descriptor, address.family), "listen transparently on \(address)")
  }
}
