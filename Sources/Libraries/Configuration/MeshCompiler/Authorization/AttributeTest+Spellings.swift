import Primitives
import SnapshotModel

extension AttributeTest {
  /// A client could pass `a.test:80` with another port, and `/a%40b` by leaving out the escape. So each value that keeps
  /// requests out is joined by its plain spelling.
  func widened(inRuleThatAllows allows: Bool) -> AttributeTest {
    func widened(_ values: [ValueMatch]) -> [ValueMatch] {
      switch attribute {
      case .host: (values + values.compactMap(\.withoutPort)).removingRepeats()
      case .path, .target: (values + values.map(\.unescaped)).removingRepeats()
      default: values
      }
    }
    return allows
      ? AttributeTest(attribute, any: any, none: widened(none)) : AttributeTest(attribute, any: widened(any), none: none)
  }
}

extension ValueMatch {
  /// Nil for a host without a port, and for a port without a name, such as `*:8080`.
  fileprivate var withoutPort: ValueMatch? {
    func name(_ text: [UInt8]) -> [UInt8]? {
      guard let colon = text.lastIndex(of: ASCII.colon), colon > 0, text[(colon + 1)...].allSatisfy(ASCII.isDigit),
        text[colon - 1] == ASCII.rightBracket
          || !text[..<colon].contains(where: { $0 == ASCII.colon || $0 == ASCII.leftBracket })
      else { return nil }
      return Array(text[..<colon])
    }
    return switch self {
    case .exact(let text), .prefix(let text): name(text).map(ValueMatch.exact)
    case .suffix(let text): name(text).map(ValueMatch.suffix)
    case .parts(let parts): parts.dropFirst().first.flatMap(name).map(ValueMatch.suffix)
    case .present, .template, .block, .ports: nil
    }
  }

  /// The marks that may stand in a path segment without an escape.
  private static let marks: Set<UInt8> = Set("!$&'()*+,;=:@[]".utf8)

  fileprivate var unescaped: ValueMatch {
    func plain(_ text: [UInt8]) -> [UInt8] {
      var result: [UInt8] = []
      var at = 0
      while at < text.count {
        let byte: UInt8? = PercentEscape.byte(in: text.span, at: at).flatMap {
          PercentEscape.isUnreserved($0) || Self.marks.contains($0) ? $0 : nil
        }
        result.append(byte ?? text[at])
        at += byte == nil ? 1 : 3
      }
      return result
    }
    switch self {
    case .exact(let text): return .exact(plain(text))
    case .prefix(let text): return .prefix(plain(text))
    case .suffix(let text): return .suffix(plain(text))
    case .template(var template):
      template.parts = template.parts.map { part in if case .text(let text) = part { .text(plain(text)) } else { part } }
      template.tail = template.tail.map(plain)
      return .template(template)
    case .present, .parts, .block, .ports: return self
    }
  }
}
