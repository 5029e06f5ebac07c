import HTTPCodec

/// Frames the responses of one HTTP/1 connection for the version that its client speaks.
struct ResponseWriter {
  /// How the client finds the end of the response under way.
  private enum Body {
    /// No final head is written yet.
    case notBegun
    case length
    case chunks
    /// HTTP/1.0 has no chunks (RFC 9112 6.1).
    case untilClose
  }

  private var body = Body.notBegun
  private var isHTTP10 = false
  /// The first byte of the next status line has gone ahead as a probe.
  private var hasProbed = false

  init() {}
  init(answering version: HTTPVersion) { isHTTP10 = version == .http10 }

  var isChunked: Bool { body == .chunks }
  /// Only a reset tells the client that such a response is cut.
  var endsWithConnection: Bool { body == .untilClose }

  /// HTTP/1.0 has no interim responses (RFC 9110 15.2).
  mutating func write(interim head: borrowing ResponseHead, into output: inout [UInt8]) {
    if !isHTTP10 { write(head, connection: .unsaid, into: &output) }
  }

  mutating func write(_ head: borrowing ResponseHead, closing: Bool, into output: inout [UInt8]) {
    let hasLength = head.framing != .chunked && head.framing != .untilClose
    body = hasLength ? .length : isHTTP10 ? .untilClose : .chunks
    write(head, connection: closing || endsWithConnection ? .close : isHTTP10 ? .keepAlive : .unsaid, into: &output)
  }

  private mutating func write(_ head: borrowing ResponseHead, connection: ResponseHead.Persistence, into output: inout [UInt8])
  {
    let start = output.count
    head.write(into: &output, chunked: isChunked, connection: connection)
    if hasProbed { output.remove(at: start) }
    hasProbed = false
  }

  /// Writes a byte that is right whatever the application goes on to say: the `H` of the status line, or a leading zero of the
  /// next chunk's size. A body without chunks has no such byte.
  mutating func writeProbe(into output: inout [UInt8]) {
    if body == .notBegun, !hasProbed {
      output.append(UInt8(ascii: "H"))
      hasProbed = true
    } else if isChunked {
      output.append(UInt8(ascii: "0"))
    }
  }
}
