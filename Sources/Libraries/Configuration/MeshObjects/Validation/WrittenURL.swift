import Primitives

/// A URL as Istio's admission reads it: anything with a scheme, or an absolute path (Go, `url.ParseRequestURI`).
struct WrittenURL {
  /// In lower case; empty without one.
  let scheme: String
  /// Whether the userinfo before `@` has invalid characters, which earlier releases accepted.
  private(set) var hasInvalidUser = false

  /// Fails if the text is not a URL.
  init?(_ text: String) {
    guard !text.isEmpty, text.utf8.allSatisfy({ $0 >= ASCII.space && $0 != ASCII.delete }) else { return nil }
    guard let (scheme, rest) = Self.split(text) else { return nil }
    self.scheme = scheme
    let path = rest.prefix { $0 != ASCII.questionMark }
    guard path.first == ASCII.slash else {
      if scheme.isEmpty { return nil }
      return
    }
    guard !scheme.isEmpty, path.starts(with: [ASCII.slash, ASCII.slash]) else {
      if !PercentEscape.areWhole(in: path) { return nil }
      return
    }
    let authority = path.dropFirst(2).prefix { $0 != ASCII.slash }
    let host = authority.lastIndex(of: ASCII.at).map { authority[authority.index(after: $0)...] } ?? authority
    guard Self.isHost(host), PercentEscape.areWhole(in: path[authority.endIndex...]) else { return nil }
    let user = authority[..<host.startIndex]
    let isPart: (UInt8) -> Bool = { ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) || "-._:~!$&'()*+,;=%@".utf8.contains($0) }
    hasInvalidUser = !user.allSatisfy(isPart) || !PercentEscape.areWhole(in: user)
  }

  /// Splits off the URL scheme. Returns nil if the text has a colon with no scheme before it.
  private static func split(_ text: String) -> (scheme: String, rest: Substring.UTF8View)? {
    let bytes = text[...].utf8
    let isPart: (UInt8) -> Bool = {
      ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) || [ASCII.plus, ASCII.hyphen, ASCII.dot].contains($0)
    }
    let name = bytes.prefix(while: isPart)
    guard name.endIndex < bytes.endIndex, bytes[name.endIndex] == ASCII.colon else { return ("", bytes) }
    guard let first = name.first else { return nil }
    if !(ASCII.lowerA...ASCII.lowerZ).contains(ASCII.lowercased(first)) { return ("", bytes) }
    return (String(decoding: name.map(ASCII.lowercased), as: UTF8.self), bytes[bytes.index(after: name.endIndex)...])
  }

  /// Whether the text is a valid host name or IP address, with an optional port.
  private static func isHost(_ host: Substring.UTF8View) -> Bool {
    var name = host
    var port = host[host.endIndex...]
    if host.first == ASCII.leftBracket {
      guard let end = host.lastIndex(of: ASCII.rightBracket) else { return false }
      name = host[...end]
      port = host[host.index(after: end)...]
    } else if let colon = host.lastIndex(of: ASCII.colon) {
      name = host[..<colon]
      port = host[colon...]
    }
    guard port.isEmpty || (port.first == ASCII.colon && port.dropFirst().allSatisfy(ASCII.isDigit)) else { return false }
    let marks = Set("-_.~!$&'()*+,;=:[]<>\"%".utf8)
    return name.allSatisfy { $0 >= 0x80 || ASCII.isLowerAlphanumeric(ASCII.lowercased($0)) || marks.contains($0) }
  }
}
