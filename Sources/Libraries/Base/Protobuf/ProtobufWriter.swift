/// Writes a message field by field, as proto3 has it: numbers of zero and empty texts are left out, nested messages are not.
public struct ProtobufWriter: Sendable {
  /// Between `open` and `close`, the value of that field may be appended here.
  public var bytes: [UInt8] = []

  public init() {}

  /// A number, boolean or enumeration.
  public mutating func write(_ field: Int, _ value: UInt64) {
    if value == 0 { return }
    tag(field, type: 0)
    varint(value)
  }

  /// A `fixed64` or `sfixed64`.
  public mutating func write(_ field: Int, fixed value: UInt64) {
    tag(field, type: 1)
    append(fixed: value)
  }
  public mutating func write(_ field: Int, double value: Double) { write(field, fixed: value.bitPattern) }

  /// Numbers of eight bytes, packed.
  public mutating func write(_ field: Int, packed values: some Collection<UInt64>) {
    if values.isEmpty { return }
    tag(field, type: 2)
    varint(UInt64(values.count * 8))
    for value in values { append(fixed: value) }
  }

  /// A string or bytes.
  public mutating func write(_ field: Int, _ value: some Collection<UInt8>) {
    if value.isEmpty { return }
    tag(field, type: 2)
    varint(UInt64(value.count))
    bytes.append(contentsOf: value)
  }
  public mutating func write(_ field: Int, _ value: String) { write(field, value.utf8) }

  /// Writes a nested message even if it is empty, because its presence is significant.
  public mutating func write(_ field: Int, _ message: (inout ProtobufWriter) -> Void) {
    let start = open(field)
    message(&self)
    close(start)
  }

  /// Writes one entry of a `map<string, string>` field.
  public mutating func write(_ field: Int, key: [UInt8], value: [UInt8]) {
    write(field) { entry in
      entry.write(1, key)
      entry.write(2, value)
    }
  }

  /// Begins a nested message, a string or bytes, whose length is not known yet.
  ///
  /// - Returns: the offset at which the content starts, to be passed to `close`.
  public mutating func open(_ field: Int) -> Int {
    tag(field, type: 2)
    bytes.append(0)
    return bytes.count
  }

  /// Begins a field of a known length, whose bytes are appended next and never moved.
  public mutating func announce(_ field: Int, byteCount: Int) {
    tag(field, type: 2)
    varint(UInt64(byteCount))
  }

  /// Ends a field begun by `open`. The reserved length prefix suffices for 127 bytes, so longer content is shifted.
  public mutating func close(_ start: Int) {
    let count = bytes.count - start
    if count < 0x80 {
      bytes[start - 1] = UInt8(truncatingIfNeeded: count)
      return
    }
    // The reserved byte takes the low seven bits of the length. The varint's further bytes are inserted after it.
    bytes[start - 1] = UInt8(truncatingIfNeeded: count) | 0x80
    if count < 0x4000 { return bytes.insert(UInt8(truncatingIfNeeded: count >> 7), at: start) }
    var length = ProtobufWriter()
    length.varint(UInt64(count >> 7))
    bytes.insert(contentsOf: length.bytes, at: start)
  }

  private mutating func tag(_ field: Int, type: UInt64) { varint(UInt64(field) << 3 | type) }

  private mutating func append(fixed value: UInt64) {
    for shift in stride(from: UInt64(0), to: 64, by: 8) { bytes.append(UInt8(truncatingIfNeeded: value >> shift)) }
  }

  /// Appends a number without a tag, as packed fields and length prefixes have it.
  public mutating func varint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }
}
