import Primitives

/// The head of one request. It is parsed once, so routing, authorisation, logging and forwarding all read the same bytes.
///
/// The value is reused from request to request and keeps its storage. All ranges point into `headers.bytes`. To read a range
/// without copying it, write `head.headers.bytes.span.extracting(head.path)`.
public struct RequestHead: Sendable {
  public var headers = HeaderBlock()
  public internal(set) var method: HTTPMethod = .get
  /// The method as sent, for methods we do not know and for logs.
  public internal(set) var methodName: Range<Int> = 0..<0
  public internal(set) var form: TargetForm = .origin
  /// The canonical path without query; `*` for asterisk-form, empty for authority-form.
  public internal(set) var path: Range<Int> = 0..<0
  /// The bytes after `?`, or nil when there is no `?`. Never changed.
  public internal(set) var query: Range<Int>?
  /// Path, `?` and query as they are forwarded and logged (contiguous).
  public internal(set) var target: Range<Int> = 0..<0
  /// Canonical authority: lower-case host without trailing dot, and `:port` as sent. Empty where HTTP/1.0 names none.
  public internal(set) var authority: Range<Int> = 0..<0
  /// The host part of `authority`.
  public internal(set) var host: Range<Int> = 0..<0
  public internal(set) var port: UInt16?
  public internal(set) var version: HTTPVersion = .http11
  public internal(set) var framing: BodyFraming = .none
  /// The client lets the connection serve another request after this one.
  public internal(set) var keepsAlive = true
  /// `Expect: 100-continue` was sent.
  public internal(set) var expectsContinue = false
  /// `Connection: upgrade` with an `Upgrade` field was sent.
  public internal(set) var wantsUpgrade = false
  /// `http` or `https`: what the target says, else `http`, unless a TLS listener sets it.
  public internal(set) var scheme: Range<Int> = 0..<0
  /// Bytes of the head as received.
  public internal(set) var receivedBytes = 0

  public init() {}

  /// What is kept of a request that the parser has refused.
  public init(refused method: HTTPMethod) { self.method = method }

  /// Replaces path and query. False, and no change, when the bytes cannot stand in a request line.
  @discardableResult
  public mutating func setTarget(path newPath: [UInt8], query newQuery: [UInt8]?) -> Bool {
    guard newPath.first == ASCII.slash, Self.isTarget(newPath.span), newQuery.map({ Self.isTarget($0.span) }) ?? true else {
      return false
    }
    path = headers.append(newPath.span)
    query = nil
    if let newQuery {
      _ = headers.append([ASCII.questionMark].span)
      query = headers.append(newQuery.span)
    }
    target = path.lowerBound..<(query?.upperBound ?? path.upperBound)
    return true
  }

  /// Replaces the authority. Returns false and changes nothing if the new one is invalid.
  @discardableResult
  public mutating func setAuthority(_ new: [UInt8]) -> Bool {
    guard let parts = try? AuthorityParts(new.span) else { return false }
    let range = headers.append(new.span)
    authority = range
    host = range.lowerBound..<(range.lowerBound + parts.host.count)
    port = parts.port
    headers.remove(.host)
    return true
  }

  /// Discards the declared body length, because translating the body changes its size.
  public mutating func forgetLength() {
    headers.remove(.contentLength)
    if case .length = framing { framing = .chunked }
  }

  /// The connection serves no request after this one.
  public mutating func endConnection() { keepsAlive = false }

  public mutating func setScheme(secure: Bool) {
    let start = headers.bytes.count
    headers.bytes.append(secure ? "https" : "http")
    scheme = start..<headers.bytes.count
  }

  private static func isTarget(_ bytes: Span<UInt8>) -> Bool {
    for i in bytes.indices where !ByteClass.has(bytes[i], ByteClass.target) { return false }
    return true
  }

  /// Appends the head as it goes upstream: origin-form target, one `Host`, the remaining fields, the empty line.
  ///
  /// - Parameter chunked: adds `Transfer-Encoding: chunked`; the received one was removed as hop-by-hop.
  public func write(into output: inout [UInt8], chunked: Bool) {
    let fixedBytesMax = 64
    output.append(atMost: methodName.count + target.count + authority.count + fixedBytesMax + headers.writtenBytesMax) {
      output in
      let span = headers.bytes.span
      output.write(span.extracting(methodName))
      output.write(ASCII.space)
      output.write(span.extracting(target))
      output.write(" HTTP/1.1\r\n")
      if !headers.contains(.host) {
        output.write("host: ")
        output.write(span.extracting(authority))
        output.write("\r\n")
      }
      if chunked {
        output.write(headers.isRespelled ? "Transfer-Encoding: chunked\r\n" as StaticString : "transfer-encoding: chunked\r\n")
      }
      headers.write(to: &output)
    }
  }
}
