import Primitives

/// CGI, WSGI and PHP turn the punctuation of a field's name into `_`, so `x-user`, `X_User` and `x.user` are one field to them.
public enum HeaderSpellings {
  @inline(__always) private static func fold(_ byte: UInt8) -> UInt8 {
    let lower = ASCII.lowercased(byte)
    return ASCII.isLowerAlphanumeric(lower) ? lower : ASCII.hyphen
  }

  public static func areSame(_ one: Span<UInt8>, _ other: [UInt8]) -> Bool {
    one.count == other.count && begins(one, with: other)
  }

  public static func begins(_ name: Span<UInt8>, with prefix: [UInt8]) -> Bool {
    guard name.count >= prefix.count else { return false }
    for index in prefix.indices where fold(name[index]) != fold(prefix[index]) { return false }
    return true
  }
}

extension HeaderBlock {
  /// Removes the header and its variants in case or punctuation, such as `X_User`. Framing headers are kept.
  public mutating func removeSpellings(of name: [UInt8]) {
    removeAll { field, sent in HeaderSpellings.areSame(sent, name) && !field.known.isFraming }
  }

  /// Removes headers that an application could confuse with `name`, except `name` itself and known headers.
  public mutating func removeOtherSpellings(of name: [UInt8]) {
    removeAll { field, sent in
      field.known == .other && HeaderSpellings.areSame(sent, name) && !Bytes.equalIgnoringCase(sent, lowercased: name.span)
    }
  }

  public func containsSpelling(of name: [UInt8]) -> Bool {
    let text = bytes
    for field in fields where !field.isRemoved && HeaderSpellings.areSame(text.span.extracting(field.name), name) {
      return true
    }
    return false
  }
}
