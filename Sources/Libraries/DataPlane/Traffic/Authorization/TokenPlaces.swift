import HTTPCodec
import Primitives
import SnapshotModel

/// Finds and removes tokens at their locations in a request.
extension TokenRule.Location {
  func tokens(in head: borrowing RequestHead) -> [[UInt8]] {
    let bytes = head.headers.bytes
    var tokens: [[UInt8]] = []
    switch self {
    case .header(let name, let prefix):
      var cursor = 0
      while let value = head.nextHeader(named: name, from: &cursor) {
        Self.append(tokensIn: bytes.span.extracting(value), after: prefix, to: &tokens)
      }
    case .query(let name):
      guard let query = head.query else { break }
      for pair in Self.pairs(in: query, of: bytes, separator: ASCII.ampersand) where Self.isNamed(name, pair, bytes) {
        tokens.append(PercentEscape.decoded(bytes[(pair.lowerBound + name.count + 1)..<pair.upperBound]))
      }
    case .cookie(let name):
      var cursor = 0
      while let value = head.nextHeader(named: Self.cookieField, from: &cursor) {
        for pair in Self.pairs(in: value, of: bytes, separator: ASCII.semicolon) where Self.isNamed(name, pair, bytes) {
          var token = bytes[(pair.lowerBound + name.count + 1)..<pair.upperBound]
          // RFC 6265 4.1.1 allows quotes around a value.
          if token.count > 1, token.first == ASCII.quote, token.last == ASCII.quote { token = token.dropFirst().dropLast() }
          tokens.append(Array(token))
        }
      }
    }
    return tokens
  }
  private static let cookieField = Array("cookie".utf8)

  /// Removes the header or query parameter that carried a token; a cookie stays (Envoy, jwt_authn `forward`).
  func remove(from head: inout RequestHead) {
    switch self {
    case .header(let name, _): if let name = HeaderName(bytes: name) { head.headers.remove(name) }
    case .query(let name):
      if let query = head.query {
        let rest = Self.query(query, of: head.headers.bytes, without: name)
        head.setTarget(path: head.headers.copy(head.path), query: rest.isEmpty ? nil : rest)
      }
      Self.remove(name, fromOriginalPathOf: &head)
    case .cookie: break
    }
  }

  /// A route that has rewritten the path has copied the query into this header.
  private static func remove(_ name: [UInt8], fromOriginalPathOf head: inout RequestHead) {
    let bytes = head.headers.bytes
    guard let field = HeaderName(.originalPath), let value = head.headers.value(.originalPath),
      let mark = bytes[value].firstIndex(of: ASCII.questionMark)
    else { return }
    let rest = query((mark + 1)..<value.upperBound, of: bytes, without: name)
    head.headers.set(field, Array(bytes[value.lowerBound..<mark]) + (rest.isEmpty ? [] : [ASCII.questionMark] + rest))
  }

  private static func query(_ query: Range<Int>, of bytes: [UInt8], without name: [UInt8]) -> [UInt8] {
    let others = pairs(in: query, of: bytes, separator: ASCII.ampersand).filter { !isNamed(name, $0, bytes) }
    return Array(others.map { bytes[$0] }.joined(separator: [ASCII.ampersand]))
  }

  /// Finds the tokens after `prefix`, which may occur anywhere, as in `id=1,jwt=TOKEN`, or repeatedly in joined headers.
  private static func append(tokensIn text: Span<UInt8>, after prefix: [UInt8], to tokens: inout [[UInt8]]) {
    var position = 0
    while let found = end(of: prefix, in: text, from: position) {
      var start = found
      while !prefix.isEmpty, start < text.count, !isOfToken(text[start]) { start += 1 }
      position = start
      while position < text.count, isOfToken(text[position]) || text[position] == ASCII.equals { position += 1 }
      var token: [UInt8] = []
      token.append(text.extracting(start..<position))
      tokens.append(token)
      if prefix.isEmpty { return }
    }
  }

  /// The index after the next occurrence of `prefix`. At the start of the text, the prefix `Bearer` matches in any letter case.
  private static func end(of prefix: [UInt8], in text: Span<UInt8>, from position: Int) -> Int? {
    var start = position
    while start + prefix.count <= text.count {
      let rest = text.extracting(start...)
      if Bytes.hasPrefix(rest, prefix.span)
        || (start == 0 && prefix.count <= bearer.count + 1 && isBearer(prefix.span) && isBearer(rest))
      {
        return start + prefix.count
      }
      start += 1
    }
    return nil
  }

  /// The name of a scheme may have any case (RFC 9110 11.1).
  private static func isBearer(_ text: Span<UInt8>) -> Bool {
    ValueMatch.prefix(bearer).matches(text, ignoringCase: true)
      && (text.count == bearer.count || text[bearer.count] == ASCII.space)
  }
  private static let bearer = Array("bearer".utf8)

  /// Letters, digits and `-_.`.
  private static func isOfToken(_ byte: UInt8) -> Bool { PercentEscape.isUnreserved(byte) && byte != ASCII.tilde }

  /// The `name=value` pairs of a text, without blanks before them.
  private static func pairs(in range: Range<Int>, of bytes: [UInt8], separator: UInt8) -> [Range<Int>] {
    bytes[range].split(separator: separator).map { pair in
      pair.startIndex + pair.prefix { $0 == ASCII.space }.count..<pair.endIndex
    }
  }

  private static func isNamed(_ name: [UInt8], _ pair: Range<Int>, _ bytes: [UInt8]) -> Bool {
    pair.count > name.count && bytes[pair].starts(with: name) && bytes[pair.lowerBound + name.count] == ASCII.equals
  }
}
