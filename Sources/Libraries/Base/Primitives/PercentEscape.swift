/// Percent escapes (RFC 3986 2.1): `%41` stands for the byte `A`, in URLs, forms and header fields alike.
public enum PercentEscape {
  /// The byte that the escape at `index` stands for; nil where none begins.
  public static func byte(in text: Span<UInt8>, at index: Int) -> UInt8? {
    guard index + 2 < text.count, text[index] == ASCII.percent, let high = ASCII.hexValue(text[index + 1]),
      let low = ASCII.hexValue(text[index + 2])
    else { return nil }
    return high << 4 | low
  }

  /// Percent-decodes the text, keeping any stray `%`. With `isForm`, `+` becomes a space (WHATWG URL 5.1).
  public static func decoded(_ text: some Collection<UInt8>, isForm: Bool = false) -> [UInt8] {
    let text = Array(text)
    var out: [UInt8] = []
    out.reserveCapacity(text.count)
    var at = 0
    while at < text.count {
      if let byte = byte(in: text.span, at: at) {
        out.append(byte)
        at += 3
      } else {
        out.append(isForm && text[at] == ASCII.plus ? ASCII.space : text[at])
        at += 1
      }
    }
    return out
  }

  /// Whether every `%` begins an escape.
  public static func areWhole(in text: some Collection<UInt8>) -> Bool {
    let text = Array(text)
    return text.indices.allSatisfy { text[$0] != ASCII.percent || byte(in: text.span, at: $0) != nil }
  }

  public static func append(_ byte: UInt8, to out: inout [UInt8]) {
    out.append(ASCII.percent)
    out.append(digit(byte >> 4))
    out.append(digit(byte & 15))
  }

  /// Percent-encodes the text for use as a query parameter's value.
  public static func encoded(_ text: String) -> String {
    var out: [UInt8] = []
    for byte in text.utf8 { if isUnreserved(byte) { out.append(byte) } else { append(byte, to: &out) } }
    return String(decoding: out, as: UTF8.self)
  }

  private static func digit(_ value: UInt8) -> UInt8 { value < 10 ? ASCII.zero + value : ASCII.upperA + value - 10 }

  /// Letters, digits, `-`, `.`, `_` and `~`, which mean the same with and without an escape (RFC 3986 2.3).
  public static func isUnreserved(_ byte: UInt8) -> Bool {
    switch byte {
    case ASCII.zero...ASCII.nine, ASCII.upperA...ASCII.upperZ, ASCII.lowerA...ASCII.lowerZ, ASCII.hyphen, ASCII.dot,
      ASCII.underscore, ASCII.tilde:
      true
    default: false
    }
  }
}
