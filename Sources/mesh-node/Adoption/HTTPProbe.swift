import Glibc
import Networking

/// Asks a server of this host whether it serves HTTP. The request takes loopback, so it passes neither the node nor a policy.
struct HTTPProbe {
  let address: SocketAddress

  /// A server that is slower than this before its restart is not waited for after it.
  private static let timeout: Duration = .seconds(3)

  /// Whatever the status. `OPTIONS *` asks for no resource (RFC 9110 9.3.7), so it changes nothing.
  var getsResponse: Bool {
    let family = address.ip?.isV6 == true ? AF_INET6 : AF_INET
    guard let connection = try? BlockingConnection(family: family, timeout: Self.timeout) else { return false }
    connection.setTimeout(SO_SNDTIMEO, to: Self.timeout)
    let request = "OPTIONS * HTTP/1.1\r\nhost: \(address)\r\nuser-agent: mesh-node-adopt\r\nconnection: close\r\n\r\n"
    guard address.withSockaddr({ connect(connection.descriptor, $0, $1) }) == 0,
      (try? connection.send(Array(request.utf8))) != nil
    else { return false }
    var start = [UInt8](repeating: 0, count: 5)
    return recv(connection.descriptor, &start, 5, Int32(MSG_WAITALL)) == 5 && start.elementsEqual("HTTP/".utf8)
  }
}
