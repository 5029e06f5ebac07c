/// Names and classes of bytes. ASCII only: Unicode folding and equivalence are security bugs in a proxy.
public enum ASCII {
  public static func isLowerAlphanumeric(_ b: UInt8) -> Bool { isDigit(b) || (b >= lowerA && b <= lowerZ) }
  public static func isDigit(_ b: UInt8) -> Bool { b >= zero && b <= nine }
  @inlinable public static func lowercased(_ b: UInt8) -> UInt8 { b >= upperA && b <= upperZ ? b | 0x20 : b }
  /// The value of a hexadecimal digit in either case.
  @inlinable public static func hexValue(_ b: UInt8) -> UInt8? {
    switch b {
    case zero...nine: b - zero
    case lowerA...lowerF: b - lowerA + 10
    case upperA...upperF: b - upperA + 10
    default: nil
    }
  }
  /// The value of at most sixteen hexadecimal digits in either case.
  @inlinable public static func hexNumber(_ digits: some Sequence<UInt8>) -> UInt64? {
    digits.reduce(0) { number, byte in number.flatMap { high in hexValue(byte).map { high << 4 | UInt64($0) } } }
  }
  @inlinable public static func lowerHexValue(_ b: UInt8) -> UInt8? { lowercased(b) == b ? hexValue(b) : nil }

  @_transparent public static var tab: UInt8 { 0x09 }
  @_transparent public static var newline: UInt8 { 0x0A }
  @_transparent public static var carriageReturn: UInt8 { 0x0D }
  @_transparent public static var space: UInt8 { 0x20 }
  @_transparent public static var exclamationMark: UInt8 { 0x21 }
  @_transparent public static var quote: UInt8 { 0x22 }
  @_transparent public static var hash: UInt8 { 0x23 }
  @_transparent public static var dollar: UInt8 { 0x24 }
  @_transparent public static var percent: UInt8 { 0x25 }
  @_transparent public static var ampersand: UInt8 { 0x26 }
  @_transparent public static var apostrophe: UInt8 { 0x27 }
  @_transparent public static var leftParenthesis: UInt8 { 0x28 }
  @_transparent public static var rightParenthesis: UInt8 { 0x29 }
  @_transparent public static var asterisk: UInt8 { 0x2A }
  @_transparent public static var plus: UInt8 { 0x2B }
  @_transparent public static var comma: UInt8 { 0x2C }
  @_transparent public static var hyphen: UInt8 { 0x2D }
  @_transparent public static var dot: UInt8 { 0x2E }
  @_transparent public static var slash: UInt8 { 0x2F }
  @_transparent public static var zero: UInt8 { 0x30 }
  @_transparent public static var nine: UInt8 { 0x39 }
  @_transparent public static var colon: UInt8 { 0x3A }
  @_transparent public static var semicolon: UInt8 { 0x3B }
  @_transparent public static var lessThan: UInt8 { 0x3C }
  @_transparent public static var equals: UInt8 { 0x3D }
  @_transparent public static var greaterThan: UInt8 { 0x3E }
  @_transparent public static var questionMark: UInt8 { 0x3F }
  @_transparent public static var at: UInt8 { 0x40 }
  @_transparent public static var upperA: UInt8 { 0x41 }
  @_transparent public static var upperF: UInt8 { 0x46 }
  @_transparent public static var upperZ: UInt8 { 0x5A }
  @_transparent public static var leftBracket: UInt8 { 0x5B }
  @_transparent public static var backslash: UInt8 { 0x5C }
  @_transparent public static var rightBracket: UInt8 { 0x5D }
  @_transparent public static var underscore: UInt8 { 0x5F }
  @_transparent public static var backtick: UInt8 { 0x60 }
  @_transparent public static var lowerA: UInt8 { 0x61 }
  @_transparent public static var lowerF: UInt8 { 0x66 }
  @_transparent public static var lowerZ: UInt8 { 0x7A }
  @_transparent public static var leftBrace: UInt8 { 0x7B }
  @_transparent public static var rightBrace: UInt8 { 0x7D }
  @_transparent public static var tilde: UInt8 { 0x7E }
  @_transparent public static var delete: UInt8 { 0x7F }
}
