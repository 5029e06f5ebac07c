import Primitives

/// Encodes the header blocks that one connection sends (RFC 7541).
///
/// Values that never repeat would evict useful entries from the dynamic table, so a field is indexed only when it is sent for
/// the second time. Only long strings are Huffman-coded, because the CPU time on both sides outweighs the bytes saved.
public struct HPACKEncoder: Sendable {
  /// nghttp2, and so most peers, end the whole connection at a longer string.
  static let stringBytesMax: Int = 65_536
  /// The longest string sent without Huffman coding. nginx disconnects if an encoded header exceeds 8 KiB (formerly 4).
  private static let plainBytesMax: Int = 4000
  /// The encoding overhead of a header over its `HeaderBlock` line, and of all pseudo-headers over their values.
  private static let fieldOverhead: Int = 8
  private static let sectionOverhead: Int = 96

  private enum Indexing {
    case ifRepeated
    /// Not indexed: the value changes with each message, or compression must not reveal a right guess (RFC 7541 7.1).
    case without
    /// Never indexed, which later proxies must also respect (RFC 7541 7.1.3).
    case never
  }

  private var table = HPACKTable()
  /// The number of the newest entry. Numbers wrap around, which does no harm: an entry is compared before it is used.
  private var newest: UInt8 = 0
  /// Hash indexes into the dynamic table, by whole header and by name. Each bucket holds two entry numbers, the newer first.
  private var byField: InlineArray<128, (UInt8, UInt8)> = InlineArray(repeating: (0, 0))
  private var byName: InlineArray<64, (UInt8, UInt8)> = InlineArray(repeating: (0, 0))
  /// Hash fingerprints of recently sent headers, used to detect a header that repeats.
  private var sentOnce: InlineArray<128, (UInt8, UInt8)> = InlineArray(repeating: (0, 0))
  /// The smallest capacity since the last block, if the peer has yet to learn of a change.
  private var smallestCapacity: Int?

  public init() {}

  /// Follows the peer's SETTINGS_HEADER_TABLE_SIZE.
  public mutating func limitTable(to bytes: Int) {
    let capacity = min(bytes, HPACKTable.capacityMax)
    guard capacity != table.capacity else { return }
    table.resize(to: capacity)
    smallestCapacity = min(smallestCapacity ?? capacity, capacity)
  }

  // MARK: Sections

  /// CONNECT in authority-form is a plain CONNECT (RFC 9113 8.5). A request with `wantsUpgrade` becomes an extended CONNECT.
  public mutating func encode(_ head: borrowing RequestHead, into output: inout [UInt8]) {
    let pseudoBytes = head.methodName.count + head.scheme.count + head.target.count + head.authority.count
    output.append(atMost: Self.bytesMax(of: head.headers) + pseudoBytes) { output in
      beginSection(&output)
      let bytes = head.headers.bytes.span
      if head.wantsUpgrade {
        writeLiteral(Self.connect.span, nameIndex: StaticIndex.get, to: &output)
        if let name = head.headers.value(.upgrade) {
          // A literal field with a new name: the byte 0, the name's length, and the name.
          output.write("\u{0}\u{9}:protocol")
          Self.write(string: bytes.extracting(name), to: &output)
        }
      } else if head.method == .get || head.method == .post {
        // A first bit of 1 stands for a whole entry of the table, name and value (RFC 7541 6.1).
        output.write(0x80 | (head.method == .get ? StaticIndex.get : StaticIndex.post))
      } else {
        writeLiteral(bytes.extracting(head.methodName), nameIndex: StaticIndex.get, to: &output)
      }
      if head.form != .authority {
        output.write(0x80 | (head.scheme.count == "https".utf8.count ? StaticIndex.https : StaticIndex.http))
        writeLiteral(bytes.extracting(head.target), nameIndex: StaticIndex.path, to: &output)
      }
      write(CheckedField(.authority), Self.authority.span, bytes.extracting(head.authority), .ifRepeated, to: &output)
      writeFields(of: head.headers, to: &output)
    }
  }

  public mutating func encode(status: Int, _ headers: borrowing HeaderBlock, into output: inout [UInt8]) {
    output.append(atMost: Self.bytesMax(of: headers)) { output in
      beginSection(&output)
      if let index = StaticIndex.ofStatus(status) {
        output.write(0x80 | index)
      } else {
        // The name from the table, and a literal value of three digits.
        output.write(StaticIndex.status)
        output.write(3)
        output.write(decimal: UInt64(min(max(status, 100), 999)))
      }
      writeFields(of: headers, to: &output)
    }
  }

  public mutating func encode(trailers: borrowing HeaderBlock, into output: inout [UInt8]) {
    output.append(atMost: Self.bytesMax(of: trailers)) { output in
      beginSection(&output)
      writeFields(of: trailers, to: &output)
    }
  }

  /// Whether the block has any header that may be forwarded.
  public static func sendsAny(of headers: borrowing HeaderBlock) -> Bool {
    let bytes = headers.bytes
    return headers.fields.contains { indexing(of: $0, in: bytes.span) != nil }
  }

  private static let connect: [UInt8] = Array("CONNECT".utf8)
  private static let authority: [UInt8] = Array(":authority".utf8)

  private static func bytesMax(of headers: borrowing HeaderBlock) -> Int {
    headers.bytes.count + headers.fields.count * fieldOverhead + sectionOverhead
  }

  /// Tells the peer of a change of the table's size: first the smallest size since the last block, then the present one
  /// (RFC 7541 4.2).
  @inline(__always) private mutating func beginSection(_ output: inout ByteCursor) {
    guard let smallest = smallestCapacity else { return }
    smallestCapacity = nil
    if smallest < table.capacity { Self.write(smallest, prefix: 0x1F, pattern: 0x20, to: &output) }
    Self.write(table.capacity, prefix: 0x1F, pattern: 0x20, to: &output)
  }

  private mutating func writeFields(of headers: borrowing HeaderBlock, to output: inout ByteCursor) {
    let bytes = headers.bytes.span
    let fields = headers.fields.span
    for i in fields.indices {
      let field = fields[i]
      guard let indexing = Self.indexing(of: field, in: bytes) else { continue }
      write(CheckedField(field), bytes.extracting(field.name), bytes.extracting(field.value), indexing, to: &output)
    }
  }

  /// Nil for a field that is not sent (RFC 9113 8.2.2).
  @inline(__always) private static func indexing(of field: HeaderField, in bytes: Span<UInt8>) -> Indexing? {
    if field.isRemoved { return nil }
    let usual: Indexing = field.mark == .neverIndexed ? .never : .ifRepeated
    switch field.known {
    case .host, .connection, .keepAlive, .proxyConnection, .transferEncoding, .upgrade: return nil
    case .te: return Bytes.equalIgnoringCase(bytes.extracting(field.value), "trailers") ? usual : nil
    case .authorization, .proxyAuthorization: return .never
    // A short cookie is easy to guess.
    case .cookie: return field.value.count < 20 ? .never : usual
    case .requestID, .traceparent, .grpcTimeout, .location, .setCookie: return usual == .never ? .never : .without
    default: return usual
    }
  }

  // MARK: Fields

  /// Writes a field as its index if the dynamic table holds it, and as a literal otherwise.
  @inline(__always) private mutating func write(
    _ field: CheckedField, _ name: Span<UInt8>, _ value: Span<UInt8>, _ indexing: Indexing, to output: inout ByteCursor
  ) {
    let hash = indexing == .ifRepeated ? Self.hash(value, seed: field.hash) : 0
    if indexing == .ifRepeated {
      let (first, second) = byField[Int(hash >> 57)]
      if let index = index(of: first, field, name, value) ?? index(of: second, field, name, value) {
        return Self.write(index, prefix: 0x7F, pattern: 0x80, to: &output)
      }
    }
    writeNewField(field, name, value, indexing, hash: hash, to: &output)
  }

  /// Writes a field as a literal (RFC 7541 6.2). The field also enters the dynamic table if its name is in neither table or it
  /// was sent recently, unless it is a secret or would fill most of the table.
  private mutating func writeNewField(
    _ field: CheckedField, _ name: Span<UInt8>, _ value: Span<UInt8>, _ indexing: Indexing, hash: UInt64,
    to output: inout ByteCursor
  ) {
    let nameSlot = Int(field.hash >> 8 & 63)
    let fieldSlot = Int(hash >> 57)
    let (first, second) = byName[nameSlot]
    let nameIndex = StaticIndex.ofName(field) ?? index(of: first, field, name) ?? index(of: second, field, name)
    // Index a new name at once, or a header whose values never repeat would send its name literally every time.
    var isInserted = nameIndex == nil
    if indexing == .ifRepeated {
      let fingerprint = UInt8(truncatingIfNeeded: hash >> 49)
      if sentOnce[fieldSlot].0 == fingerprint || sentOnce[fieldSlot].1 == fingerprint { isInserted = true }
      sentOnce[fieldSlot] = (fingerprint, sentOnce[fieldSlot].0)
    }
    if indexing == .never || name.count + value.count + HPACKTable.entryOverhead > table.capacity * 3 / 4 { isInserted = false }

    let prefix: UInt8 = isInserted ? 0x3F : 0x0F
    let pattern: UInt8 = if isInserted { 0x40 } else if indexing == .never { 0x10 } else { 0 }
    Self.write(nameIndex ?? 0, prefix: prefix, pattern: pattern, to: &output)
    if nameIndex == nil {
      Self.write(name.count, prefix: 0x7F, pattern: 0, to: &output)
      for i in name.indices { output.write(ASCII.lowercased(name[i])) }
    }
    Self.write(string: value, to: &output)
    guard isInserted else { return }
    table.insert(field, name: name, value: value)
    newest &+= 1
    if indexing == .ifRepeated { byField[fieldSlot] = (newest, byField[fieldSlot].0) }
    if nameIndex == nil { byName[nameSlot] = (newest, first) }
  }

  /// The index of the entry with this number, if it is in the table and has this name.
  @inline(__always) private func index(of number: UInt8, _ field: CheckedField, _ name: Span<UInt8>) -> Int? {
    let age = Int(newest &- number)
    guard age < table.count else { return nil }
    let entry = table[age: age]
    guard entry.field.hash == field.hash, entry.field.known == field.known, entry.field.kind == field.kind,
      field.known != .other || Self.isSameName(table.bytes.span.extracting(entry.name), name)
    else { return nil }
    return HPACKTable.staticCount + 1 + age
  }

  @inline(__always) private func index(of number: UInt8, _ field: CheckedField, _ name: Span<UInt8>, _ value: Span<UInt8>)
    -> Int?
  {
    guard let index = index(of: number, field, name),
      Bytes.equal(table.bytes.span.extracting(table[age: Int(newest &- number)].value), value, ignoring: 0)
    else { return nil }
    return index
  }

  private static func isSameName(_ a: Span<UInt8>, _ b: Span<UInt8>) -> Bool {
    Bytes.equal(a, b) || Bytes.equalIgnoringCase(a, b)
  }

  /// Returns a hash whose high bits select a bucket. A collision only reduces compression.
  @inline(__always) private static func hash(_ value: Span<UInt8>, seed: UInt32) -> UInt64 {
    let factor: UInt64 = 0x9E37_79B9_7F4A_7C15
    var hash = UInt64(seed) &* factor
    guard value.count >= 8 else {
      for i in value.indices { hash = hash &* 257 &+ UInt64(value[i]) }
      return hash &* factor
    }
    var position = 0
    while position < value.count &- 8 {
      hash = ((hash ^ hash >> 32) &+ value.word(at: position)) &* factor
      position &+= 8
    }
    return ((hash ^ hash >> 32) &+ value.word(at: value.count &- 8)) &* factor
  }

  // MARK: Strings and integers

  @inline(__always) private func writeLiteral(_ value: Span<UInt8>, nameIndex: UInt8, to output: inout ByteCursor) {
    output.write(nameIndex)
    Self.write(string: value, to: &output)
  }

  private static func write(string: Span<UInt8>, to output: inout ByteCursor) {
    if string.count > plainBytesMax, case let count = HuffmanCode.encodedCount(of: string), count < string.count {
      write(count, prefix: 0x7F, pattern: 0x80, to: &output)
      return HuffmanCode.shared.encode(string, to: &output)
    }
    write(string.count, prefix: 0x7F, pattern: 0, to: &output)
    output.write(string)
  }

  /// Writes an integer (RFC 7541 5.1).
  /// `prefix` masks the bits that it may use of the first byte, and `pattern` fills the others.
  @inline(__always) private static func write(_ value: Int, prefix: UInt8, pattern: UInt8, to output: inout ByteCursor) {
    guard value >= Int(prefix) else { return output.write(pattern | UInt8(truncatingIfNeeded: value)) }
    output.write(pattern | prefix)
    var rest = value - Int(prefix)
    while rest >= 0x80 {
      output.write(0x80 | UInt8(truncatingIfNeeded: rest))
      rest >>= 7
    }
    output.write(UInt8(truncatingIfNeeded: rest))
  }
}

/// Entries of the static table (RFC 7541 appendix A).
private enum StaticIndex {
  static let get: UInt8 = 2
  static let post: UInt8 = 3
  static let path: UInt8 = 4
  static let http: UInt8 = 6
  static let https: UInt8 = 7
  static let status: UInt8 = 8

  static func ofStatus(_ status: Int) -> UInt8? {
    switch status {
    case 200: 8
    case 204: 9
    case 206: 10
    case 304: 11
    case 400: 12
    case 404: 13
    case 500: 14
    default: nil
    }
  }

  static func ofName(_ field: CheckedField) -> Int? {
    switch field.known {
    case .authorization: 23
    case .contentLength: 28
    case .contentType: 31
    case .cookie: 32
    case .date: 33
    case .location: 46
    case .proxyAuthorization: 49
    case .server: 54
    case .setCookie: 55
    case .userAgent: 58
    default: field.kind == .authority ? 1 : nil
    }
  }
}
