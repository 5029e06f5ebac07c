import Primitives

// Fields as an HPACK decoder delivers them: a name and a value without a line around them (RFC 9113 8.2).

extension HeaderBlock {
  /// Appends one decoded field as a line ready for HTTP/1, unless it is malformed (RFC 9113 8.2).
  @inline(__always) mutating func addDecoded(
    _ field: CheckedField, name: Span<UInt8>, value: Span<UInt8>, limits: MessageLimits, allowUnderscores: Bool
  ) throws(MessageError) {
    if field.kind != .regular {
      guard field.kind == .withUnderscore else { throw MessageError(.malformedFieldName) }
      guard allowUnderscores else { throw MessageError(.underscoreInName) }
    }
    var value = value
    if field.value != .valid {
      guard field.value == .padded else { throw MessageError(.malformedFieldValue) }
      value = value.extracting(value.indices.trimmingBlanks(in: value))
    }
    try Self.checkConnectionSpecific(field.known, value)
    // Browsers send each cookie separately. They count as one header, bounded only by the size of the head.
    guard fields.count < limits.fields || (field.known == .cookie && mayContain(.cookie)) else {
      throw MessageError(.tooManyFields, status: 431)
    }
    let start = bytes.count
    bytes.appendLine(name: name, value: value)
    let valueStart = start + name.count + 2
    append(
      HeaderField(
        line: start..<bytes.count, nameLength: name.count, value: valueStart..<(bytes.count - 2), known: field.known,
        hash: field.hash, mark: field.isNeverIndexed ? .neverIndexed : .plain))
  }

  /// RFC 9113 8.2.2: connection-specific headers make the message malformed.
  @inline(__always) private static func checkConnectionSpecific(_ known: KnownHeader, _ value: Span<UInt8>) throws(MessageError)
  {
    switch known {
    case .connection, .keepAlive, .proxyConnection, .transferEncoding, .upgrade:
      throw MessageError(.connectionSpecificField)
    case .te:
      guard Bytes.equalIgnoringCase(value, "trailers") else { throw MessageError(.connectionSpecificField) }
    default: break
    }
  }

  /// The announced content length, checked against a message that ends with its head (RFC 9113 8.1.1).
  func decodedFraming(ends: Bool) throws(MessageError) -> BodyFraming {
    let announced = try framing()
    if ends {
      if case .length = announced { throw MessageError(.lengthMismatch) }
      return .none
    }
    return announced == .none && !contains(.contentLength) ? .chunked : announced
  }
}

/// The crumbs of a `Cookie` field, which HTTP/2 may send apart and HTTP/1 must see as one (RFC 9113 8.2.3).
struct CookieCrumbs: Sendable {
  private var first: Int?
  private var joined: [UInt8] = []
  private var isNeverIndexed: Bool = false

  mutating func removeAll() {
    first = nil
    isNeverIndexed = false
    joined.removeAll(keepingCapacity: true)
  }

  /// Call it after a cookie field was appended to `headers`. A single crumb stays where it is. From the second on, all crumbs
  /// move from `headers` to `joined`, and `finish` adds them as one field.
  mutating func add(to headers: inout HeaderBlock) {
    let index = headers.fields.count - 1
    if headers.fields[index].mark == .neverIndexed { isNeverIndexed = true }
    guard let first else {
      self.first = index
      return
    }
    if joined.isEmpty {
      joined.append(headers.bytes.span.extracting(headers.fields[first].value))
      headers.fields[first].mark = .removed
    }
    joined.append(ASCII.semicolon)
    joined.append(ASCII.space)
    joined.append(headers.bytes.span.extracting(headers.fields[index].value))
    headers.fields.removeLast()
  }

  func finish(_ headers: inout HeaderBlock) {
    guard !joined.isEmpty, let name = Self.name, headers.add(name, joined.span) else { return }
    if isNeverIndexed { headers.fields[headers.fields.count - 1].mark = .neverIndexed }
  }

  private static let name = HeaderName(.cookie)
}

/// The decoded size of a header section as SETTINGS_MAX_HEADER_LIST_SIZE counts it (RFC 9113 6.5.2): what is stored, not
/// what came over the wire, and before anything is merged or dropped.
struct DecodedSize: Sendable {
  private(set) var bytes = 0

  mutating func count(name: Int, value: Int, limit: Int) throws(MessageError) {
    bytes += name + value + 32
    if bytes > limit { throw MessageError(.headTooLarge, status: 431) }
  }
}
