/// A header block that is not HPACK. The tables of both sides may differ after it, so the connection has to end.
public struct HPACKError: Error, Hashable, Sendable {}

/// Decodes the header blocks that one connection receives (RFC 7541).
public struct HPACKDecoder: Sendable {
  private let predefined: HPACKTable = HPACKTable.predefined
  private var table = HPACKTable()
  /// A buffer for the name and value of the literal header that is being decoded.
  private var literal: [UInt8] = []

  public init() {}

  /// Calls `take` with each field of a whole header block, its name and its value.
  public mutating func decode(
    _ block: Span<UInt8>, _ take: (CheckedField, Span<UInt8>, Span<UInt8>) -> Void
  ) throws(HPACKError) {
    var position = 0
    // The high bits of an item's first byte give its kind (RFC 7541 6): 1 is a field from the table, 01 a literal that enters
    // the table, 001 a new size of the table, and 000 a literal that stays out of the table.
    while position < block.count, block[position] & 0xE0 == 0x20 {
      let capacity = try Self.integer(in: block, &position, prefix: 0x1F)
      guard capacity <= HPACKTable.capacityMax else { throw HPACKError() }
      table.resize(to: capacity)
    }
    while position < block.count {
      switch block[position] {
      case 0x80...: try withEntry(Self.integer(in: block, &position, prefix: 0x7F), take)
      case 0x40...: try readLiteral(in: block, &position, isIndexed: true, take)
      // The table's size can change only before the first field.
      case 0x20...: throw HPACKError()
      default: try readLiteral(in: block, &position, isIndexed: false, take)
      }
    }
    if literal.capacity > HPACKTable.capacityMax { literal = [] }
  }

  @inline(__always) private func withEntry(
    _ index: Int, _ body: (CheckedField, Span<UInt8>, Span<UInt8>) -> Void
  ) throws(HPACKError) {
    guard index > 0, index <= HPACKTable.staticCount + table.count else { throw HPACKError() }
    if index <= HPACKTable.staticCount {
      let entry = predefined[age: index - 1]
      body(entry.field, predefined.bytes.span.extracting(entry.name), predefined.bytes.span.extracting(entry.value))
    } else {
      let entry = table[age: index - HPACKTable.staticCount - 1]
      body(entry.field, table.bytes.span.extracting(entry.name), table.bytes.span.extracting(entry.value))
    }
  }

  /// Reads a field whose value is spelled out (RFC 7541 6.2).
  /// The name comes from the table, or is spelled out if its index is 0.
  private mutating func readLiteral(
    in block: Span<UInt8>, _ position: inout Int, isIndexed: Bool, _ take: (CheckedField, Span<UInt8>, Span<UInt8>) -> Void
  ) throws(HPACKError) {
    let isNeverIndexed = !isIndexed && block[position] >= 0x10
    let index = try Self.integer(in: block, &position, prefix: isIndexed ? 0x3F : 0x0F)
    if index > 0, !isIndexed, position < block.count, block[position] < 0x80 {
      // A name from the table with a value that is neither Huffman-coded nor to be indexed can be delivered without a copy.
      // This encoding is the usual one for values that change with each message.
      let value = block.extracting(try Self.stringRange(in: block, &position))
      return try withEntry(index) { field, name, _ in
        var field = field
        field.check(value: value)
        field.isNeverIndexed = isNeverIndexed
        take(field, name, value)
      }
    }
    var text = exchange(&literal, with: [])
    text.removeAll(keepingCapacity: true)
    var field = CheckedField(.malformed)
    if index > 0 {
      try withEntry(index) { checked, name, _ in
        field = checked
        text.append(name)
      }
    } else {
      try Self.readString(in: block, &position, into: &text)
      field = CheckedField(name: text.span)
    }
    let nameCount = text.count
    try Self.readString(in: block, &position, into: &text)
    let name = text.span.extracting(first: nameCount)
    let value = text.span.extracting(droppingFirst: nameCount)
    field.check(value: value)
    field.isNeverIndexed = isNeverIndexed
    take(field, name, value)
    if isIndexed { table.insert(field, name: name, value: value) }
    literal = text
  }

  private static func readString(in block: Span<UInt8>, _ position: inout Int, into text: inout [UInt8]) throws(HPACKError) {
    let start = position
    let string = block.extracting(try stringRange(in: block, &position))
    let isHuffmanCoded = block[start] >= 0x80
    guard isHuffmanCoded else { return text.append(string) }
    guard HuffmanCode.shared.decode(string, into: &text) else { throw HPACKError() }
  }

  @inline(__always) private static func stringRange(in block: Span<UInt8>, _ position: inout Int) throws(HPACKError)
    -> Range<Int>
  {
    guard position < block.count else { throw HPACKError() }
    let count = try integer(in: block, &position, prefix: 0x7F)
    guard count <= block.count - position else { throw HPACKError() }
    position += count
    return (position - count)..<position
  }

  /// RFC 7541 5.1. Five further bytes hold any 32-bit number, and more are refused.
  @inline(__always) private static func integer(in block: Span<UInt8>, _ position: inout Int, prefix: UInt8)
    throws(HPACKError) -> Int
  {
    var value = Int(block[position] & prefix)
    position += 1
    guard value == Int(prefix) else { return value }
    var shift = 0
    while position < block.count, shift <= 28 {
      let byte = block[position]
      value += Int(byte & 0x7F) << shift
      position += 1
      shift += 7
      if byte < 0x80 { return value }
    }
    throw HPACKError()
  }
}

/// Why the fields of a header section were not accepted.
public struct SectionRefusal: Sendable {
  public let error: MessageError
  /// The decoded size of the fields after the refused one.
  public fileprivate(set) var surplusBytes: Int = 0
}

extension HPACKDecoder {
  /// Calls `add` until it throws. The remaining fields still have to be decoded, because they change the table.
  @inline(__always) mutating func decodeSection(
    _ block: Span<UInt8>, _ add: (CheckedField, Span<UInt8>, Span<UInt8>) throws(MessageError) -> Void
  ) throws(HPACKError) -> SectionRefusal? {
    var refusal: SectionRefusal?
    try decode(block) { field, name, value in
      guard refusal == nil else {
        refusal?.surplusBytes += name.count + value.count + HPACKTable.entryOverhead
        return
      }
      do throws(MessageError) { try add(field, name, value) } catch { refusal = SectionRefusal(error: error) }
    }
    return refusal
  }
}
