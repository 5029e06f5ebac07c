import Dispatch
import Glibc
import Synchronization

@testable import Networking

/// A server in this process that answers the first bytes of each connection.
final class PlainServer: Sendable {
  let address: SocketAddress
  private let descriptor: Int32
  private let said = Mutex<[[UInt8]]>([])

  /// What each connection began with.
  var heard: [[UInt8]] { said.withLock { $0 } }

  init(answer: @escaping @Sendable (_ request: String) -> [UInt8]) throws {
    let listener = try Listener(on: SocketAddress(parsing: "127.0.0.1:0"))
    address = listener.address
    descriptor = dup(listener.descriptor)
    _ = fcntl(descriptor, F_SETFL, 0)
    DispatchQueue(label: "server").async { [self] in
      while true {
        let connection = Glibc.accept(descriptor, nil, nil)
        guard connection >= 0 else { return }
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = max(0, recv(connection, &buffer, buffer.count, 0))
        let request = Array(buffer[..<count])
        said.withLock { $0.append(request) }
        let bytes = answer(String(decoding: request, as: UTF8.self))
        send(connection, bytes, bytes.count, Int32(MSG_NOSIGNAL))
        Glibc.shutdown(connection, Int32(SHUT_WR))
        while recv(connection, &buffer, buffer.count, 0) > 0 {}
        close(connection)
      }
    }
  }

  /// Ends the thread, which holds the server.
  func stop() { shutdown(descriptor, Int32(SHUT_RDWR)) }
  deinit { close(descriptor) }
}
