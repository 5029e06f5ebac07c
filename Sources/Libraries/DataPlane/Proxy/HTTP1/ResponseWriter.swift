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
  /// Whether the first byte of the next status line was already sent to probe a half-closed client.
  private var hasProbed = false

  init() {}
  init(answering version: HTTPVersion) { isHTTP10 = version == .http10 }

  var isChunked: Bool { body == .chunks }
  /// Whether closing the connection ends the body, so that only a reset can signal truncation.
  var endsWithConnection: Bool { body == .untilClose }

  /// HTTP/1.0 has no interim responses (RFC 9110 15.2).
  mutating func write(interim head: borrowing ResponseHead, into output: inout [UInt8]) {
    if !isHTTP10 { write(head, connection: .unsaid, into: &output) }
  }

  mutating func write(_ head: borrowing ResponseHead, closing: Bool, into output: inout [UInt8]) {
    let hasLength = head.framing != .chunked && head.framing != .untilClose
    body = if hasLength { .length } else if isHTTP10 { .untilClose } else { .chunks }
    let persistence: ResponseHead.Persistence =
      if closing || endsWithConnection { .close } else if isHTTP10 { .keepAlive } else { .unsaid }
    write(head, connection: persistence, into: &output)
  }

  private mutating func write(_ head: borrowing ResponseHead, connection: ResponseHead.Persistence, into output: inout [UInt8])
  {
    let start = output.count
    head.write(into: &output, chunked: isChunked, connection: connection)
    if hasProbed { output.remove(at: start) }
    hasProbed = false
  }

  /// Probes a half-closed client with a byte that is valid whatever follows: the `H` of the status line, or a leading zero of the
  /// next chunk size. An unchunked body has no such byte.
  mutating func writeProbe(into output: inout [UInt8]) {
    if body == .notBegun, !hasProbed {
      output.append(UInt8(ascii: "H"))
      hasProbed = true
    } else if isChunked {
      output.append(UInt8(ascii: "0"))
    }
  }
}
