import CLinux
import Glibc
import HTTPCodec
import Networking
import Primitives

/// A stream socket whose calls wait, for the one request that a command sends over it.
final class BlockingConnection {
  enum Failure: Error, CustomStringConvertible {
    case system(errno: Int32)
    /// The peer closed the connection before the response was complete.
    case closed
    case invalid(MessageError)

    var description: String {
      switch self {
      case .system(let code): errorText(code)
      case .closed: "the connection was closed"
      case .invalid(let problem): "not a valid response: \(problem.reason.rawValue)"
      }
    }
  }

  let descriptor: Int32

  /// - Parameter timeout: for each read, in whole seconds.
  init(family: Int32, timeout: Duration) throws(Failure) {
    let descriptor = cl_socket_stream(family)
    guard descriptor >= 0 else { throw .system(errno: errno) }
    self.descriptor = descriptor
    _ = fcntl(descriptor, F_SETFL, 0)
    setTimeout(SO_RCVTIMEO, to: timeout)
  }

  /// Connects. A `sendTimeout` of zero sets no limit on connecting and sending.
  convenience init(to address: SocketAddress, timeout: Duration, sendTimeout: Duration = .zero) throws(Failure) {
    try self.init(family: address.ip.map { $0.isV6 ? AF_INET6 : AF_INET } ?? AF_UNIX, timeout: timeout)
    setTimeout(SO_SNDTIMEO, to: sendTimeout)
    let code = address.withSockaddr { connect(descriptor, $0, $1) == 0 ? 0 : errno }
    guard code == 0 else { throw .system(errno: code ?? ENAMETOOLONG) }
  }

  deinit { close(descriptor) }

  /// - Parameter option: `SO_RCVTIMEO`, or `SO_SNDTIMEO`, which also limits `connect`.
  func setTimeout(_ option: Int32, to timeout: Duration) {
    var limit = timeval(tv_sec: Int(timeout.inSeconds), tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
  }

  func send(_ bytes: [UInt8]) throws(Failure) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { throw .system(errno: errno) }
      rest = rest.dropFirst(count)
    }
  }

  func readResponse(bodyBytesMax: Int) throws(Failure) -> HTTPResponse {
    var reader = ResponseReader(bodyBytesMax: bodyBytesMax)
    var chunk = [UInt8](unsafeUninitializedCapacity: 64 * 1024) { $1 = $0.count }
    while true {
      let count = recv(descriptor, &chunk, chunk.count, 0)
      if count < 0 && errno == EINTR { continue }
      guard count >= 0 else { throw .system(errno: errno) }
      reader.receive(chunk[..<count])
      do throws(MessageError) {
        if let response = count == 0 ? try reader.finish() : try reader.next() { return response }
      } catch { throw count == 0 ? .closed : .invalid(error) }
      if count == 0 { throw .closed }
    }
  }
}

func errorText(_ code: Int32) -> String { String(cString: strerror(code)) }
