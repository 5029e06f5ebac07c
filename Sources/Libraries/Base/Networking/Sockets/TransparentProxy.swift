import CLinux
import Glibc
import Primitives

/// Sockets that stand in for other hosts (`IP_TRANSPARENT`). They need CAP_NET_ADMIN.
public enum TransparentProxy {
  /// On packets of transparent connections, so that policy routing keeps the replies on this host.
  public static let mark: UInt32 = 0x16
  /// On connections from this host's own address, which its rules replace with the stand-in.
  public static let standInMark: UInt32 = 0x6D65_7311

  /// The address under which a caller appears whose own cannot be kept. No service gets it, and nobody has a reason to trust it.
  public static func standIn(isV6: Bool) -> IPAddress {
    isV6 ? .v6(high: 0x2001_0002_0000_FFFF, low: 0xFFFF) : .v4(0xF0F0_FFFF)
  }

  /// Begins to connect to an application of this host from the address of a client, or from the stand-in where a firewall stops that.
  public static func connect(to address: SocketAddress, as client: IPAddress) throws(SystemError) -> Socket {
    if let inside = address.ip.flatMap(PrivateNetworks.at), let port = address.port {
      return try inside.connect(port: port, as: client)
    }
    guard let socket = try ClientAddressWay.ofThisHost.connect(to: address, as: client, among: .ofThisHost, make: makeSocket)
    else {
      // A server that is bound to a device can answer only the host's own address by loopback.
      let socket = try makeSocket(like: address.ip ?? client)
      _ = try SystemError.check(cl_set_mark(socket.descriptor, standInMark), "connect from the stand-in")
      try socket.beginConnecting(to: address)
      return socket
    }
    return socket
  }

  /// Whether `connect` now uses the stand-in for that client.
  public static func hides(_ client: IPAddress, from address: SocketAddress, at now: Instant) -> Bool {
    (address.ip.flatMap(PrivateNetworks.at)?.clientAddresses ?? .ofThisHost).isClosed(for: client, at: now)
  }

  /// Makes one such connection to a listener of its own, and notes the result in `ClientAddressWay.ofThisHost`.
  public static func tryWay(to server: IPAddress, as client: IPAddress, at now: Instant) {
    _ = ClientAddressWay.ofThisHost.isOpen(to: server, as: client, at: now, make: makeSocket)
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
  /// TPROXY silently passes by a listener without this.
  public borrowing func makeTransparent() throws(SystemError) {
    _ = try SystemError.check(cl_set_transparent(descriptor, address.family), "listen transparently on \(address)")
  }
}
