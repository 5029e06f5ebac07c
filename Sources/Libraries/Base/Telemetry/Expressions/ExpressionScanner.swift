import Primitives

/// The tokeniser for CEL expressions.
struct ExpressionScanner {
  private let bytes: [UInt8]
  private var position = 0

  init(_ text: String) { bytes = Array(text.utf8) }

  var isAtEnd: Bool {
    mutating get {
      skipBlanks()
      return position == bytes.count
    }
  }

  /// The upcoming input, quoted for an error message.
  var nextText: String { "'\(String(decoding: bytes[position...].prefix(12), as: UTF8.self))'" }

  func failure(_ reason: String) -> AttributeExpressionError {
    AttributeExpressionError(description: "\(reason) (at character \(min(position, bytes.count) + 1))")
  }

  /// For valid syntax that cannot be evaluated.
  func unsupported(_ reason: String) -> AttributeExpressionError {
    var error = failure(reason)
    error.isOfSyntax = false
    return error
  }

  private mutating func skipBlanks() {
    while position < bytes.count, [ASCII.space, ASCII.tab, ASCII.newline, ASCII.carriageReturn].contains(bytes[position]) {
      position += 1
    }
  }

  mutating func take(_ sign: String) -> Bool {
    skipBlanks()
    guard bytes[position...].starts(with: sign.utf8) else { return false }
    position += sign.utf8.count
    return true
  }

  mutating func take(oneOf signs: String) -> Character? { signs.first { take(String($0)) } }

  /// Consumes `word` only if it is a whole word and not the prefix of a longer one.
  mutating func take(word: String) -> Bool {
    let before = position
    if name() == word { return true }
    position = before
    return false
  }

  private static func isLetter(_ byte: UInt8) -> Bool {
    (ASCII.lowerA...ASCII.lowerZ).contains(byte | 0x20) || byte == ASCII.underscore
  }
  mutating func name() -> String? {
    skipBlanks()
    let start = position
    while position < bytes.count, Self.isLetter(bytes[position]) || (position > start && ASCII.isDigit(bytes[position])) {
      position += 1
    }
    return position == start ? nil : String(decoding: bytes[start..<position], as: UTF8.self)
  }

  /// Scans a dotted name, such as `request.path`.
  mutating func path() -> String? {
    guard var path = name() else { return nil }
    while true {
      let before = position
      guard take("."), let next = name() else {
        position = before
        return path
      }
      path += "." + next
    }
  }

  /// Scans a map key that lacks quotes, such as `[x-user]`, which CEL would read as a subtraction of unknown names.
  mutating func unquotedKey() -> String? {
    var ahead = self
    guard ahead.take("["), var key = ahead.name() else { return nil }
    while ahead.take("-"), let word = ahead.name() { key += "-" + word }
    guard ahead.take("]") else { return nil }
    self = ahead
    return key
  }

  mutating func number() throws(AttributeExpressionError) -> AttributeValue? {
    skipBlanks()
    let start = position
    while position < bytes.count, ASCII.isDigit(bytes[position]) { position += 1 }
    guard position > start else { return nil }
    let hasFraction = position + 1 < bytes.count && bytes[position] == ASCII.dot && ASCII.isDigit(bytes[position + 1])
    let isWhole = !hasFraction
    if hasFraction {
      position += 1
      while position < bytes.count, ASCII.isDigit(bytes[position]) { position += 1 }
    }
    let text = String(decoding: bytes[start..<position], as: UTF8.self)
    // CEL marks unsigned integers with the suffix `u`.
    if isWhole, position < bytes.count, bytes[position] | 0x20 == UInt8(ascii: "u") { position += 1 }
    if position < bytes.count, Self.isLetter(bytes[position]) { throw failure("a number ends with a letter") }
    let value = isWhole ? Int64(text).map { AttributeValue.int($0) } : Double(text).map { .double($0) }
    guard let value else { throw failure("\(text.prefix(40)) is too large") }
    return value
  }

  /// Scans a string in single or double quotes. With the prefix `r` it is raw, so backslashes are literal.
  mutating func string() throws(AttributeExpressionError) -> String? {
    skipBlanks()
    var start = position
    let isRaw =
      start + 1 < bytes.count && bytes[start] | 0x20 == UInt8(ascii: "r")
      && [ASCII.quote, ASCII.apostrophe].contains(bytes[start + 1])
    if isRaw { start += 1 }
    guard start < bytes.count, [ASCII.quote, ASCII.apostrophe].contains(bytes[start]) else { return nil }
    let quote = bytes[start]
    position = start + 1
    var text: [UInt8] = []
    while position < bytes.count {
      let byte = bytes[position]
      position += 1
      if byte == quote { return String(decoding: text, as: UTF8.self) }
      if byte == ASCII.backslash, !isRaw { text += try escaped() } else { text.append(byte) }
    }
    throw failure("a text has no closing quote")
  }

  private mutating func escaped() throws(AttributeExpressionError) -> [UInt8] {
    guard position < bytes.count else { throw failure("a text has no closing quote") }
    let letter = bytes[position]
    position += 1
    switch letter {
    case ASCII.backslash, ASCII.quote, ASCII.apostrophe, ASCII.backtick, ASCII.questionMark: return [letter]
    case UInt8(ascii: "n"): return [ASCII.newline]
    case UInt8(ascii: "r"): return [ASCII.carriageReturn]
    case UInt8(ascii: "t"): return [ASCII.tab]
    case UInt8(ascii: "x"), UInt8(ascii: "u"):
      let digits = bytes[position...].prefix(letter == UInt8(ascii: "x") ? 2 : 4)
      guard digits.count == (letter == UInt8(ascii: "x") ? 2 : 4),
        digits.allSatisfy({ $0 < 0x80 && Character(UnicodeScalar($0)).isHexDigit }),
        let code = UInt32(String(decoding: digits, as: UTF8.self), radix: 16), let scalar = UnicodeScalar(code)
      else { throw failure("\\x and \\u are followed by two and four hexadecimal digits") }
      position += digits.count
      return Array(String(Character(scalar)).utf8)
    default: throw failure("unknown escape in a text; write \\\\ for a backslash")
    }
  }

  /// `1h2m3.5s`, in nanoseconds.
  static func duration(_ text: String) -> Int64? {
    let units: [Substring: Double] = ["ns": 1, "us": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3600e9]
    return DurationForm.value(of: text, units: units).flatMap { Int64(exactly: $0.rounded()) }
  }
}
