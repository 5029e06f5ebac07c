import Primitives

/// Builds a canonical request head from the decoded fields of an HTTP/2 request (RFC 9113 8.3.1), by the same rules that
/// `RequestParser` applies to HTTP/1.
///
/// Field sections never interleave, so one value serves a whole connection. For each request, call either `decode`, or `begin`
/// and then `add` for each field. Then call `finish`.
///
/// The result uses HTTP/1's terms. An extended CONNECT (RFC 8441) becomes an upgrade request: a GET with `wantsUpgrade` and an
/// `Upgrade` field that names the protocol. A plain CONNECT has an authority-form target. A body without a Content-Length gets
/// the framing `.chunked`.
public struct RequestFields: Sendable {
  private let parser: RequestParser
  /// The values of the pseudo-fields, by their kind.
  private var pseudo = InlineArray<5, Range<Int>?>(repeating: nil)
  private var sawRegularField = false
  private var crumbs = CookieCrumbs()
  private var size = DecodedSize()

  public init(options: RequestParser.Options = RequestParser.Options()) { parser = RequestParser(options: options) }

  public mutating func begin(_ head: inout RequestHead) {
    head.headers.removeAll()
    head.method = .get
    for i in pseudo.indices { pseudo[i] = nil }
    sawRegularField = false
    crumbs.removeAll()
    size = DecodedSize()
  }

  /// Decodes an HPACK header block into a new request head.
  public mutating func decode(
    _ block: Span<UInt8>, with decoder: inout HPACKDecoder, into head: inout RequestHead
  ) throws(HPACKError) -> SectionRefusal? {
    begin(&head)
    return try decoder.decodeSection(block) { field, name, value throws(MessageError) in try add(field, name, value, &head) }
  }

  /// - Throws: `MessageError`. `isMalformedHTTP2` tells a stream error from a request to be answered with its status.
  public mutating func add(name: Span<UInt8>, value: Span<UInt8>, to head: inout RequestHead) throws(MessageError) {
    try add(CheckedField(name: name, value: value), name, value, &head)
  }

  @inline(__always) private mutating func add(
    _ field: CheckedField, _ name: Span<UInt8>, _ value: Span<UInt8>, _ head: inout RequestHead
  ) throws(MessageError) {
    try size.count(name: name.count, value: value.count, limit: parser.options.limits.headBytes)
    if field.kind.isPseudo {
      let place = Int(field.kind.rawValue)
      // A pseudo-field must precede the regular fields, be one of a request's five, appear only once, and have a value.
      guard !sawRegularField, place < pseudo.count, pseudo[place] == nil, !value.isEmpty else {
        throw MessageError(.malformedPseudoHeader)
      }
      guard field.value == .valid else { throw MessageError(.malformedFieldValue) }
      // A later field may be refused, and the refusal of a HEAD request must have no body.
      if field.kind == .method { head.method = HTTPMethod(value) }
      pseudo[place] = head.headers.append(value)
      return
    }
    sawRegularField = true
    try head.headers.addDecoded(
      field, name: name, value: value, limits: parser.options.limits, allowUnderscores: parser.options.underscores != .reject)
    if field.known == .cookie { crumbs.add(to: &head.headers) }
  }

  private subscript(kind: CheckedField.Kind) -> Range<Int>? { pseudo[Int(kind.rawValue)] }

  /// Settles target, authority and framing once the section is complete.
  ///
  /// - Parameter ends: the stream ended with this section.
  public mutating func finish(_ head: inout RequestHead, ends: Bool) throws(MessageError) {
    crumbs.finish(&head.headers)
    parser.dropUnderscores(&head)
    head.version = .http2
    head.keepsAlive = true
    head.wantsUpgrade = false
    head.query = nil
    head.receivedBytes = size.bytes
    try settleMethod(&head)
    let host = try soleAuthority(head)
    let upgradeProtocol = self[.protocolName]
    if head.method == .connect, upgradeProtocol == nil {
      try settleConnect(&head, host)
    } else {
      try settleTarget(&head, host)
    }
    head.headers.remove(.host)
    head.framing = try head.headers.decodedFraming(ends: ends)
    try parser.checkExpectation(&head)
    if let upgradeProtocol { try becomeUpgrade(&head, upgradeProtocol) }
  }

  private func settleMethod(_ head: inout RequestHead) throws(MessageError) {
    guard let name = self[.method] else { throw MessageError(.malformedPseudoHeader) }
    let text = head.headers.bytes
    guard name.count <= 32, Bytes.isToken(text.span.extracting(name)) else { throw MessageError(.malformedPseudoHeader) }
    head.methodName = name
    guard self[.protocolName] == nil || head.method == .connect else {
      throw MessageError(.malformedPseudoHeader)
    }
  }

  /// `:authority`, or the `Host` field where it is missing; two that differ are a bad request (RFC 9113 8.3.1).
  private func soleAuthority(_ head: RequestHead) throws(MessageError) -> Range<Int> {
    var host: Range<Int>?
    for field in head.headers.fields where field.known == .host {
      if host != nil { throw MessageError(.repeatedHost) }
      host = field.value
    }
    let text = head.headers.bytes
    guard let authority = self[.authority] else {
      guard let host, head.method != .connect else { throw MessageError(.missingHost) }
      return host
    }
    if let host, !Bytes.equalIgnoringCase(text.span.extracting(host), text.span.extracting(authority)) {
      throw MessageError(.authorityMismatch)
    }
    return authority
  }

  /// RFC 9113 8.5: CONNECT has an authority with a port, and neither scheme nor path.
  private func settleConnect(_ head: inout RequestHead, _ authority: Range<Int>) throws(MessageError) {
    guard self[.scheme] == nil, self[.path] == nil else {
      throw MessageError(.malformedPseudoHeader)
    }
    if head.headers.contains(.contentLength) { throw MessageError(.upgradeWithBody) }
    head.form = .authority
    head.setScheme(secure: false)
    head.path = authority.lowerBound..<authority.lowerBound
    head.target = authority
    try parser.setAuthority(authority, from: &head, isHostField: false)
    guard head.port != nil else { throw MessageError(.malformedTarget) }
  }

  private func settleTarget(_ head: inout RequestHead, _ authority: Range<Int>) throws(MessageError) {
    guard let scheme = self[.scheme], let path = self[.path] else {
      throw MessageError(.malformedPseudoHeader)
    }
    try settleScheme(&head, scheme)
    let text = head.headers.bytes
    let bytes = text.span
    for i in path {
      if bytes[i] == ASCII.hash { throw MessageError(.fragmentInTarget) }
      guard bytes[i] > ASCII.space, bytes[i] != ASCII.delete else { throw MessageError(.malformedPseudoHeader) }
    }
    if bytes[path.lowerBound] == ASCII.asterisk {
      guard path.count == 1, head.method == .options else { throw MessageError(.malformedPseudoHeader) }
      head.form = .asterisk
      head.path = path
      head.target = path
    } else {
      guard bytes[path.lowerBound] == ASCII.slash else { throw MessageError(.malformedPseudoHeader) }
      head.form = .origin
      try parser.setPath(path, &head)
    }
    try parser.setAuthority(authority, from: &head, isHostField: false)
  }

  /// Stores the scheme in lower case. The client controls it, so no security decision depends on it.
  private func settleScheme(_ head: inout RequestHead, _ scheme: Range<Int>) throws(MessageError) {
    // Hold no reference to the bytes beyond this comparison, or the next append would trigger copy-on-write.
    if Bytes.equalIgnoringCase(head.headers.bytes.span.extracting(scheme), "http") {
      head.setScheme(secure: false)
    } else if Bytes.equalIgnoringCase(head.headers.bytes.span.extracting(scheme), "https") {
      head.setScheme(secure: true)
    } else {
      throw MessageError(.malformedTarget)
    }
  }

  private func becomeUpgrade(_ head: inout RequestHead, _ name: Range<Int>) throws(MessageError) {
    let text = head.headers.bytes
    guard Bytes.isToken(text.span.extracting(name)), let upgrade = Self.upgrade, !head.headers.contains(.contentLength) else {
      throw MessageError(.malformedPseudoHeader)
    }
    // Reject unsupported protocols with 501 (RFC 9220 3). RFC 8441 4 leaves the choice to the server.
    if Bytes.isHTTPOrTLS(text.span.extracting(name)) { throw MessageError(.upgradeToHTTP, status: 501) }
    head.headers.add(upgrade, text.span.extracting(name))
    head.methodName = head.headers.append(Self.get.span)
    head.method = .get
    head.wantsUpgrade = true
    head.framing = .none
  }

  private static let upgrade = HeaderName(.upgrade)
  private static let get = Array("GET".utf8)
}

extension MessageError {
  /// Whether RFC 9113 8.1.1 requires a stream error for this. Other errors get a response with their status.
  public var isMalformedHTTP2: Bool {
    switch reason {
    case .malformedPseudoHeader, .connectionSpecificField, .malformedFieldName, .malformedFieldValue, .lengthMismatch,
      .malformedContentLength, .repeatedContentLength, .missingHost, .repeatedHost:
      true
    default: false
    }
  }
}
