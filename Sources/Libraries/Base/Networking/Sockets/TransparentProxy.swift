import CLinux
import Glibc
import Primitives

/// Sockets that stand in for other hosts (`IP_TRANSPARENT`). They need CAP_NET_ADMIN.
public enum TransparentProxy {
  /// On packets of transparent connections, so that policy routing keeps the replies on this host.
  public static let mark: UInt32 = 0x16

  /// Begins to connect to an application of this host from the address of a client, or from its own where a firewall stops that.
  public static func connect(to address: SocketAddress, as client: IPAddress) throws(SystemError) -> Socket {
    if let inside = address.ip.flatMap(PrivateNetworks.at), let port = address.port {
      return try inside.connect(port: port, as: client)
    }
    guard let socket = try ClientAddressWay.ofThisHost.connect(to: address, as: client, among: .ofThisHost, make: makeSocket)
    else {
      return try Socket.connect(to: address)
    }
    return socket
  }

  /// Whether `connect` now uses this host's own address for that client.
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
