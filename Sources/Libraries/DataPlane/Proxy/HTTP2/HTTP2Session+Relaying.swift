import HTTP2
import Networking

extension HTTP2Session {
  /// Reads the next piece of a socket straight into a stream's buffer. Nil if the stream takes no more bytes.
  func write(_ stream: HTTP2Stream, from socket: any TCPEnd) -> (read: IOResult, mayGoOn: Bool)? {
    var read: IOResult = .wouldBlock
    let mayGoOn: Bool? = write(stream, atMost: ProxyLimits.relayReadBytes) { room in
      read = socket.read(into: room)
      if case .bytes(let count) = read { return count }
      return 0
    }
    return mayGoOn.map { (read, $0) }
  }
}
