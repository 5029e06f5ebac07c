/// Base64 (RFC 4648).
public enum Base64 {
  public enum Alphabet: Sendable {
    /// Section 4, with padding.
    case standard
    /// Section 5, without padding, as JSON Web Tokens have it (RFC 7515 2).
    case url
  }

  /// Returns nil if the text is not valid in this alphabet.
  public static func decode(_ text: Span<UInt8>, _ alphabet: Alphabet = .standard) -> [UInt8]? {
    var digits = text.count
    if alphabet == .standard {
      guard digits % 4 == 0 else { return nil }
      for _ in 0..<2 where digits > 0 && text[digits - 1] == ASCII.equals { digits -= 1 }
    }
    guard digits % 4 != 1 else { return nil }
    var result: [UInt8] = []
    result.reserveCapacity(digits * 3 / 4)
    var buffer: UInt32 = 0
    var bits = 0
    for index in 0..<digits {
      guard let value = value(text[index], alphabet) else { return nil }
      buffer = (buffer << 6 | UInt32(value)) & 0xFFF
      bits += 6
      if bits >= 8 {
        bits -= 8
        result.append(UInt8(truncatingIfNeeded: buffer >> UInt32(bits)))
      }
    }
    // In base64url the leftover bits must be zero, so that each value has only one encoding.
    return alphabet == .standard || buffer & (1 << UInt32(bits) - 1) == 0 ? result : nil
  }

  public static func decode(_ text: String, _ alphabet: Alphabet = .standard) -> [UInt8]? {
    decode(Array(text.utf8).span, alphabet)
  }

  /// Decodes standard or URL-safe Base64, with or without padding. Issuers publish JWK values in all four forms.
  public static func decode(anyForm text: String) -> [UInt8]? {
    var digits: [UInt8] = text.utf8.map { digit in
      switch digit {
      case ASCII.hyphen: ASCII.plus
      case ASCII.underscore: ASCII.slash
      default: digit
      }
    }
    while digits.count % 4 != 0 { digits.append(ASCII.equals) }
    return decode(digits.span)
  }

  public static func encode(_ bytes: Span<UInt8>, _ alphabet: Alphabet = .standard) -> [UInt8] {
    let digits = alphabet == .standard ? standardDigits : urlDigits
    var result: [UInt8] = []
    result.reserveCapacity((bytes.count + 2) / 3 * 4)
    var buffer: UInt32 = 0
    var bits = 0
    for index in 0..<bytes.count {
      buffer = (buffer << 8 | UInt32(bytes[index])) & 0xFFFF
      bits += 8
      while bits >= 6 {
        bits -= 6
        result.append(digits[Int(buffer >> UInt32(bits) & 0x3F)])
      }
    }
    if bits > 0 { result.append(digits[Int(buffer << UInt32(6 - bits) & 0x3F)]) }
    if alphabet == .standard { while result.count % 4 != 0 { result.append(ASCII.equals) } }
    return result
  }

  public static func encode(_ bytes: [UInt8], _ alphabet: Alphabet = .standard) -> String {
    String(decoding: encode(bytes.span, alphabet), as: UTF8.self)
  }

  private static let letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
  private static let standardDigits = Array("\(letters)+/".utf8)
  private static let urlDigits = Array("\(letters)-_".utf8)

  private static func value(_ byte: UInt8, _ alphabet: Alphabet) -> UInt8? {
    switch byte {
    case ASCII.upperA...ASCII.upperZ: byte - ASCII.upperA
    case ASCII.lowerA...ASCII.lowerZ: byte - ASCII.lowerA + 26
    case ASCII.zero...ASCII.nine: byte - ASCII.zero + 52
    case ASCII.plus where alphabet == .standard, ASCII.hyphen where alphabet == .url: 62
    case ASCII.slash where alphabet == .standard, ASCII.underscore where alphabet == .url: 63
    default: nil
    }
  }
}
