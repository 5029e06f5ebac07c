/// A pull parser for JSON (RFC 8259). It checks the grammar, and leaves building values to the caller.
public struct JSONReader {
  public enum Event: Hashable, Sendable {
    case null
    case bool(Bool)
    /// The number's original text, which the caller converts to the type it needs.
    case number(String)
    case string(String)
    /// The name of the member whose value comes next.
    case name(String)
    case beginObject
    case beginArray
    /// The end of the innermost object or array.
    case end
  }

  private enum Place { case value, firstItem, firstName, afterValue }

  private let bytes: [UInt8]
  private let depthMax: Int
  private var position = 0
  private var place = Place.value
  /// The stack of open containers, outermost first: true for an object, false for an array.
  private var isObject: [Bool] = []
  /// Where the latest event begins.
  public private(set) var offset = 0

  /// - Parameters:
  ///   - bytes: valid UTF-8.
  ///   - depthMax: the maximum nesting depth of arrays and objects.
  public init(_ bytes: [UInt8], depthMax: Int) {
    self.bytes = bytes
    self.depthMax = depthMax
  }

  /// The next event; nil when the value is whole.
  public mutating func next() throws(JSONError) -> Event? {
    skipBlanks()
    offset = position
    switch place {
    case .value: return try value()
    case .firstItem: return following == ASCII.rightBracket ? end() : try value()
    case .firstName: return following == ASCII.rightBrace ? end() : try name()
    case .afterValue:
      guard let isObject = isObject.last else { return nil }
      if following == (isObject ? ASCII.rightBrace : ASCII.rightBracket) { return end() }
      guard following == ASCII.comma else { throw problem(isObject ? "',' or '}' is expected" : "',' or ']' is expected") }
      position += 1
      skipBlanks()
      offset = position
      return isObject ? try name() : try value()
    }
  }

  /// Prepares to read another top-level value. Returns false if none follows.
  public mutating func beginAnother() -> Bool {
    skipBlanks()
    guard following != nil else { return false }
    place = .value
    return true
  }

  /// Reads the next value as a string.
  public mutating func text() throws(JSONError) -> String {
    guard case .string(let text)? = try next() else { throw problem("a text is expected") }
    return text
  }

  /// The whole number that comes next.
  public mutating func unsigned() throws(JSONError) -> UInt64 {
    guard case .number(let digits)? = try next(), let number = parseDecimal(digits.utf8) else {
      throw problem("a whole number is expected")
    }
    return number
  }

  /// Passes over the value that comes next.
  public mutating func skipValue() throws(JSONError) {
    var depth = 0
    repeat {
      switch try next() {
      case .beginObject?, .beginArray?: depth += 1
      case .end?: depth -= 1
      case nil: return
      default: break
      }
    } while depth > 0
  }

  // MARK: Values

  private mutating func value() throws(JSONError) -> Event {
    guard let byte = following else { throw problem("the text ends early") }
    place = .afterValue
    switch byte {
    case ASCII.leftBrace: return try begin(isObject: true)
    case ASCII.leftBracket: return try begin(isObject: false)
    case ASCII.quote: return .string(try string())
    case UInt8(ascii: "t"): return try word("true", .bool(true))
    case ASCII.lowerF: return try word("false", .bool(false))
    case UInt8(ascii: "n"): return try word("null", .null)
    case ASCII.hyphen, ASCII.zero...ASCII.nine: return try number()
    default: throw problem("a value is expected")
    }
  }

  private mutating func begin(isObject: Bool) throws(JSONError) -> Event {
    guard self.isObject.count < depthMax else { throw problem("nested more than \(depthMax) levels deep") }
    position += 1
    self.isObject.append(isObject)
    place = isObject ? .firstName : .firstItem
    return isObject ? .beginObject : .beginArray
  }

  private mutating func end() -> Event {
    position += 1
    isObject.removeLast()
    place = .afterValue
    return .end
  }

  private mutating func name() throws(JSONError) -> Event {
    guard following == ASCII.quote else { throw problem("a name in quotes is expected") }
    let name = try string()
    skipBlanks()
    guard following == ASCII.colon else { throw problem("':' is expected") }
    position += 1
    place = .value
    return .name(name)
  }

  private mutating func word(_ text: String, _ event: Event) throws(JSONError) -> Event {
    guard bytes[position...].starts(with: text.utf8) else { throw problem("a value is expected") }
    position += text.utf8.count
    return event
  }

  /// RFC 8259, section 6.
  private mutating func number() throws(JSONError) -> Event {
    if following == ASCII.hyphen { position += 1 }
    let whole = digits()
    // The integer part needs a digit, and may begin with 0 only if that is its only digit.
    guard whole > 0, whole == 1 || bytes[position - whole] != ASCII.zero else { throw problem("not a number") }
    if following == ASCII.dot {
      position += 1
      guard digits() > 0 else { throw problem("not a number") }
    }
    if following == UInt8(ascii: "e") || following == UInt8(ascii: "E") {
      position += 1
      if following == ASCII.plus || following == ASCII.hyphen { position += 1 }
      guard digits() > 0 else { throw problem("not a number") }
    }
    return .number(String(decoding: bytes[offset..<position], as: UTF8.self))
  }

  private mutating func digits() -> Int {
    let start = position
    while let byte = following, ASCII.isDigit(byte) { position += 1 }
    return position - start
  }

  // MARK: Strings

  private mutating func string() throws(JSONError) -> String {
    position += 1
    let start = plainRun()
    // Most strings have no escape, and are taken as they stand.
    if following == ASCII.quote {
      position += 1
      return String(decoding: bytes[start..<(position - 1)], as: UTF8.self)
    }
    var text = Array(bytes[start..<position])
    while let byte = following {
      switch byte {
      case ASCII.quote:
        position += 1
        return String(decoding: text, as: UTF8.self)
      case ASCII.backslash:
        position += 1
        text += UTF8.encode(try escape()).map(Array.init) ?? []
      case 0..<ASCII.space: throw problem("a control character in a string")
      default:
        let start = plainRun()
        text += bytes[start..<position]
      }
    }
    throw problem("the text ends within a string")
  }

  /// Skips a run of unescaped characters, and returns its start.
  private mutating func plainRun() -> Int {
    let start = position
    while let byte = following, byte != ASCII.quote, byte != ASCII.backslash, byte >= ASCII.space { position += 1 }
    return start
  }

  private mutating func escape() throws(JSONError) -> Unicode.Scalar {
    guard let byte = following else { throw problem("the text ends within a string") }
    position += 1
    switch byte {
    case ASCII.quote, ASCII.backslash, ASCII.slash: return Unicode.Scalar(byte)
    case UInt8(ascii: "b"): return "\u{8}"
    case ASCII.lowerF: return "\u{C}"
    case UInt8(ascii: "n"): return "\n"
    case UInt8(ascii: "r"): return "\r"
    case UInt8(ascii: "t"): return "\t"
    case UInt8(ascii: "u"): return try escapedScalar()
    default: throw problem("an escape that JSON does not have")
    }
  }

  private mutating func escapedScalar() throws(JSONError) -> Unicode.Scalar {
    let first = try codeUnit()
    if let scalar = Unicode.Scalar(first) { return scalar }
    guard (0xD800..<0xDC00).contains(first), following == ASCII.backslash else { throw problem("half of a surrogate pair") }
    position += 1
    guard following == UInt8(ascii: "u") else { throw problem("half of a surrogate pair") }
    position += 1
    let second = try codeUnit()
    guard (0xDC00..<0xE000).contains(second),
      let scalar = Unicode.Scalar(0x10000 + (first - 0xD800) << 10 + (second - 0xDC00))
    else { throw problem("half of a surrogate pair") }
    return scalar
  }

  private mutating func codeUnit() throws(JSONError) -> UInt32 {
    var unit: UInt32 = 0
    for _ in 0..<4 {
      guard let byte = following, let digit = ASCII.hexValue(byte) else {
        throw problem("four hexadecimal digits are expected")
      }
      unit = unit << 4 | UInt32(digit)
      position += 1
    }
    return unit
  }

  // MARK: Bytes

  private var following: UInt8? { position < bytes.count ? bytes[position] : nil }

  private mutating func skipBlanks() {
    while let byte = following,
      byte == ASCII.space || byte == ASCII.newline || byte == ASCII.carriageReturn || byte == ASCII.tab
    { position += 1 }
  }

  /// Creates an error at the current position.
  public func problem(_ reason: String) -> JSONError { JSONError(reason, at: position) }
}
