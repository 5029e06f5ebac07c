import Protobuf

/// The fields of a protobuf message type, as properties.
protocol MessageSchema: Sendable {
  init()
}

protocol NamedSchema: MessageSchema {
  /// The full type name, including the protobuf package.
  static var typeName: String { get }
}

/// The number of a field, and the Swift type of its value.
struct Field<Value: FieldValue>: ExpressibleByIntegerLiteral {
  let number: Int
  /// It is one of protobuf's wrapper types, such as `UInt32Value`.
  var isWrapped = false

  init(integerLiteral number: Int) { self.number = number }
  init(wrapped number: Int) {
    self.number = number
    isWrapped = true
  }
}

/// A protobuf message whose fields are read and set by name: `cluster.edsClusterConfig.serviceName = name`.
///
/// Every field that was set is written, even with its default value, as members of a `oneof` need it.
@dynamicMemberLookup
struct Message<Schema: MessageSchema>: SingularValue, Sendable {
  private var wireFields: [WireField] = []

  init() {}
  init(_ build: (inout Self) -> Void) { build(&self) }
  /// Nested messages are parsed when they are read; a malformed one reads as empty.
  init(parsing bytes: [UInt8]) throws(ProtobufError) { wireFields = try WireField.parse(bytes[...]) }
  init(wireValue: WireValue?) { wireFields = wireValue?.fields ?? [] }

  var wireValue: WireValue { .message(wireFields) }

  subscript<Value>(dynamicMember path: KeyPath<Schema, Field<Value>>) -> Value {
    get {
      let field = Schema()[keyPath: path]
      let values = wireFields.values(of: field.number)
      return Value(wireValues: field.isWrapped ? values.map(\.unwrapped) : values)
    }
    set {
      let field = Schema()[keyPath: path]
      wireFields.replace(field.number, with: field.isWrapped ? newValue.wireValues.map(\.wrapped) : newValue.wireValues)
    }
  }

  func has<Value>(_ path: KeyPath<Schema, Field<Value>>) -> Bool {
    !wireFields.values(of: Schema()[keyPath: path].number).isEmpty
  }

  var encoded: [UInt8] {
    var writer = ProtobufWriter()
    wireFields.write(to: &writer)
    return writer.bytes
  }
}

extension Message where Schema: NamedSchema {
  static var url: String { "type.googleapis.com/\(Schema.typeName)" }

  /// As a `google.protobuf.Any`.
  var packed: V3.AnyMessage {
    V3.AnyMessage {
      $0.typeUrl = Self.url
      $0.value = encoded[...]
    }
  }
}
