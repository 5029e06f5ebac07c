import AdminProtocol
import FoundationEssentials
import Glibc
import HTTPCodec
import Primitives

/// The open response to a streaming request: one JSON value a line.
final class AdminStream<Line: Decodable> {
  private let connection: BlockingConnection
  private var parser = ResponseParser()
  private var head = ResponseHead()
  private var pending: [UInt8] = []
  private var isPastHead = false
  /// The node closed the stream, or the connection broke.
  private(set) var hasEnded = false

  init(_ connection: BlockingConnection) { self.connection = connection }

  var descriptor: Int32 { connection.descriptor }

  /// The lines that have arrived, without waiting for more. Throws the node's error if it refused the stream.
  func readAvailable() throws -> [Line] {
    var chunk = [UInt8](unsafeUninitializedCapacity: 16 * 1024) { $1 = $0.count }
    while !hasEnded {
      let count = recv(descriptor, &chunk, chunk.count, Int32(MSG_DONTWAIT))
      if count < 0 && errno == EINTR { continue }
      if count < 0 && errno == EAGAIN { break }
      if count <= 0 { hasEnded = true } else { pending += chunk[..<count] }
    }
    try readHead()
    var lines: [Line] = []
    while isPastHead, head.status == 200, let newline = pending.firstIndex(of: ASCII.newline) {
      lines.append(try JSONDecoder().decode(Line.self, from: Data(pending[..<newline])))
      pending.removeFirst(newline + 1)
    }
    return lines
  }

  /// Waits for lines. There may be none: when the time is over, or the stream has ended.
  func next(within timeout: Duration) throws -> [Line] {
    var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    if !hasEnded { poll(&entry, 1, Int32(timeout.inMilliseconds)) }
    return try readAvailable()
  }

  private func readHead() throws {
    if !isPastHead {
      let received = pending
      guard let used = try parser.parse(received.span, from: 0, answering: .get, into: &head) else { return }
      pending.removeFirst(used)
      isPastHead = true
    }
    guard head.status != 200, hasEnded else { return }
    throw (try? JSONDecoder().decode(AdminFailure.self, from: Data(pending)))
      ?? AdminFailure(code: .internal, message: "refused by the node")
  }
}
