import Protobuf

/// The fields of one protobuf message, by number. If a field is repeated, the last value wins.
struct MessageFields {
  struct TooManyFields: Error {}

  private var fields: [ProtobufReader.Field] = []

  init(_ bytes: ArraySlice<UInt8>) throws {
    var reader = ProtobufReader(bytes)
    while let field = try reader.next() {
      guard fields.count < FilterLimits.headerFields else { throw TooManyFields() }
      fields.append(field)
    }
  }

  func unsigned(_ number: Int) -> UInt64 { fields.last { $0.number == number }?.unsigned ?? 0 }
  func repeated(_ number: Int) -> [ArraySlice<UInt8>] { fields.filter { $0.number == number }.compactMap(\.bytes) }
  func bytes(_ number: Int) -> [UInt8]? { repeated(number).last.map { Array($0) } }
  func message(_ number: Int) throws -> MessageFields? { try repeated(number).last.map(MessageFields.init) }
}
