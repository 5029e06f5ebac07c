import Primitives

/// What an untagged plain scalar means: YAML 1.2's core schema with the boolean words of YAML 1.1 that Kubernetes keeps.
///
/// Forms that parsers disagree about (`0755`, `1_000`, `.inf`, dates) stay strings, so a field that wants a number refuses them.
enum ScalarResolution {
  static func plain(_ text: String) -> YAMLNode.Value {
    guard let first = text.utf8.first else { return .null }
    switch first {
    case ASCII.plus, ASCII.hyphen, ASCII.dot, ASCII.zero...ASCII.nine:
      if let integer = integer(text) { return .int(integer) }
      return number(text).map { .double($0) } ?? .string(text)
    case ASCII.tilde: return text == "~" ? .null : .string(text)
    // Every keyword in `word` starts with F, N, O, T or Y and has at most five letters, which rules out most strings.
    case ASCII.upperF, UInt8(ascii: "N"), UInt8(ascii: "O"), UInt8(ascii: "T"), UInt8(ascii: "Y"), ASCII.lowerF,
      UInt8(ascii: "n"), UInt8(ascii: "o"), UInt8(ascii: "t"), UInt8(ascii: "y"):
      return text.utf8.count > 5 ? .string(text) : word(text) ?? .string(text)
    default: return .string(text)
    }
  }

  private static func word(_ text: String) -> YAMLNode.Value? {
    switch text {
    case "null", "Null", "NULL": .null
    case "true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON": .bool(true)
    case "false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF": .bool(false)
    default: nil
    }
  }

  /// A tagged scalar, or nil when the text does not fit the tag or the tag is unknown.
  static func tagged(_ text: String, tag: String) -> YAMLNode.Value? {
    switch tag {
    case "!", "tag:yaml.org,2002:str": return .string(text)
    case "tag:yaml.org,2002:null": if case .null = plain(text) { return .null }
    case "tag:yaml.org,2002:bool": if case .bool(let value) = plain(text) { return .bool(value) }
    case "tag:yaml.org,2002:int": return integer(text).map { .int($0) }
    case "tag:yaml.org,2002:float": return (number(text) ?? integer(text).map { Double($0) }).map { .double($0) }
    default: break
    }
    return nil
  }

  static func integer(_ text: String) -> Int64? {
    var digits = text.utf8[...]
    let negative = digits.first == ASCII.hyphen
    if negative || digits.first == ASCII.plus { digits = digits.dropFirst() }
    if digits.count > 1 && digits.first == ASCII.zero { return prefixed(digits.dropFirst(), negative: negative) }
    guard let magnitude = parseDecimal(digits, max: UInt64(Int64.max)) else { return nil }
    return negative ? -Int64(magnitude) : Int64(magnitude)
  }

  /// Parses a `0x` or `0o` integer from the text after the leading zero.
  private static func prefixed(_ rest: Substring.UTF8View.SubSequence, negative: Bool) -> Int64? {
    let radix: UInt64
    switch rest.first {
    case UInt8(ascii: "x"): radix = 16
    case UInt8(ascii: "o"): radix = 8
    default: return nil
    }
    let digits = rest.dropFirst()
    guard !digits.isEmpty, digits.count <= 22 else { return nil }
    var value: UInt64 = 0
    for byte in digits {
      guard let digit = ASCII.hexValue(byte), UInt64(digit) < radix else { return nil }
      let (product, overflow) = value.multipliedReportingOverflow(by: radix)
      if overflow { return nil }
      value = product | UInt64(digit)
    }
    guard let magnitude = Int64(exactly: value) else { return nil }
    return negative ? -magnitude : magnitude
  }

  static func number(_ text: String) -> Double? {
    var rest = text.utf8[...]
    guard rest.count <= 64 else { return nil }
    if rest.first == ASCII.hyphen || rest.first == ASCII.plus { rest = rest.dropFirst() }
    let whole = rest.prefix(while: ASCII.isDigit)
    rest = rest.dropFirst(whole.count)
    if whole.count > 1 && whole.first == ASCII.zero { return nil }
    var fractionDigits = 0
    if rest.first == ASCII.dot {
      let fraction = rest.dropFirst().prefix(while: ASCII.isDigit)
      fractionDigits = fraction.count
      rest = rest.dropFirst(1 + fractionDigits)
    }
    guard whole.count + fractionDigits > 0 else { return nil }
    if rest.first == UInt8(ascii: "e") || rest.first == UInt8(ascii: "E") {
      rest = rest.dropFirst()
      if rest.first == ASCII.hyphen || rest.first == ASCII.plus { rest = rest.dropFirst() }
      guard !rest.isEmpty, rest.allSatisfy(ASCII.isDigit) else { return nil }
      rest = rest.dropFirst(rest.count)
    }
    guard rest.isEmpty, let value = Double(text), value.isFinite else { return nil }
    return value
  }
}
