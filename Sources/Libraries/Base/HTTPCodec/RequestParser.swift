import Primitives

/// Parses HTTP/1.x request heads strictly (RFC 9112): what is not exactly right is refused, never repaired.
public struct RequestParser: Sendable {
  public struct Options: Hashable, Sendable {
    public var limits = MessageLimits()
    public var normalization = PathNormalization.base
    public var underscores = UnderscoreAction.allow
    public init() {}
  }

  /// The treatment of field names with `_`, which a server behind may take for `-` (Envoy, `headers_with_underscores_action`).
  public enum UnderscoreAction: Hashable, Sendable { case allow, reject, drop }

  public let options: Options
  private var scanner = HeadScanner()
  private var blankLine: BlankLine = .undecided

  /// Whether an empty line precedes the request line.
  private enum BlankLine: Sendable { case undecided, absent, present }

  public init(options: Options = Options()) { self.options = options }

  /// Forgets a partly seen head.
  public mutating func reset() {
    scanner.reset()
    blankLine = .undecided
  }

  /// Parses the head that starts at `start`; pass the same `start` with more bytes until it is complete.
  ///
  /// - Returns: how many bytes the head took, or nil when more are needed.
  /// - Throws: `MessageError`; answer its status and close.
  public mutating func parse(
    _ bytes: Span<UInt8>, from start: Int, into head: inout RequestHead
  ) throws(MessageError) -> Int? {
    guard start >= 0, start <= bytes.count else { return nil }
    if blankLine == .undecided {
      blankLine = try Self.findBlankLine(bytes, start)
      if blankLine == .undecided { return nil }
    }
    let offset = blankLine == .present ? 2 : 0
    guard let length = try scanner.end(of: bytes, from: start + offset, limits: options.limits) else { return nil }
    head.headers.removeAll()
    head.headers.bytes.append(bytes.extracting((start + offset)..<(start + offset + length)))
    reset()
    head.receivedBytes = length
    try parse(into: &head)
    return length + offset
  }

  /// RFC 9112 2.2 lets a server skip one empty line before a request line; a second one is refused as a request line.
  /// Returns `undecided` if more bytes are needed.
  private static func findBlankLine(_ bytes: Span<UInt8>, _ start: Int) throws(MessageError) -> BlankLine {
    guard start < bytes.count else { return .undecided }
    guard bytes[start] == ASCII.carriageReturn else {
      guard ByteClass.has(bytes[start], ByteClass.token) else { throw MessageError(.malformedStartLine) }
      return .absent
    }
    guard start + 1 < bytes.count else { return .undecided }
    guard bytes[start + 1] == ASCII.newline else { throw MessageError(.bareCarriageReturnOrLineFeed) }
    return .present
  }

  /// Parses and validates the complete head that is in `head.headers.bytes`.
  private func parse(into head: inout RequestHead) throws(MessageError) {
    let end = head.headers.bytes.count
    let line = try startLine(&head)
    try head.headers.parseFields(
      from: line.end, to: end, limit: options.limits.fields, allowUnderscores: options.underscores != .reject)
    dropUnderscores(&head)
    try checkVersion(&head, line.version)
    try parseTarget(line.target, &head)
    head.framing = try head.headers.framing()
    let connection = try head.headers.connectionOptions()
    head.keepsAlive =
      if head.version == .http11 {
        !connection.close
      } else {
        !connection.close && connection.keepAlive && Self.hasCertainEnd(head)
      }
    try checkExpectation(&head)
    // RFC 9110 7.8: `Upgrade` in HTTP/1.0 is ignored.
    head.wantsUpgrade =
      connection.upgrade && head.version == .http11 && head.headers.contains(.upgrade) && !head.headers.upgradesHTTP
    let leavesHTTP = head.wantsUpgrade || head.method == .connect
    if leavesHTTP, head.framing != .none { throw MessageError(.upgradeWithBody) }
  }

  /// Some HTTP/1.0 clients send a body without a length, up to the connection's end. It must not be read as the next request.
  private static func hasCertainEnd(_ head: borrowing RequestHead) -> Bool {
    head.method == .get || head.method == .head || head.method == .options || head.headers.contains(.contentLength)
  }

  func dropUnderscores(_ head: inout RequestHead) {
    if options.underscores == .drop { head.headers.removeAll { _, name in Bytes.contains(name, ASCII.underscore) } }
  }

  private struct StartLine {
    var target: Range<Int>
    var version: Range<Int>
    var end: Int
  }

  /// `method SP request-target SP HTTP-version CRLF`, with exactly one blank at both places (RFC 9112 3).
  private func startLine(_ head: inout RequestHead) throws(MessageError) -> StartLine {
    let text = head.headers.bytes
    let bytes = text.span
    var at = 0
    while at < bytes.count, ByteClass.has(bytes[at], ByteClass.token) { at += 1 }
    guard at > 0, at <= 32, at < bytes.count, bytes[at] == ASCII.space else { throw MessageError(.malformedStartLine) }
    head.methodName = 0..<at
    head.method = HTTPMethod(bytes.extracting(0..<at))
    at += 1
    let targetStart = at
    while at < bytes.count, ByteClass.has(bytes[at], ByteClass.target) { at += 1 }
    guard at < bytes.count else { throw MessageError(.malformedStartLine) }
    if bytes[at] == ASCII.hash { throw MessageError(.fragmentInTarget) }
    guard at > targetStart, bytes[at] == ASCII.space else { throw MessageError(.malformedStartLine) }
    let target = targetStart..<at
    at += 1
    // The version has eight bytes, as in `HTTP/1.1`, and CRLF follows.
    guard at + 10 <= bytes.count, bytes[at + 8] == ASCII.carriageReturn, bytes[at + 9] == ASCII.newline else {
      throw MessageError(.malformedStartLine)
    }
    return StartLine(target: target, version: at..<(at + 8), end: at + 10)
  }

  private func checkVersion(_ head: inout RequestHead, _ range: Range<Int>) throws(MessageError) {
    guard let (major, minor) = httpVersion(head.headers.bytes.span.extracting(range)) else {
      throw MessageError(.malformedStartLine)
    }
    switch (major, minor) {
    case (1, 1): head.version = .http11
    case (1, 0):
      if head.headers.contains(.transferEncoding) { throw MessageError(.transferEncodingInHTTP10) }
      head.version = .http10
    default: throw MessageError(.unsupportedVersion, status: 505)
    }
  }

  func checkExpectation(_ head: inout RequestHead) throws(MessageError) {
    head.expectsContinue = false
    guard let value = head.headers.value(.expect) else { return }
    guard Bytes.equalIgnoringCase(head.headers.bytes.span.extracting(value), "100-continue") else {
      throw MessageError(.unknownExpectation, status: 417)
    }
    head.expectsContinue = head.version != .http10
  }
}

/// Returns the major and minor number of `HTTP/d.d`, or nil for any other text.
func httpVersion(_ bytes: Span<UInt8>) -> (UInt8, UInt8)? {
  guard bytes.count == 8, bytes[0] == UInt8(ascii: "H"), bytes[1] == UInt8(ascii: "T"), bytes[2] == UInt8(ascii: "T"),
    bytes[3] == UInt8(ascii: "P"), bytes[4] == ASCII.slash,
    ASCII.isDigit(bytes[5]), bytes[6] == ASCII.dot,
    ASCII.isDigit(bytes[7])
  else { return nil }
  return (bytes[5] - ASCII.zero, bytes[7] - ASCII.zero)
}
