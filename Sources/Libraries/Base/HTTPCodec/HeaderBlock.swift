import Primitives

/// One field line: ranges of its name and value in the block's bytes, its name's hash and known id.
public struct HeaderField: Hashable, Sendable {
  @usableFromInline enum Mark: UInt8, Sendable { case plain, neverIndexed, removed }

  var lineStart: UInt32
  var nameLength: UInt16
  public private(set) var known: KnownHeader
  @usableFromInline var mark: Mark
  public let hash: UInt32
  var valueStart: UInt32
  var valueEnd: UInt32
  /// End of the line with its CRLF.
  var lineEnd: UInt32

  init(line: Range<Int>, nameLength: Int, value: Range<Int>, known: KnownHeader, hash: UInt32, mark: Mark = .plain) {
    lineStart = UInt32(truncatingIfNeeded: line.lowerBound)
    lineEnd = UInt32(truncatingIfNeeded: line.upperBound)
    self.nameLength = UInt16(truncatingIfNeeded: nameLength)
    valueStart = UInt32(truncatingIfNeeded: value.lowerBound)
    valueEnd = UInt32(truncatingIfNeeded: value.upperBound)
    self.known = known
    self.hash = hash
    self.mark = mark
  }

  /// Whether the header was removed. It stays in the array, but lookups and serialisation skip it.
  @inlinable public var isRemoved: Bool { mark == .removed }

  public var name: Range<Int> { Int(lineStart)..<(Int(lineStart) + Int(nameLength)) }
  public var value: Range<Int> { Int(valueStart)..<Int(valueEnd) }
}

/// The header fields of one message, stored as ranges of one byte array that is reused from message to message.
///
/// `bytes` holds the head as received, followed by anything added later, such as the canonical target and new fields. Bytes
/// never move while the message lives, so ranges stay valid. Removing a field only marks it as removed. Setting a field removes
/// the old one and appends a new one.
public struct HeaderBlock: Sendable {
  public internal(set) var bytes: [UInt8] = []
  /// Add entries only through `append`, which also tracks the known header names.
  public internal(set) var fields: [HeaderField] = []
  /// The known headers that were ever appended, so that lookups of absent ones return quickly.
  @usableFromInline var appended = KnownHeaders()

  public init() {}

  /// Room for a small request with the fields that a proxy adds, so that a new block does not grow step by step.
  public mutating func reserveUsualCapacity() {
    bytes.reserveCapacity(480)
    fields.reserveCapacity(12)
  }

  public mutating func removeAll() {
    bytes.removeAll(keepingCapacity: true)
    fields.removeAll(keepingCapacity: true)
    appended = KnownHeaders()
  }

  @inline(__always) mutating func append(_ field: HeaderField) {
    fields.append(field)
    appended.insert(field.known)
  }

  /// Returns false if the header is certainly absent, and true if it is present or was removed.
  @inlinable @inline(__always) func mayContain(_ known: KnownHeader) -> Bool { appended.contains(known) }
  /// Returns false if none of these headers was ever added. It does not scan the headers.
  @inlinable @inline(__always) public func mayContain(anyOf known: KnownHeaders) -> Bool { appended.intersects(known) }

  /// Whether the names have their original case restored, so the proxy capitalises its framing headers too. This reuses the
  /// `headerCase` bit, so other messages pay nothing.
  var isRespelled: Bool { appended.contains(.headerCase) }
  mutating func noteRespelled() { appended.insert(.headerCase) }

  /// The first value of a known field, or nil.
  @inlinable @inline(__always) public func value(_ known: KnownHeader) -> Range<Int>? {
    mayContain(known) ? Self.firstValue(known, in: fields) : nil
  }

  /// Takes the fields instead of the block, so that callers avoid retaining the block's bytes.
  @usableFromInline static func firstValue(_ known: KnownHeader, in fields: [HeaderField]) -> Range<Int>? {
    for field in fields where field.known == known && !field.isRemoved { return field.value }
    return nil
  }

  /// The first value of a named field, or nil.
  public func value(_ name: HeaderName) -> Range<Int>? {
    if name.known != .other { return value(name.known) }
    let span = bytes.span
    for field in fields where matches(field, name, span) { return field.value }
    return nil
  }

  @inlinable @inline(__always) public func contains(_ known: KnownHeader) -> Bool { value(known) != nil }

  /// All values of a known field in one list (RFC 9110 5.3); empty values are left out.
  public func joined(_ known: KnownHeader) -> [UInt8] {
    guard mayContain(known) else { return [] }
    var list: [UInt8] = []
    for field in fields where field.known == known && !field.isRemoved && !field.value.isEmpty {
      if !list.isEmpty { list.append(", ") }
      list.append(bytes.span.extracting(field.value))
    }
    return list
  }

  /// Returns all non-empty values of the named header as one comma-separated list.
  public func joined(_ name: HeaderName) -> [UInt8] {
    var list: [UInt8] = []
    let span = bytes.span
    for field in fields where matches(field, name, span) && !field.value.isEmpty {
      if !list.isEmpty { list.append(", ") }
      list.append(span.extracting(field.value))
    }
    return list
  }

  /// A copy of the bytes in `range`; empty when the range is not inside the block.
  public func copy(_ range: Range<Int>) -> [UInt8] {
    guard range.lowerBound >= 0, range.upperBound <= bytes.count else { return [] }
    return Array(bytes[range])
  }

  /// The bytes in `range` as text for people; invalid UTF-8 is repaired, so never compare it.
  public func text(_ range: Range<Int>) -> String { String(decoding: copy(range), as: UTF8.self) }

  public func text(_ known: KnownHeader) -> String? { value(known).map(text) }

  @inline(__always)
  private func matches(_ field: HeaderField, _ name: HeaderName, _ span: Span<UInt8>) -> Bool {
    if field.isRemoved { return false }
    if name.known != .other { return field.known == name.known }
    return field.hash == name.hash && field.known == .other
      && Bytes.equalIgnoringCase(span.extracting(field.name), lowercased: name.prefix.span.extracting(0..<name.count))
  }

  // MARK: Changes

  public mutating func remove(_ known: KnownHeader) {
    guard mayContain(known) else { return }
    for i in fields.indices where fields[i].known == known { fields[i].mark = .removed }
  }

  public mutating func remove(_ name: HeaderName) {
    if name.known != .other { return remove(name.known) }
    let text = bytes
    for i in fields.indices where matches(fields[i], name, text.span) { fields[i].mark = .removed }
  }

  /// Removes every field with one of these names.
  public mutating func remove(_ names: KnownHeaders) {
    guard mayContain(anyOf: names) else { return }
    for i in fields.indices where names.contains(fields[i].known) { fields[i].mark = .removed }
  }

  /// Removes every header for which `condition` returns true.
  public mutating func removeAll(where condition: (HeaderField, Span<UInt8>) -> Bool) {
    let text = bytes
    let span = text.span
    for i in fields.indices where !fields[i].isRemoved {
      if condition(fields[i], span.extracting(fields[i].name)) { fields[i].mark = .removed }
    }
  }

  /// Appends a field. False, and no change, when the value holds CR, LF, NUL or another control byte: nothing that
  /// could split a message is ever written, wherever the value came from. Blanks around the value go, as any reader
  /// would drop them.
  @discardableResult
  public mutating func add(_ name: HeaderName, _ value: Span<UInt8>) -> Bool {
    guard Self.isFieldValue(value) else { return false }
    appendLine(name, value)
    return true
  }

  @inline(__always) private mutating func appendLine(_ name: HeaderName, _ value: Span<UInt8>) {
    let start = bytes.count
    let trimmed = value.extracting(value.indices.trimmingBlanks(in: value))
    bytes.appendLine(name: name.prefix.span.extracting(0..<name.count), value: trimmed)
    noteLine(from: start, name)
  }

  /// Records the line from `start` to the end of the buffer as a header.
  @inline(__always) private mutating func noteLine(from start: Int, _ name: HeaderName) {
    append(
      HeaderField(
        line: start..<bytes.count, nameLength: name.count, value: (start + name.prefix.count)..<(bytes.count - 2),
        known: name.known, hash: name.hash))
  }

  /// Appends a pre-serialised header.
  public mutating func add(_ line: HeaderLine) {
    let start = bytes.count
    bytes.append(atMost: line.bytes.count) { $0.write(line.bytes.span) }
    append(
      HeaderField(
        line: start..<bytes.count, nameLength: line.nameLength, value: (start + line.nameLength + 2)..<(bytes.count - 2),
        known: line.known, hash: line.hash))
  }

  /// Appends all fields of a prepared block, in one copy.
  public mutating func add(contentsOf other: HeaderBlock) {
    let offset = UInt32(truncatingIfNeeded: bytes.count)
    bytes.append(other.bytes.span)
    for var field in other.fields {
      field.lineStart &+= offset
      field.lineEnd &+= offset
      field.valueStart &+= offset
      field.valueEnd &+= offset
      append(field)
    }
  }

  /// Replaces all values of a header with a pre-serialised one.
  public mutating func set(_ line: HeaderLine) {
    remove(line.known)
    add(line)
  }

  @discardableResult
  public mutating func add(_ name: HeaderName, _ value: [UInt8]) -> Bool { add(name, value.span) }

  @discardableResult
  public mutating func add(_ name: HeaderName, _ value: String) -> Bool { add(name, Array(value.utf8).span) }

  /// Replaces all values of a field by one.
  @discardableResult
  public mutating func set(_ name: HeaderName, _ value: [UInt8]) -> Bool {
    guard Self.isFieldValue(value.span) else { return false }
    remove(name)
    appendLine(name, value.span)
    return true
  }

  /// Replaces all values of a field by a decimal number.
  public mutating func set(_ name: HeaderName, number: UInt64) {
    generate(name, atMost: ByteCursor.decimalBytesMax) { $0.write(decimal: number) }
  }

  /// Sets a header to a number or id that the proxy generates. The value is not validated, so never pass user input.
  public mutating func generate(_ name: HeaderName, atMost limit: Int, _ value: (inout ByteCursor) -> Void) {
    if name.known == .other || mayContain(name.known) { remove(name) }
    let start = bytes.count
    bytes.append(atMost: name.prefix.count + limit + 2) { line in
      line.write(name.prefix.span)
      value(&line)
      line.write("\r\n")
    }
    noteLine(from: start, name)
  }

  /// Changes one character of a field's first value to a letter or a digit.
  public mutating func replaceCharacter(at offset: Int, of known: KnownHeader, with character: UInt8) {
    guard let value = value(known), (0..<value.count).contains(offset), ASCII.isLowerAlphanumeric(character) else { return }
    bytes[value.lowerBound + offset] = character
  }

  public static func isFieldValue(_ value: Span<UInt8>) -> Bool {
    value.firstNonValue(from: 0, to: value.count) == value.count
  }

  /// Bytes of all names and values that were not removed, for metrics: what they take on the wire depends on the protocol.
  public var decodedBytes: Int {
    var count = 0
    for field in fields where !field.isRemoved { count += field.name.count + field.value.count }
    return count
  }

  // MARK: Writing

  /// Appends all fields that were not removed, then the empty line. Neighbouring received lines are copied as one run.
  public func write(into output: inout [UInt8]) { output.append(atMost: writtenBytesMax) { write(to: &$0) } }

  /// An upper bound on the serialised size, which holds because header lines never overlap.
  var writtenBytesMax: Int { bytes.count + 2 }

  @inline(__always) func write(to output: inout ByteCursor) {
    let span = bytes.span
    var runStart: UInt32 = 0
    var runEnd: UInt32 = 0
    for field in fields where !field.isRemoved {
      if field.lineStart != runEnd {
        if runEnd > runStart { output.write(span.extracting(Int(runStart)..<Int(runEnd))) }
        runStart = field.lineStart
      }
      runEnd = field.lineEnd
    }
    output.write(span.extracting(Int(runStart)..<Int(runEnd)))
    output.write("\r\n")
  }

  /// Appends non-header bytes, such as a normalised path, to the buffer and returns their range.
  mutating func append(_ raw: Span<UInt8>) -> Range<Int> {
    let start = bytes.count
    bytes.append(raw)
    return start..<bytes.count
  }
}

extension [UInt8] {
  /// Appends a number as lower-case hexadecimal digits.
  public mutating func appendHex(_ number: UInt64) {
    var shift = number == 0 ? 0 : (63 - number.leadingZeroBitCount) / 4 * 4
    while shift >= 0 {
      let digit = UInt8(truncatingIfNeeded: number >> UInt64(shift)) & 15
      append(digit < 10 ? ASCII.zero + digit : ASCII.lowerA + digit - 10)
      shift -= 4
    }
  }
}
