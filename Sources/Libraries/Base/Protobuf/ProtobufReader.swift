/// Why bytes are no protobuf message.
public enum ProtobufError: Error, Hashable, Sendable {
  /// A field is announced to be longer than what is left.
  case truncated
  /// A number, a tag or a type that no encoder writes.
  case malformed
}

/// Reads a protobuf message field by field. The caller skips unknown fields, and must limit the depth itself, because nested
/// messages are parsed only on request.
public struct ProtobufReader: Sendable {
  public struct Field: Sendable {
    public let number: Int
    private let value: Value

    fileprivate enum Value {
      case number(UInt64)
      case bytes(ArraySlice<UInt8>)
    }

    fileprivate init(_ number: Int, _ value: Value) {
      self.number = number
      self.value = value
    }

    /// The value of a number, boolean or enum field, and nil for other types.
    public var unsigned: UInt64? { if case .number(let number) = value { number } else { nil } }
    /// The content of a string, bytes or message field, and nil for a number.
    public var bytes: ArraySlice<UInt8>? { if case .bytes(let bytes) = value { bytes } else { nil } }
    /// A reader for the nested message. It is empty if the field is a number.
    public var message: ProtobufReader { ProtobufReader(bytes ?? []) }
  }

  private var rest: ArraySlice<UInt8>

  public init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

  /// Nil at the end.
  public mutating func next() throws(ProtobufError) -> Field? {
    if rest.isEmpty { return nil }
    let tag = try varint()
    guard let number = Int(exactly: tag >> 3), (1..<1 << 29).contains(number) else { throw .malformed }
    switch tag & 7 {
    case 0: return Field(number, .number(try varint()))
    case 1: return Field(number, .number(Self.littleEndian(try take(8))))
    case 2: return Field(number, .bytes(try take(try varint())))
    case 5: return Field(number, .number(Self.littleEndian(try take(4))))
    // Groups, which proto3 does not have.
    default: throw .malformed
    }
  }

  private mutating func take(_ count: UInt64) throws(ProtobufError) -> ArraySlice<UInt8> {
    guard count <= UInt64(rest.count) else { throw .truncated }
    defer { rest = rest.dropFirst(Int(count)) }
    return rest.prefix(Int(count))
  }

  /// Accepts padded varints, and the ten-byte form of negative numbers.
  private mutating func varint() throws(ProtobufError) -> UInt64 {
    var value: UInt64 = 0
    for shift in stride(from: UInt64(0), to: 70, by: 7) {
      guard let byte = rest.popFirst() else { throw .truncated }
      value |= UInt64(byte & 0x7F) << shift
      if byte < 0x80 { return value }
    }
    throw .malformed
  }

  private static func littleEndian(_ bytes: ArraySlice<UInt8>) -> UInt64 {
    bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
  }
}
