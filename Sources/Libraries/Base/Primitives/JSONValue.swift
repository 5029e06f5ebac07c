/// A JSON value (RFC 8259) from an untrusted source. Parsing is strict and bounded, and rejects ambiguous input.
///
/// The parser rejects duplicate keys in an object, invalid UTF-8, a byte-order mark, unpaired surrogates and content after the
/// value.
public enum JSONValue: Hashable, Sendable {
  case null
  case bool(Bool)
  /// The number's original text, which the caller converts to the type it needs.
  case number(String)
  case string(String)
  case array([JSONValue])
  case object([String: JSONValue])

  /// Resource limits for parsing one document.
  public struct Limits: Sendable {
    public var bytes: Int
    /// The maximum nesting depth of arrays and objects.
    public var depth: Int
    /// Values in all, at about 100 bytes of memory each.
    public var values: Int

    public init(bytes: Int, depth: Int, values: Int) {
      self.bytes = bytes
      self.depth = depth
      self.values = values
    }
  }

  /// Reads a whole text.
  public init(parsing bytes: [UInt8], limits: Limits) throws(JSONError) {
    guard bytes.count <= limits.bytes else { throw JSONError("more than \(limits.bytes) bytes", at: limits.bytes) }
    guard String(validating: bytes, as: UTF8.self) != nil else { throw JSONError("not UTF-8", at: 0) }
    var builder = JSONBuilder(reader: JSONReader(bytes, depthMax: limits.depth), valuesMax: limits.values)
    self = try builder.document()
  }

  /// The member of an object.
  public subscript(name: String) -> JSONValue? {
    if case .object(let members) = self { members[name] } else { nil }
  }
  public var string: String? { if case .string(let text) = self { text } else { nil } }
  public var array: [JSONValue]? { if case .array(let items) = self { items } else { nil } }
  /// The value if it is a non-negative integer literal, and otherwise nil.
  public var unsigned: UInt64? {
    if case .number(let text) = self { parseDecimal(text.utf8, max: .max) } else { nil }
  }
}

/// Why a text is not acceptable JSON, and after how many bytes.
public struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
  public let reason: String
  public let offset: Int

  init(_ reason: String, at offset: Int) {
    self.reason = reason
    self.offset = offset
  }

  public var description: String { "not acceptable JSON: \(reason), at byte \(offset)" }
}

private struct JSONBuilder {
  var reader: JSONReader
  let valuesMax: Int
  private var values = 0

  init(reader: JSONReader, valuesMax: Int) {
    self.reader = reader
    self.valuesMax = valuesMax
  }

  mutating func document() throws(JSONError) -> JSONValue {
    let value = try value()
    guard !reader.beginAnother() else { throw reader.problem("something after the value") }
    return value
  }

  private mutating func value() throws(JSONError) -> JSONValue {
    guard let event = try reader.next() else { throw reader.problem("a value is expected") }
    return try value(event)
  }

  private mutating func value(_ event: JSONReader.Event) throws(JSONError) -> JSONValue {
    values += 1
    guard values <= valuesMax else { throw reader.problem("more than \(valuesMax) values") }
    switch event {
    case .null: return .null
    case .bool(let flag): return .bool(flag)
    case .number(let text): return .number(text)
    case .string(let text): return .string(text)
    case .beginObject: return .object(try members())
    case .beginArray: return .array(try items())
    case .name, .end: throw reader.problem("a value is expected")
    }
  }

  private mutating func items() throws(JSONError) -> [JSONValue] {
    var items: [JSONValue] = []
    while let event = try reader.next(), event != .end { items.append(try value(event)) }
    return items
  }

  private mutating func members() throws(JSONError) -> [String: JSONValue] {
    var members: [String: JSONValue] = [:]
    while case .name(let name)? = try reader.next() {
      let start = reader.offset
      guard members.updateValue(try value(), forKey: name) == nil else {
        throw JSONError("the name '\(name.prefix(60))' stands twice in one object", at: start)
      }
    }
    return members
  }
}
