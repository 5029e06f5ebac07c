import Primitives

/// A JSON document (RFC 8259) that keeps the order of its members and the spelling of its numbers.
enum JSON: Hashable, Sendable {
  case null
  case bool(Bool)
  /// The digits as they were written.
  case number(String)
  case string(String)
  case array([JSON])
  case object([Member])

  struct Member: Hashable, Sendable {
    var name: String
    var value: JSON
  }

  static func integer(_ value: some BinaryInteger) -> JSON { .number(String(value)) }

  subscript(name: String) -> JSON? {
    guard case .object(let members) = self else { return nil }
    return members.last { $0.name == name }?.value
  }

  subscript(index: Int) -> JSON? {
    guard case .array(let elements) = self, elements.indices.contains(index) else { return nil }
    return elements[index]
  }

  var string: String? { if case .string(let text) = self { text } else { nil } }
  var elements: [JSON]? { if case .array(let elements) = self { elements } else { nil } }
  /// The whole part of a number, when an `Int` holds it.
  var integer: Int? {
    guard case .number(let text) = self else { return nil }
    return Int(text) ?? Double(text).flatMap { Int(exactly: $0.rounded(.towardZero)) }
  }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByDictionaryLiteral, ExpressibleByArrayLiteral {
  init(stringLiteral value: String) { self = .string(value) }
  init(dictionaryLiteral elements: (String, JSON)...) {
    self = .object(elements.map { Member(name: $0.0, value: $0.1) })
  }
  init(arrayLiteral elements: JSON...) { self = .array(elements) }
}

// MARK: - Writing

extension JSON {
  enum Style {
    /// No blanks, as `JSON.stringify` and Ruby's `to_json` write.
    case compact
    /// A blank after `,` and `:`, and ASCII only, as Python's `json.dumps` writes.
    case spaced
  }

  func text(_ style: Style = .compact) -> String {
    var text = ""
    write(to: &text, style)
    return text
  }

  private func write(to text: inout String, _ style: Style) {
    switch self {
    case .null: text += "null"
    case .bool(let value): text += value ? "true" : "false"
    case .number(let digits): text += digits
    case .string(let value): Self.quote(value, into: &text, style)
    case .array(let elements):
      text += "["
      for (index, element) in elements.enumerated() {
        if index > 0 { text += style == .spaced ? ", " : "," }
        element.write(to: &text, style)
      }
      text += "]"
    case .object(let members):
      text += "{"
      for (index, member) in members.enumerated() {
        if index > 0 { text += style == .spaced ? ", " : "," }
        Self.quote(member.name, into: &text, style)
        text += style == .spaced ? ": " : ":"
        member.value.write(to: &text, style)
      }
      text += "}"
    }
  }

  private static func quote(_ value: String, into text: inout String, _ style: Style) {
    text += "\""
    for scalar in value.unicodeScalars {
      switch scalar {
      case "\"": text += "\\\""
      case "\\": text += "\\\\"
      case "\n": text += "\\n"
      case "\r": text += "\\r"
      case "\t": text += "\\t"
      case "\u{8}": text += "\\b"
      case "\u{C}": text += "\\f"
      case _ where scalar.value < 0x20 || (style == .spaced && scalar.value > 0x7E):
        for unit in String(scalar).utf16 { text += "\\u" + fourHexDigits(unit) }
      default: text.unicodeScalars.append(scalar)
      }
    }
    text += "\""
  }

  private static func fourHexDigits(_ unit: UInt16) -> String { String(unit, radix: 16).rightAligned(to: 4, with: "0") }
}

// MARK: - Reading

extension JSON {
  /// The one value these bytes hold; blanks around it are allowed, anything else is an error.
  init(parsing bytes: [UInt8]) throws(JSONError) {
    guard let text = String(validating: bytes, as: UTF8.self) else { throw JSONReader([], depthMax: 0).problem("not UTF-8") }
    let hasEscapes = bytes.contains(UInt8(ascii: "\\"))
    var reader = JSONReader(hasEscapes ? Self.withoutHalfPairs(text) : bytes, depthMax: Limits.jsonDepth)
    self = try Self.value(from: &reader) ?? .null
    if reader.beginAnother() { throw reader.problem("text after the value") }
  }

  /// Istio's services accept half of a surrogate pair, which `JSONReader` refuses, so it becomes U+FFFD first.
  private static func withoutHalfPairs(_ text: String) -> [UInt8] {
    // Matches a whole pair, a lone half or any other escape. Only the lone half is captured, and only it is replaced.
    let escape = #/\\u(?i:d[89ab]..\\ud[c-f]..|(d[89a-f][0-9a-f]{2}))|\\./#.matchingSemantics(.unicodeScalar)
    return Array(text.replacing(escape) { $0.1 == nil ? $0.0 : "\\ufffd" }.utf8)
  }

  /// Returns nil at the end of an array.
  private static func value(from reader: inout JSONReader) throws(JSONError) -> JSON? {
    switch try reader.next() {
    case .null: return .null
    case .bool(let flag): return .bool(flag)
    case .number(let digits): return .number(digits)
    case .string(let text): return .string(text)
    case .beginObject: return .object(try members(from: &reader))
    case .beginArray:
      var elements: [JSON] = []
      while let element = try value(from: &reader) { elements.append(element) }
      return .array(elements)
    case .name, .end, nil: return nil
    }
  }

  /// A name given twice keeps its first place and its last value, as in JavaScript, Python and Ruby.
  private static func members(from reader: inout JSONReader) throws(JSONError) -> [Member] {
    var members: [Member] = []
    var places: [[UInt8]: Int] = [:]
    while case .name(let name) = try reader.next(), let value = try value(from: &reader) {
      if let place = places[Array(name.utf8)] {
        members[place].value = value
      } else {
        places[Array(name.utf8)] = members.count
        members.append(Member(name: name, value: value))
      }
    }
    return members
  }
}
