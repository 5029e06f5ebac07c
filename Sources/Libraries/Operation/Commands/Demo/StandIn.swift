import CLinux
import Glibc
import Networking
import Synchronization

/// Accepts connections on a demo node's port while that node is down, and relays them to another node. On real hosts, a gateway
/// VIP does this.
///
/// It listens all the time, at the IPv4-mapped form of the address. The kernel prefers the node's IPv4 socket whenever there is one.
enum StandIn {
  /// Each connection has its own thread. A browser opens six.
  private static let connectionsMax: Int = 256
  private static let connections = Atomic<Int>(0)

  /// Runs until the process ends. Does nothing on a kernel without IPv6, or if another user has the port.
  ///
  /// - Parameter target: returns the address of the node that is to answer.
  static func start(at host: String, port: UInt16, target: @escaping @Sendable () -> String?) {
    let listener = cl_socket_stream(AF_INET6)
    guard listener >= 0 else { return }
    var isV6Only: Int32 = 0
    setsockopt(listener, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &isV6Only, socklen_t(MemoryLayout<Int32>.size))
    _ = cl_set_reuse_address(listener)
    _ = cl_set_reuse_port(listener)
    _ = fcntl(listener, F_SETFL, 0)
    guard SocketAddress(endpoint: "::ffff:\(host)", port: port)?.withSockaddr({ bind(listener, $0, $1) }) == 0,
      listen(listener, SOMAXCONN) == 0
    else { return _ = close(listener) }
    BackgroundThread {
      while true {
        let client = cl_accept(listener, nil, nil)
        if client < 0 { pause(.milliseconds(100)) } else { BackgroundThread { serve(client, port, target) }.detach() }
      }
    }.detach()
  }

  private static func serve(_ client: Int32, _ port: UInt16, _ target: () -> String?) {
    defer {
      close(client)
      connections.subtract(1, ordering: .relaxed)
    }
    guard connections.add(1, ordering: .relaxed).newValue <= connectionsMax,
      let address = target().flatMap({ SocketAddress(endpoint: $0, port: port) }),
      let server = try? BlockingConnection(to: address, timeout: .zero)
    else { return }
    _ = fcntl(client, F_SETFL, 0)
    let upload = BackgroundThread { [descriptor = server.descriptor] in copy(from: client, to: descriptor) }
    copy(from: server.descriptor, to: client)
    withExtendedLifetime(server) { upload.join() }
  }

  private static func copy(from source: Int32, to sink: Int32) {
    _ = cl_set_no_delay(sink)
    var buffer = [UInt8](repeating: 0, count: 64 << 10)
    while case let count = recv(source, &buffer, buffer.count, 0), count > 0 {
      if send(sink, buffer, count, Int32(MSG_NOSIGNAL)) < count { break }
    }
    shutdown(sink, Int32(SHUT_WR))
  }
}
