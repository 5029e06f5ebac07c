extension RequestHead {
  /// Replaces the request line, which is checked and normalised like a client's. False, and no change, when it is invalid, or
  /// when the new method would frame the response differently from what the client expects.
  public mutating func rewrite(method name: [UInt8], target: [UInt8], authority: [UInt8], _ options: RequestParser.Options)
    -> Bool
  {
    var new = RequestHead()
    var builder = RequestFields(options: options)
    builder.begin(&new)
    let pseudo = [(":method", name), (":scheme", Array("http".utf8)), (":authority", authority), (":path", target)]
    do throws(MessageError) {
      for (name, value) in pseudo { try builder.add(name: Array(name.utf8).span, value: value.span, to: &new) }
      try builder.finish(&new, ends: true)
    } catch { return false }
    guard (new.method == .head) == (method == .head),
      setTarget(path: new.headers.copy(new.path), query: new.query.map(new.headers.copy))
    else { return false }
    method = new.method
    methodName = headers.append(name.span)
    return setAuthority(new.headers.copy(new.authority))
  }

  /// Normalises a changed target and authority again, as the next hop's parser would.
  public mutating func readAgain(by normalization: PathNormalization) throws(MessageError) {
    var options = RequestParser.Options()
    options.normalization = normalization
    let parser = RequestParser(options: options)
    if form != .asterisk { try parser.setPath(target, &self) }
    try parser.setAuthority(authority, from: &self, isHostField: true)
  }

  /// Sets the framing for a body of this length, or of unknown length if nil.
  public mutating func reframe(length: UInt64?) {
    // A request that had no body and gets none, such as a GET, should not gain a `Content-Length: 0`.
    let staysWithoutLength = length == 0 && framing == .none && !headers.contains(.contentLength)
    if !staysWithoutLength { headers.announce(length) }
    framing = length.map { $0 == 0 ? .none : .length($0) } ?? .chunked
  }
}

extension ResponseHead {
  public mutating func rewrite(status new: Int) {
    status = new
    reason = headers.append(Array(StatusReason.phrase(new).utf8).span)
  }

  /// The reason phrase without surrounding whitespace, so that it is a valid header value.
  public var reasonPhrase: [UInt8] { headers.copy(reason.trimmingBlanks(in: headers.bytes.span)) }

  /// Replaces the reason phrase, unless the new one is invalid in a status line.
  public mutating func rewrite(reasonPhrase new: [UInt8]) {
    if HeaderBlock.isFieldValue(new.span) { reason = headers.append(new.span) }
  }

  /// Sets the framing for a body of this length, or of unknown length if nil.
  public mutating func reframe(length: UInt64?) {
    headers.announce(length)
    framing = length.map { .length($0) } ?? .chunked
  }

  /// Marks the response as having no body, for status codes that allow none.
  public mutating func removeBody() {
    if framing != .none { headers.announce(nil) }
    framing = .none
  }
}

extension HeaderBlock {
  private static let contentLengthName = HeaderName(.contentLength)

  /// Sets `Content-Length`, or removes it if `length` is nil.
  fileprivate mutating func announce(_ length: UInt64?) {
    if let length, let name = Self.contentLengthName { set(name, number: length) } else { remove(.contentLength) }
  }
}
