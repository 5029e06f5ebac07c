/// Quotes and escapes JSON strings.
public enum JSONText {
  /// A quoted string that YAML readers accept too: characters that they refuse or read as a line break are escaped.
  ///
  /// - Parameter isForPeople: also escapes characters that reorder text in a terminal; stored text never has those escapes.
  public static func append(_ text: String, to bytes: inout [UInt8], isForPeople: Bool = false) {
    bytes.append(ASCII.quote)
    let source = Array(text.utf8)
    // A run of characters that need no escape is copied in one piece.
    var plain = 0
    var index = 0
    while index < source.count {
      let byte = source[index]
      if byte >= ASCII.space && byte < ASCII.delete && byte != ASCII.quote && byte != ASCII.backslash {
        index += 1
        continue
      }
      let count =
        switch byte {
        case ..<0x80: 1
        case ..<0xE0: 2
        case ..<0xF0: 3
        default: 4
        }
      if let escape = escape(source[index..<(index + count)], isForPeople) {
        bytes += source[plain..<index]
        bytes += escape
        plain = index + count
      }
      index += count
    }
    bytes += source[plain...]
    bytes.append(ASCII.quote)
  }

  /// Returns the text as a quoted JSON string, for JSON that is built by interpolation.
  public static func quoted(_ text: String) -> String {
    var bytes: [UInt8] = []
    append(text, to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Returns the character's escape sequence, or nil if it needs none.
  private static func escape(_ character: ArraySlice<UInt8>, _ isForPeople: Bool) -> [UInt8]? {
    if character.count > 3 { return nil }
    let value = character.dropFirst().reduce(UInt32(character.first ?? 0) & [0x7F, 0x1F, 0x0F][character.count - 1]) {
      $0 << 6 | UInt32($1 & 0x3F)
    }
    switch value {
    case 0x22: return Array("\\\"".utf8)
    case 0x5C: return Array("\\\\".utf8)
    case 0x0A: return Array("\\n".utf8)
    case 0x0D: return Array("\\r".utf8)
    case 0x09: return Array("\\t".utf8)
    case 0..<0x20, 0x7F..<0xA0, 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF: break
    default: guard isForPeople, Unicode.Scalar(value)?.steersTerminals == true else { return nil }
    }
    return Array("\\u".utf8) + hexString([UInt8(truncatingIfNeeded: value >> 8), UInt8(truncatingIfNeeded: value)]).utf8
  }
}
