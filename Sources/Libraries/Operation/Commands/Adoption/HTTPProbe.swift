import Glibc
import Networking

/// Asks a server of this host whether it serves HTTP. The request takes loopback, so it passes neither the node nor a policy.
struct HTTPProbe {
  let address: SocketAddress

  /// If a server does not respond within this time before its restart, it is not awaited afterwards.
  private static let timeout: Duration = .seconds(3)

  /// Any status counts. `OPTIONS *` targets no resource (RFC 9110 9.3.7), so it has no side effects.
  var getsResponse: Bool {
    let request = "OPTIONS * HTTP/1.1\r\nhost: \(address)\r\nuser-agent: mesh-node-adopt\r\nconnection: close\r\n\r\n"
    guard let connection = try? BlockingConnection(to: address, timeout: Self.timeout, sendTimeout: Self.timeout),
      (try? connection.send(Array(request.utf8))) != nil
    else { return false }
    var start = [UInt8](repeating: 0, count: 5)
    return recv(connection.descriptor, &start, 5, Int32(MSG_WAITALL)) == 5 && start.elementsEqual("HTTP/".utf8)
  }
}
