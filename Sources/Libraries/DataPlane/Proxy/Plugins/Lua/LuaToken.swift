import Primitives

/// A Lua token, with just enough detail to find the identifiers that a script uses.
enum LuaToken: Hashable {
  /// An identifier, a keyword or part of a number.
  case name(String)
  /// A string literal, with its escape sequences undecoded.
  case string(String)
  case sign(Unicode.Scalar)

  /// Tokenises the source, skipping whitespace and comments.
  static func all(of source: String) -> [LuaToken] {
    var rest = Array(source.utf8)[...]
    var tokens: [LuaToken] = []
    while let byte = rest.first {
      if rest.starts(with: "--".utf8) {
        rest.removeFirst(2)
        if longString(&rest) == nil { rest = rest.drop { $0 != UInt8(ascii: "\n") } }
      } else if let text = longString(&rest) ?? quotedString(&rest) {
        tokens.append(.string(String(decoding: text, as: UTF8.self)))
      } else if isOfName(byte) {
        let name = rest.prefix(while: isOfName)
        rest.removeFirst(name.count)
        tokens.append(.name(String(decoding: name, as: UTF8.self)))
      } else {
        rest.removeFirst()
        if byte > UInt8(ascii: " ") { tokens.append(.sign(Unicode.Scalar(byte))) }
      }
    }
    return tokens
  }

  private static func isOfName(_ byte: UInt8) -> Bool {
    ASCII.isLowerAlphanumeric(ASCII.lowercased(byte)) || byte == UInt8(ascii: "_") || byte >= 0x80
  }

  /// `[[text]]`, with any number of `=` between the brackets.
  private static func longString(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard rest.first == UInt8(ascii: "[") else { return nil }
    let level = rest.dropFirst().prefix { $0 == UInt8(ascii: "=") }
    guard rest[level.endIndex...].first == UInt8(ascii: "[") else { return nil }
    let text = rest[(level.endIndex + 1)...]
    let close = [UInt8(ascii: "]")] + level + [UInt8(ascii: "]")]
    let end = text.indices.first { text[$0...].starts(with: close) } ?? text.endIndex
    rest = text[end...].dropFirst(close.count)
    return text[..<end]
  }

  private static func quotedString(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard let quote = rest.first, quote == UInt8(ascii: "'") || quote == UInt8(ascii: "\"") else { return nil }
    var end = rest.startIndex + 1
    while end < rest.endIndex, rest[end] != quote { end += rest[end] == UInt8(ascii: "\\") ? 2 : 1 }
    let text = rest[(rest.startIndex + 1)..<min(end, rest.endIndex)]
    rest = rest[text.endIndex...].dropFirst()
    return text
  }
}
