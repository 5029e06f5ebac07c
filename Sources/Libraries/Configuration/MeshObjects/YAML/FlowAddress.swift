import Primitives

/// Repairs unquoted IPv6 prefixes such as `2001:db8::` in YAML flow sequences, so that they parse as strings.
///
/// libyaml reads `[2001:db8::]` as a key without value and refuses it; the reader of Kubernetes and Istio takes it as a
/// string. So on a line that libyaml refuses, such words are quoted and the source is read again.
enum FlowAddress {
  /// The maximum number of lines repaired in one source.
  static let repairsMax = 8

  /// Quotes bare words of hexadecimal digits and colons that end in `::` before `,` or `]`; false when the line has none.
  static func quote(in text: inout [UInt8], line: Int) -> Bool {
    guard let range = range(ofLine: line, in: text) else { return false }
    var repaired: [UInt8] = []
    var found = false
    var word: [UInt8] = []
    for byte in text[range] {
      if byte == ASCII.colon || ASCII.hexValue(byte) != nil {
        word.append(byte)
        continue
      }
      let isPrefix =
        word.count > 2 && word.suffix(2).elementsEqual([ASCII.colon, ASCII.colon])
        && (byte == ASCII.comma || byte == ASCII.rightBracket)
      let beginsItem = repaired.last.map { $0 == ASCII.leftBracket || $0 == ASCII.comma || $0 == ASCII.space } ?? false
      repaired += isPrefix && beginsItem ? [ASCII.quote] + word + [ASCII.quote] : word
      found = found || (isPrefix && beginsItem)
      word.removeAll()
      repaired.append(byte)
    }
    guard found else { return false }
    text.replaceSubrange(range, with: repaired + word)
    return true
  }

  private static func range(ofLine line: Int, in text: [UInt8]) -> Range<Int>? {
    var start = 0
    for _ in 1..<max(1, line) {
      guard let end = text[start...].firstIndex(of: ASCII.newline) else { return nil }
      start = end + 1
    }
    return start..<(text[start...].firstIndex(of: ASCII.newline) ?? text.count)
  }
}
