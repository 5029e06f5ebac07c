/// Makes a value of any `Decodable` type from any bytes, with numbers at the ends of their ranges. Mutations of an encoded value
/// would seldom leave its keys whole.
final class DrawnValue: Decoder {
  private var rest: ArraySlice<UInt8>

  /// Raw values of enumerations, and names that receivers look for.
  private static let words = [
    "", "caller", "gateway", "workload", "failed", "slow", "sampled", "error", "warning", "info", "http", "tcp", "n2",
    "default/a",
    "default/b", "UT", "UF,URX", "via_upstream", "response_timeout", "/", "spiffe://cluster.local/ns/default/sa/a", "\u{1B}\n",
  ]
  private static let exponents = [8, 16, 31, 32, 40, 44, 48, 52, 58, 63, 64]

  init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

  /// Zeros follow the end, which make everything empty.
  fileprivate func byte() -> Int { Int(rest.popFirst() ?? 0) }

  func draw<Value: Decodable>(_ type: Value.Type = Value.self) throws -> Value {
    let drawn: Any
    switch type {
    case is Bool.Type: drawn = byte() % 2 == 1
    case is String.Type: drawn = Self.words[byte() % Self.words.count]
    case is Double.Type: drawn = [0, 0.5, 1, 1e308, -1, .nan, .infinity][byte() % 7] as Double
    case is [UInt8].Type: drawn = (0..<byte() % 64).map { _ in UInt8(byte()) }
    case let integer as any FixedWidthInteger.Type: drawn = number(integer)
    default:
      // An enumeration takes few of the words and numbers.
      let tries = type is any RawRepresentable.Type ? 32 : 0
      for _ in 0..<tries { if let value = try? Value(from: self) { return value } }
      return try Value(from: self)
    }
    guard let value = drawn as? Value else { throw Unsupported() }
    return value
  }

  private func number<Number: FixedWidthInteger>(_ type: Number.Type) -> Number {
    let choice = byte()
    switch choice {
    case ..<160: return Number(clamping: choice % 4)
    case 254: return Number(clamping: -1)
    case 255: return .min
    default: return Number(clamping: Int128(1) << Self.exponents[choice / 2 % Self.exponents.count] - Int128(choice % 2))
    }
  }

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }
  func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
    KeyedDecodingContainer(Keyed(source: self))
  }
  func unkeyedContainer() -> any UnkeyedDecodingContainer { Items(source: self, count: byte() % 4) }
  func singleValueContainer() -> any SingleValueDecodingContainer { Single(source: self) }
}

private struct Unsupported: Error {}

private struct Single: SingleValueDecodingContainer {
  let source: DrawnValue
  var codingPath: [any CodingKey] { [] }
  func decodeNil() -> Bool { source.byte() % 4 == 0 }
  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try source.draw() }
}

private struct Keyed<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let source: DrawnValue
  var codingPath: [any CodingKey] { [] }
  var allKeys: [Key] { [] }
  func contains(_ key: Key) -> Bool { true }
  func decodeNil(forKey key: Key) -> Bool { source.byte() % 4 == 0 }
  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value { try source.draw() }
  func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key) -> KeyedDecodingContainer<Inner> {
    source.container(keyedBy: type)
  }
  func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer { source.unkeyedContainer() }
  func superDecoder() -> any Decoder { source }
  func superDecoder(forKey key: Key) -> any Decoder { source }
}

private struct Items: UnkeyedDecodingContainer {
  let source: DrawnValue
  let count: Int?
  var currentIndex = 0
  var codingPath: [any CodingKey] { [] }
  var isAtEnd: Bool { currentIndex == count }
  func decodeNil() -> Bool { false }
  mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    currentIndex += 1
    return try source.draw()
  }
  func nestedContainer<Inner>(keyedBy type: Inner.Type) -> KeyedDecodingContainer<Inner> { source.container(keyedBy: type) }
  func nestedUnkeyedContainer() -> any UnkeyedDecodingContainer { source.unkeyedContainer() }
  func superDecoder() -> any Decoder { source }
}
