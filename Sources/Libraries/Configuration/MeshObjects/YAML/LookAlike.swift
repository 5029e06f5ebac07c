import Primitives

/// A Unicode character that resembles YAML syntax or a plain space. Web pages, word processors and input methods insert these
/// unnoticed.
struct LookAlike {
  enum Kind { case space, quote, dash, punctuation }

  let kind: Kind
  private let scalar: Unicode.Scalar
  private let name: String
  private let meant: String

  init?(_ scalar: Unicode.Scalar) {
    self.scalar = scalar
    switch scalar.value {
    case 0xA0, 0x202F:
      kind = .space
      name = "a no-break space"
      meant = "a plain space"
    case 0x1680, 0x2000...0x200A, 0x205F, 0x3000:
      kind = .space
      name = "a wide space"
      meant = "a plain space"
    case 0x200B, 0x2060, 0xFEFF:
      kind = .space
      name = "an invisible character"
      meant = "nothing"
    case 0x201C...0x201F, 0xAB, 0xBB:
      kind = .quote
      name = "a typographic quote"
      meant = "\""
    case 0x2018...0x201B, 0x2039, 0x203A:
      kind = .quote
      name = "a typographic quote"
      meant = "'"
    case 0x2010...0x2015, 0x2212:
      kind = .dash
      name = "a dash"
      meant = "-"
    case 0xFF01...0xFF5E:
      // Full-width forms follow the order of ASCII.
      let plain = Unicode.Scalar(UInt8(truncatingIfNeeded: scalar.value - 0xFEE0))
      guard "\"#'*,-:[]{}|>&!".unicodeScalars.contains(plain) else { return nil }
      kind = .punctuation
      name = "a full-width '\(plain)'"
      meant = "'\(plain)'"
    default: return nil
    }
  }

  /// The error message, such as `a no-break space (U+00A0) stands here: use a plain space`.
  var words: String {
    let code = String(scalar.value, radix: 16, uppercase: true)
    return "\(name) (U+\(code.rightAligned(to: 4, with: "0"))) stands here: use \(meant)"
  }

  // MARK: In scalars without quotes

  /// Reports a look-alike character at either end of an unquoted key, where it is never intended.
  static func problem(ofKey text: String) -> String? {
    guard isSuspect(text) else { return nil }
    return [text.unicodeScalars.first, text.unicodeScalars.last].lazy.compactMap { $0.flatMap(LookAlike.init) }.first?.words
  }

  /// Reports look-alike spaces or quotes around an unquoted value.
  static func problem(ofValue text: String) -> String? {
    guard isSuspect(text), let first = text.unicodeScalars.first, let last = text.unicodeScalars.last else { return nil }
    let opening = LookAlike(first)
    let closing = LookAlike(last)
    if let space = [opening, closing].lazy.compactMap(\.self).first(where: { $0.kind == .space }) { return space.words }
    guard let opening, opening.kind == .quote, closing?.kind == .quote, text.unicodeScalars.count > 1 else { return nil }
    return opening.words + ", or put the whole in plain quotes where these belong to the text"
  }

  /// A hint for when a look-alike character made an expected list or mapping parse as a string.
  static func hint(in node: YAMLNode) -> String? {
    guard case .string(let text) = node.value else { return nil }
    return text.unicodeScalars.lazy.compactMap(LookAlike.init).first { $0.kind != .quote }?.words
  }

  private static func isSuspect(_ text: String) -> Bool { (text.utf8.first ?? 0) >= 0x80 || (text.utf8.last ?? 0) >= 0x80 }
}
