import Protobuf

/// One occurrence of a protobuf field.
enum WireValue: Sendable {
  case varint(UInt64)
  case double(Double)
  case bytes(ArraySlice<UInt8>)
  case message([WireField])

  private static let wrappedField = 1

  var unsigned: UInt64 { if case .varint(let number) = self { number } else { 0 } }

  var fields: [WireField] {
    switch self {
    case .message(let fields): fields
    case .bytes(let bytes): (try? WireField.parse(bytes)) ?? []
    case .varint, .double: []
    }
  }

  var wrapped: WireValue { .message([WireField(number: Self.wrappedField, value: self)]) }
  var unwrapped: WireValue { fields.values(of: Self.wrappedField).last ?? .varint(0) }

  /// A message of the fields 1 and 2, as map entries and durations are.
  static func pair(_ first: WireValue, _ second: WireValue) -> WireValue {
    .message([WireField(number: 1, value: first), WireField(number: 2, value: second)])
  }

  var asPair: (first: WireValue?, second: WireValue?) {
    let fields = fields
    return (fields.values(of: 1).last, fields.values(of: 2).last)
  }
}

struct WireField: Sendable {
  let number: Int
  let value: WireValue

  static func parse(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) -> [WireField] {
    var reader = ProtobufReader(bytes)
    var fields: [WireField] = []
    while let field = try reader.next() {
      guard fields.count < XDSLimits.fieldsMax else { throw .malformed }
      fields.append(WireField(number: field.number, value: field.bytes.map(WireValue.bytes) ?? .varint(field.unsigned ?? 0)))
    }
    return fields
  }
}

extension [WireField] {
  func values(of number: Int) -> [WireValue] { compactMap { $0.number == number ? $0.value : nil } }

  mutating func replace(_ number: Int, with values: [WireValue]) {
    removeAll { $0.number == number }
    for value in values { append(WireField(number: number, value: value)) }
  }

  func write(to writer: inout ProtobufWriter) {
    for field in self {
      switch field.value {
      case .varint(0): writer.writeZero(field.number)
      case .varint(let number): writer.write(field.number, number)
      case .double(let number): writer.write(field.number, double: number)
      case .bytes(let bytes) where bytes.isEmpty: writer.write(field.number) { _ in }
      case .bytes(let bytes): writer.write(field.number, bytes)
      case .message(let fields): writer.write(field.number) { fields.write(to: &$0) }
      }
    }
  }
}

extension ProtobufWriter {
  /// Writes an explicit zero, which `write` would omit.
  fileprivate mutating func writeZero(_ field: Int) {
    write(field, 1)
    bytes[bytes.count - 1] = 0
  }
}
