import Primitives

/// Builds a response head from the decoded fields of an HTTP/2 response (RFC 9113 8.3.2).
///
/// The response may be forwarded over HTTP/1, which needs explicit framing. For a response that is allowed to have a body:
/// - If the stream continues and the Content-Length is missing or 0, the framing is `.chunked`.
/// - If the stream ends with the headers and there is no Content-Length, the framing is `.length(0)`, so that the HTTP/1
///   response declares its empty body.
public struct ResponseFields: Sendable {
  private let limits: MessageLimits
  private var hasStatus = false
  private var sawRegularField = false
  private var size = DecodedSize()

  public init(limits: MessageLimits = MessageLimits()) { self.limits = limits }

  /// Decodes an HPACK header block into a new response head.
  public mutating func decode(
    _ block: Span<UInt8>, with decoder: inout HPACKDecoder, into head: inout ResponseHead
  ) throws(HPACKError) -> SectionRefusal? {
    head.headers.removeAll()
    head.status = 0
    hasStatus = false
    sawRegularField = false
    size = DecodedSize()
    return try decoder.decodeSection(block) { field, name, value throws(MessageError) in try add(field, name, value, &head) }
  }

  @inline(__always) private mutating func add(
    _ field: CheckedField, _ name: Span<UInt8>, _ value: Span<UInt8>, _ head: inout ResponseHead
  ) throws(MessageError) {
    try size.count(name: name.count, value: value.count, limit: limits.headBytes)
    guard field.kind.isPseudo else {
      sawRegularField = true
      return try head.headers.addDecoded(field, name: name, value: value, limits: limits, allowUnderscores: true)
    }
    // The only pseudo-field is one `:status` of three digits, before the regular fields. HTTP/2 has no 101 (RFC 9113 8.6).
    guard !sawRegularField, !hasStatus, field.kind == .status, value.count == 3, let status = Bytes.decimal(value, max: 999),
      status >= 100, status != 101
    else { throw MessageError(.malformedPseudoHeader) }
    head.status = Int(status)
    hasStatus = true
  }

  /// Completes the head once all its fields are decoded, and determines its framing.
  ///
  /// - Parameters:
  ///   - method: the method of the request that this response answers.
  ///   - upgrade: the protocol an extended CONNECT asked for; its 2xx becomes the 101 of HTTP/1 (RFC 8441 5), unless the answer
  ///     says that it is `notSwitched`.
  ///   - ends: the stream ended with this section.
  /// - Returns: the bytes that the body must have, or nil if it may have any number.
  public func finish(
    _ head: inout ResponseHead, answering method: HTTPMethod, upgrade: [UInt8]?, ends: Bool
  ) throws(MessageError) -> UInt64? {
    guard hasStatus, !(ends && head.status < 200) else { throw MessageError(.malformedPseudoHeader) }
    head.version = .http2
    head.keepsAlive = true
    head.receivedBytes = size.bytes
    var bodyBytes = try settleFraming(&head, answering: method, ends: ends)
    if upgrade != nil, let name = Self.notSwitched, head.headers.value(name) != nil {
      head.headers.remove(name)
    } else if let upgrade, (200..<300).contains(head.status) {
      head.status = 101
      head.framing = .none
      bodyBytes = nil
      head.headers.remove(.contentLength)
      if let name = Self.upgradeName { head.headers.add(name, upgrade.span) }
    }
    head.reason = head.headers.append(Self.phrase(head.status).span)
    return bodyBytes
  }

  /// Sets `head.framing` by the rules in this type's description.
  /// Returns the bytes that the body must have, or nil for any number.
  private func settleFraming(_ head: inout ResponseHead, answering method: HTTPMethod, ends: Bool) throws(MessageError)
    -> UInt64?
  {
    let isTunnel = method == .connect && (200..<300).contains(head.status)
    if isTunnel || head.status < 200 || head.status == 204 {
      head.headers.remove(.contentLength)
      head.framing = .none
      return isTunnel ? nil : 0
    }
    if method == .head || head.status == 304 {
      // This Content-Length describes a body that is not sent. It is still forwarded, so validate it.
      _ = try head.headers.framing()
      head.framing = .none
      return 0
    }
    head.framing = try head.headers.decodedFraming(ends: ends)
    if case .length(let count) = head.framing { return count }
    if head.framing == .chunked { return nil }
    // The body is empty: the stream has ended, or the Content-Length is 0.
    if ends {
      if !head.headers.contains(.contentLength) { head.framing = .length(0) }
    } else {
      // Trailers may follow, such as gRPC's status. With a length of 0 the head would end the response downstream.
      head.headers.remove(.contentLength)
      head.framing = .chunked
    }
    return 0
  }

  private static func phrase(_ status: Int) -> [UInt8] {
    phrases.indices.contains(status) ? phrases[status] : []
  }
  private static let phrases: [[UInt8]] = (0..<600).map { Array(StatusReason.phrase($0).utf8) }
  private static let upgradeName = HeaderName(.upgrade)
  /// Tells another node that the application ignored an upgrade and responded with 2xx, as RFC 9110 7.8 allows.
  public static let notSwitched = HeaderName("x-mesh-not-switched")
}

/// Builds trailers from decoded fields (RFC 9113 8.1), excluding pseudo-headers and names forbidden in trailers.
public struct TrailerFields: Sendable {
  private let limits: MessageLimits

  public init(limits: MessageLimits = MessageLimits()) { self.limits = limits }

  public func decode(
    _ block: Span<UInt8>, with decoder: inout HPACKDecoder, into trailers: inout HeaderBlock
  ) throws(HPACKError) -> SectionRefusal? {
    trailers.removeAll()
    defer { trailers.removeForbiddenTrailers() }
    var size = DecodedSize()
    return try decoder.decodeSection(block) { field, name, value throws(MessageError) in
      try size.count(name: name.count, value: value.count, limit: limits.headBytes)
      try trailers.addDecoded(field, name: name, value: value, limits: limits, allowUnderscores: true)
    }
  }
}
