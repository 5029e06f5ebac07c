import Primitives

extension HeaderBlock {
  /// Parses field lines from `start` up to the empty line at the end of `bytes` (RFC 9112 5). Line ends were checked.
  mutating func parseFields(
    from start: Int, to end: Int, limit: Int, allowUnderscores: Bool
  ) throws(MessageError) {
    // A second reference to the bytes, so that fields can be appended while they are read.
    let text = bytes
    let line = text.span.extracting(first: end)
    let end = line.count
    let names = KnownHeaderTable.shared
    var at = start
    while true {
      guard at + 1 < end else { throw MessageError(.malformedFieldLine) }
      if line[at] == ASCII.carriageReturn { return }
      guard fields.count < limit else { throw MessageError(.tooManyFields, status: 431) }
      let nameStart = at
      at = line.firstColonOrBlank(from: at)
      guard at < end else { throw MessageError(.malformedFieldLine) }
      guard line[at] == ASCII.colon else { throw MessageError(.malformedFieldName) }
      let name = line.extracting(nameStart..<at)
      let (known, hash): (KnownHeader, UInt32)
      if let found = names.find(name, ignoring: 0x20) {
        (known, hash) = found
      } else {
        known = .other
        hash = try Self.checkedHash(of: name, allowUnderscores: allowUnderscores)
      }
      at += 1
      let rawStart = at
      at = line.firstNonValue(from: at, to: end)
      guard at + 1 < end, line[at] == ASCII.carriageReturn, line[at + 1] == ASCII.newline else {
        throw MessageError(.malformedFieldValue)
      }
      let value = (rawStart..<at).trimmingBlanks(in: line)
      at += 2
      append(HeaderField(line: nameStart..<at, nameLength: name.count, value: value, known: known, hash: hash))
    }
  }

  @inline(__always) private static func checkedHash(of name: Span<UInt8>, allowUnderscores: Bool) throws(MessageError) -> UInt32
  {
    guard let hash = HeaderName.hash(ofToken: name, allowsUppercase: true) else { throw MessageError(.malformedFieldName) }
    if !allowUnderscores, Bytes.contains(name, ASCII.underscore) { throw MessageError(.underscoreInName) }
    return hash
  }

  /// Determines the framing more strictly than RFC 9112 6: conflicting, repeated or unusual framing headers are errors.
  func framing() throws(MessageError) -> BodyFraming {
    guard mayContain(.contentLength) || mayContain(.transferEncoding) else { return .none }
    var length: UInt64?
    var isChunked = false
    let span = bytes.span
    for field in fields where !field.isRemoved {
      switch field.known {
      case .contentLength:
        if length != nil { throw MessageError(.repeatedContentLength) }
        let digits = span.extracting(field.value)
        if Bytes.contains(digits, ASCII.comma) { throw MessageError(.repeatedContentLength) }
        guard let value = Bytes.decimal(digits, max: UInt64(Int64.max)) else { throw MessageError(.malformedContentLength) }
        length = value
      case .transferEncoding:
        if isChunked { throw MessageError(.malformedTransferEncoding) }
        try checkTransferEncoding(bytes[field.value])
        isChunked = true
      default: break
      }
    }
    if isChunked {
      if length != nil { throw MessageError(.lengthAndTransferEncoding) }
      return .chunked
    }
    return length.map { $0 == 0 ? .none : .length($0) } ?? .none
  }

  /// Accepts only `chunked` alone. A list of known codings, with or without a final `chunked`, gets 501, and anything else 400.
  private func checkTransferEncoding(_ value: ArraySlice<UInt8>) throws(MessageError) {
    let knownCodings = ["gzip", "x-gzip", "deflate", "compress", "x-compress", "identity"]
    let codings = value.split(separator: ASCII.comma, omittingEmptySubsequences: false).map { part in
      let trimmed = (part.startIndex..<part.endIndex).trimmingBlanks(in: bytes.span)
      return bytes[trimmed].map(ASCII.lowercased)
    }
    let chunked = Array("chunked".utf8)
    if codings == [chunked] { return }
    let contentCodings = codings.last == chunked ? codings.dropLast() : codings[...]
    guard contentCodings.allSatisfy({ coding in knownCodings.contains { coding.elementsEqual($0.utf8) } }) else {
      throw MessageError(.malformedTransferEncoding)
    }
    throw MessageError(.unknownTransferCoding, status: 501)
  }

  /// The options in the `Connection` fields (RFC 9110 7.6.1).
  struct ConnectionOptions {
    var close = false
    var keepAlive = false
    var upgrade = false
  }

  func connectionOptions() throws(MessageError) -> ConnectionOptions {
    var options = ConnectionOptions()
    guard mayContain(.connection) else { return options }
    let span = bytes.span
    for field in fields where field.known == .connection && !field.isRemoved {
      if Bytes.isKeepAlive(span.extracting(field.value)) {
        options.keepAlive = true
        continue
      }
      var tokens = ListElements(field.value)
      while let token = tokens.next(in: span) {
        let name = span.extracting(token)
        if Bytes.equalIgnoringCase(name, "close") {
          options.close = true
        } else if Bytes.equalIgnoringCase(name, "keep-alive") {
          options.keepAlive = true
        } else if Bytes.equalIgnoringCase(name, "upgrade") {
          options.upgrade = true
        } else {
          guard Bytes.isToken(name) else { throw MessageError(.malformedConnection) }
          switch KnownHeaderTable.shared.find(name, ignoring: 0x20)?.known ?? .other {
          case .contentLength, .transferEncoding, .host: throw MessageError(.framingNominated)
          default: break
          }
        }
      }
    }
    return options
  }

  /// Whether `Upgrade` names another HTTP version or TLS, whose requests would bypass all checks. Such upgrades are ignored, as
  /// RFC 9110 7.8 allows.
  var upgradesHTTP: Bool { hasUpgrade(where: Bytes.isHTTPOrTLS) }

  /// Whether this request offered every protocol in the response's `Upgrade`, as RFC 9110 7.8 requires.
  public func asksForUpgrade(of answer: HeaderBlock) -> Bool {
    let switchesToUnofferedProtocol = answer.hasUpgrade { switched in
      !hasUpgrade { offered in Bytes.equalIgnoringCase(offered, switched) }
    }
    return !switchesToUnofferedProtocol
  }

  private func hasUpgrade(where matches: (Span<UInt8>) -> Bool) -> Bool {
    let text = bytes.span
    for field in fields where field.known == .upgrade && !field.isRemoved {
      var names = ListElements(field.value)
      while let name = names.next(in: text) {
        if matches(text.extracting(name)) { return true }
      }
    }
    return false
  }

  /// Removes hop-by-hop headers (RFC 9110 7.6.1): first those listed in `Connection`, then the standard ones. Call it before
  /// adding the proxy's own headers, so that a client cannot have those removed.
  ///
  /// - Parameter keepingUpgrade: leaves `Upgrade` in place for a switch of protocols; the caller adds `Connection`.
  public mutating func removeHopByHop(keepingUpgrade: Bool = false) {
    guard mayContain(anyOf: Self.hopByHop) else { return }
    let text = bytes
    let span = text.span
    for index in fields.indices where fields[index].known == .connection && !fields[index].isRemoved {
      if Bytes.isKeepAlive(span.extracting(fields[index].value)) { continue }
      var tokens = ListElements(fields[index].value)
      while let token = tokens.next(in: span) {
        let name = span.extracting(token)
        let hash = HeaderName.hash(name)
        for other in fields.indices where fields[other].hash == hash && !fields[other].isRemoved {
          // `Upgrade` and `TE` may have to stay, which the next loop decides.
          if fields[other].known == .upgrade || fields[other].known == .te { continue }
          if Bytes.equalIgnoringCase(span.extracting(fields[other].name), span.extracting(token)) {
            fields[other].mark = .removed
          }
        }
      }
    }
    for index in fields.indices where !fields[index].isRemoved {
      switch fields[index].known {
      case .connection, .keepAlive, .proxyConnection, .transferEncoding, .proxyAuthenticate, .proxyAuthorization:
        fields[index].mark = .removed
      case .upgrade where !keepingUpgrade: fields[index].mark = .removed
      case .te:
        let isTrailers = Bytes.equalIgnoringCase(span.extracting(fields[index].value), "trailers")
        if !isTrailers { fields[index].mark = .removed }
      default: break
      }
    }
  }
}

extension HeaderBlock {
  private static let hopByHop = KnownHeaders([
    .connection, .keepAlive, .proxyConnection, .transferEncoding, .proxyAuthenticate, .proxyAuthorization, .upgrade, .te,
  ])
}

/// The elements of a comma-separated list field; empty elements are skipped (RFC 9110 5.6.1.2).
struct ListElements {
  private var rest: Range<Int>
  init(_ value: Range<Int>) { rest = value }

  mutating func next(in bytes: Span<UInt8>) -> Range<Int>? {
    while !rest.isEmpty {
      var comma = rest.lowerBound
      while comma < rest.upperBound, bytes[comma] != ASCII.comma { comma += 1 }
      let element = (rest.lowerBound..<comma).trimmingBlanks(in: bytes)
      rest = min(comma + 1, rest.upperBound)..<rest.upperBound
      if !element.isEmpty { return element }
    }
    return nil
  }
}

extension Bytes {
  /// The usual value of `Connection`, which need not be read as a list.
  fileprivate static func isKeepAlive(_ value: Span<UInt8>) -> Bool {
    ("keep-alive" as StaticString).withUTF8Buffer { unsafe equal(value, $0.span, ignoring: 0x20) }
  }

  static func equalIgnoringCase(_ a: Span<UInt8>, _ lowercased: StaticString) -> Bool {
    lowercased.withUTF8Buffer { unsafe equalIgnoringCase(a, lowercased: $0.span) }
  }

  static func equalIgnoringCase(_ a: Span<UInt8>, _ b: Span<UInt8>) -> Bool {
    guard a.count == b.count else { return false }
    for i in a.indices where ASCII.lowercased(a[i]) != ASCII.lowercased(b[i]) { return false }
    return true
  }

  /// `h2c`, `h2`, `h3`, `HTTP/2.0`, `TLS/1.0` and their kin, by the name before the version (RFC 9110 16.7).
  static func isHTTPOrTLS(_ protocolName: Span<UInt8>) -> Bool {
    var end = 0
    while end < protocolName.count, protocolName[end] != ASCII.slash { end += 1 }
    let name = protocolName.extracting(0..<end)
    return equalIgnoringCase(name, "h2c") || equalIgnoringCase(name, "h2") || equalIgnoringCase(name, "h3")
      || equalIgnoringCase(name, "http") || equalIgnoringCase(name, "https") || equalIgnoringCase(name, "tls")
  }

  static func contains(_ bytes: Span<UInt8>, _ wanted: UInt8) -> Bool {
    for i in bytes.indices where bytes[i] == wanted { return true }
    return false
  }

  /// As `parseDecimal`, without a copy: digits only, at most 19 of them.
  static func decimal(_ digits: Span<UInt8>, max: UInt64) -> UInt64? {
    guard !digits.isEmpty, digits.count <= 19 else { return nil }
    var value: UInt64 = 0
    for i in digits.indices {
      guard ASCII.isDigit(digits[i]) else { return nil }
      value = value &* 10 &+ UInt64(digits[i] &- ASCII.zero)
    }
    return value <= max ? value : nil
  }

  public static func isToken(_ bytes: Span<UInt8>) -> Bool {
    for i in bytes.indices where !ByteClass.has(bytes[i], ByteClass.token) { return false }
    return !bytes.isEmpty
  }
}
