import CLinux
import Glibc
import Synchronization

/// Sockets that stand in for other hosts (`IP_TRANSPARENT`). They need CAP_NET_ADMIN.
public enum TransparentProxy {
  /// On packets of transparent connections, so that policy routing keeps the replies on this host.
  public static let mark: UInt32 = 0x16

  /// Below the ephemeral ports of Linux, Windows and macOS. With the port of one of the client's own connections, the two
  /// connections would have the same four-tuple.
  private static let sourcePorts: Range<UInt16> = 16_384..<32_768
  private static let connections = Atomic<UInt16>(0)

  /// Begins to connect to an address of this host, from the address of a client elsewhere.
  public static func connect(to address: SocketAddress, as client: IPAddress) throws(SystemError) -> Socket {
    for _ in 0..<SocketLimits.transparentPortAttempts {
      let offset = connections.wrappingAdd(1, ordering: .relaxed).newValue % UInt16(sourcePorts.count)
      do throws(SystemError) {
        return try connect(to: address, from: .ip(client, port: sourcePorts.lowerBound + offset))
      } catch {
        guard error.code == EADDRINUSE || error.code == EADDRNOTAVAIL else { throw error }
      }
    }
    throw SystemError("connect to \(address) as \(client)", code: EADDRNOTAVAIL)
  }

  private static func connect(to address: SocketAddress, from source: SocketAddress) throws(SystemError) -> Socket {
    if let inside = address.ip.flatMap(PrivateNetworks.at), let port = address.port {
      return try inside.connect(port: port, from: source)
    }
    let operation = "connect transparently"
    let socket = Socket(adopting: try SystemError.check(cl_socket_stream(address.family), operation))
    _ = try SystemError.check(cl_set_transparent(socket.descriptor, address.family), operation)
    _ = try SystemError.check(cl_set_mark(socket.descriptor, mark), operation)
    _ = cl_set_reuse_address(socket.descriptor)
    _ = cl_set_no_delay(socket.descriptor)
    try Socket.bind(socket.descriptor, to: source)
    let result = address.withSockaddr { Glibc.connect(socket.descriptor, $0, $1) }
    if result != 0, errno != EINPROGRESS, errno != EINTR { throw .last(operation) }
    return socket
  }
}

extension Listener {
  /// TPROXY silently passes by a listener without this.
  public borrowing func makeTransparent() throws(SystemError) {
    _ = try SystemError.check(cl_set_transparent(descriptor, address.family), "listen transparently on \(address)")
  }
}
