import Primitives

/// One response head; ranges point into `headers.bytes`.
public struct ResponseHead: Sendable {
  public var headers = HeaderBlock()
  public internal(set) var version: HTTPVersion = .http11
  /// 100–999.
  public internal(set) var status = 0
  public internal(set) var reason: Range<Int> = 0..<0
  public internal(set) var framing: BodyFraming = .none
  /// The server lets the connection serve another request after this one.
  public internal(set) var keepsAlive = true
  /// Whether the headers declare a body although the status or request method forbids one. Some servers send it anyway.
  public internal(set) var omitsBody = false
  public internal(set) var receivedBytes = 0

  public init() {}

  /// Resets this to the head of a local reply without headers, keeping the storage.
  public mutating func begin(status: Int, framing: BodyFraming) {
    headers.removeAll()
    version = .http11
    self.status = max(100, min(999, status))
    self.framing = framing
    keepsAlive = true
    receivedBytes = 0
    reason = headers.append(Array(StatusReason.phrase(self.status).utf8).span)
  }

  /// Interim responses (RFC 9110 15.2) come before the final one; 101 ends HTTP on the connection.
  public var isInterim: Bool { status >= 100 && status < 200 && status != 101 }

  /// A response's `Connection` header. Keep-alive is the default in HTTP/1.1, and opt-in in HTTP/1.0 (RFC 9112 9.3).
  public enum Persistence: Sendable { case unsaid, close, keepAlive }

  /// Appends the head as it goes downstream.
  public func write(into output: inout [UInt8], chunked: Bool, connection: Persistence) {
    let fixedBytesMax = 128
    output.append(atMost: reason.count + fixedBytesMax + headers.writtenBytesMax) { output in
      output.write("HTTP/1.1 ")
      output.write(decimal: UInt64(status))
      output.write(ASCII.space)
      output.write(headers.bytes.span.extracting(reason))
      output.write("\r\n")
      if chunked {
        output.write(headers.isRespelled ? "Transfer-Encoding: chunked\r\n" as StaticString : "transfer-encoding: chunked\r\n")
      }
      if connection != .unsaid {
        output.write(headers.isRespelled ? "Connection: " as StaticString : "connection: ")
        output.write(connection == .close ? "close\r\n" as StaticString : "keep-alive\r\n")
      }
      if framing == .length(0), !headers.contains(.contentLength) { output.write("content-length: 0\r\n") }
      headers.write(to: &output)
    }
  }
}

/// Parses HTTP/1.x response heads strictly; every error means 502 and the end of the upstream connection.
public struct ResponseParser: Sendable {
  public let limits: MessageLimits
  private var scanner = HeadScanner()

  public init(limits: MessageLimits = MessageLimits()) { self.limits = limits }

  public mutating func reset() { scanner.reset() }

  /// Parses the head that starts at `start`; pass the same `start` with more bytes until it is complete.
  ///
  /// - Parameter method: the request's method. A response to HEAD has no body, whatever its headers announce.
  /// - Returns: how many bytes the head took, or nil when more are needed.
  public mutating func parse(
    _ bytes: Span<UInt8>, from start: Int, answering method: HTTPMethod,
    into head: inout ResponseHead
  ) throws(MessageError) -> Int? {
    guard start >= 0, start < bytes.count else { return nil }
    guard bytes[start] == UInt8(ascii: "H") else { throw MessageError(.malformedStatusLine, status: 502) }
    guard let length = try scanner.end(of: bytes, from: start, limits: limits) else { return nil }
    scanner.reset()
    head.headers.removeAll()
    head.headers.bytes.append(bytes.extracting(start..<(start + length)))
    head.receivedBytes = length
    let fieldsStart = try statusLine(&head)
    try head.headers.parseFields(
      from: fieldsStart, to: length, limit: limits.fields, allowUnderscores: true)
    try settleFraming(&head, answering: method)
    return length
  }

  /// `HTTP-version SP status-code SP [reason-phrase] CRLF` (RFC 9112 4); a missing second blank is accepted.
  /// Returns the offset at which the field lines begin.
  private func statusLine(_ head: inout ResponseHead) throws(MessageError) -> Int {
    let text = head.headers.bytes
    let bytes = text.span
    let malformed = MessageError(.malformedStatusLine, status: 502)
    guard bytes.count >= 14, bytes[8] == ASCII.space, let (major, minor) = httpVersion(bytes.extracting(0..<8)),
      major == 1
    else {
      throw malformed
    }
    var status = 0
    for i in 9..<12 {
      guard ASCII.isDigit(bytes[i]) else { throw malformed }
      status = status * 10 + Int(bytes[i] - ASCII.zero)
    }
    guard status >= 100 else { throw malformed }
    var at = 12
    if bytes[at] == ASCII.space { at += 1 } else if bytes[at] != ASCII.carriageReturn { throw malformed }
    let reasonStart = at
    at = bytes.firstNonValue(from: at, to: bytes.count)
    guard at + 1 < bytes.count, bytes[at] == ASCII.carriageReturn, bytes[at + 1] == ASCII.newline else { throw malformed }
    head.version = minor == 0 ? .http10 : .http11
    head.status = status
    head.reason = reasonStart..<at
    return at + 2
  }

  /// Determines where the body ends (RFC 9112 6.3), and whether the connection can be reused afterwards.
  private func settleFraming(_ head: inout ResponseHead, answering method: HTTPMethod)
    throws(MessageError)
  {
    let announced = try head.headers.framing()
    if head.version == .http10, announced == .chunked {
      throw MessageError(.transferEncodingInHTTP10, status: 502)
    }
    let connection = try head.headers.connectionOptions()
    head.keepsAlive =
      head.version == .http11 ? !connection.close : connection.keepAlive && !connection.close
    head.omitsBody = false
    if method == .head || head.status < 200 || head.status == 204 || head.status == 304 {
      head.omitsBody = announced != .none || (method == .head && !head.headers.contains(.contentLength))
      // RFC 9110 8.6 forbids Content-Length on 1xx and 204, and it could mislead the client.
      if head.status < 200 || head.status == 204 { head.headers.remove(.contentLength) }
      head.framing = .none
    } else if announced == .none, !head.headers.contains(.contentLength) {
      head.framing = .untilClose
      head.keepsAlive = false
    } else {
      head.framing = announced
    }
  }
}
