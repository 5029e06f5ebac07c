import Primitives
import SnapshotModel

/// Compares a path as Express and ASP.NET do, which ignore letter case and a final slash. Values that keep requests out match
/// this way. Values that admit requests do not, because other servers tell such paths apart.
enum LenientPath {
  static func equals(_ path: Span<UInt8>, _ text: Span<UInt8>) -> Bool {
    let count = countBeforeSlash(text)
    return !path.isEmpty && countBeforeSlash(path) == count && stands(text.extracting(first: count), in: path, at: 0)
  }

  /// `/admin` starts with `/admin/`, since these servers answer both with one page.
  static func starts(_ path: Span<UInt8>, with text: Span<UInt8>, at offset: Int = 0) -> Bool {
    if path.count - offset >= text.count { return stands(text, in: path, at: offset) }
    guard !path.isEmpty, path[path.count - 1] != ASCII.slash, countBeforeSlash(text) == path.count - offset else {
      return false
    }
    return stands(text.extracting(droppingLast: 1), in: path, at: offset)
  }

  static func ends(_ path: Span<UInt8>, with text: Span<UInt8>) -> Bool {
    if stands(text, in: path, at: path.count - text.count) { return true }
    // Without its slash, the ending `/` would match every path.
    let count = countBeforeSlash(text)
    guard count > 0, text[count - 1] != ASCII.slash else { return false }
    return stands(text.extracting(first: count), in: path, at: countBeforeSlash(path) - count)
  }

  static func matches(_ path: Span<UInt8>, _ template: PathTemplate) -> Bool {
    var position = 0
    for part in template.parts {
      switch part {
      case .text(let text):
        guard starts(path, with: text.span, at: position) else { return false }
        position = min(position + text.count, path.count)
      case .segment:
        let start = position
        while position < path.count, path[position] != ASCII.slash { position += 1 }
        guard position > start else { return false }
      }
    }
    guard let tail = template.tail else { return position >= countBeforeSlash(path) }
    return ends(path.extracting(position...), with: tail.span)
  }

  /// Whether the text stands at this offset, in any letter case.
  static func stands(_ text: Span<UInt8>, in value: Span<UInt8>, at offset: Int) -> Bool {
    guard offset >= 0, value.count - offset >= text.count else { return false }
    for index in text.indices where ASCII.lowercased(text[index]) != ASCII.lowercased(value[offset + index]) { return false }
    return true
  }

  private static func countBeforeSlash(_ path: Span<UInt8>) -> Int {
    !path.isEmpty && path[path.count - 1] == ASCII.slash ? path.count - 1 : path.count
  }
}

extension ValueMatch {
  func matchesLeniently(path: Span<UInt8>) -> Bool {
    switch self {
    case .exact(let text): LenientPath.equals(path, text.span)
    case .prefix(let text): LenientPath.starts(path, with: text.span)
    case .suffix(let text): LenientPath.ends(path, with: text.span)
    case .template(let template): LenientPath.matches(path, template)
    case .present, .parts, .block, .ports: matches(path)
    }
  }

  /// Matches a path with its query. A value that names no query matches whatever query follows.
  func matchesLeniently(target: Span<UInt8>) -> Bool {
    var end = 0
    while end < target.count, target[end] != ASCII.questionMark { end += 1 }
    let path = target.extracting(first: end)
    if matchesLeniently(path: path) { return true }
    if end == target.count { return false }
    switch self {
    case .exact(let text), .prefix(let text):
      guard let mark = text.firstIndex(of: ASCII.questionMark) else { return false }
      if case .exact = self, target.count - end != text.count - mark { return false }
      let written = text.span
      return LenientPath.equals(path, written.extracting(first: mark))
        && LenientPath.stands(written.extracting(droppingFirst: mark), in: target, at: end)
    case .suffix(let text): return LenientPath.stands(text.span, in: target, at: target.count - text.count)
    case .present, .template, .parts, .block, .ports: return false
    }
  }
}

extension PathMatch {
  func matchesLeniently(_ path: Span<UInt8>) -> Bool {
    switch self {
    case .exact(let text): LenientPath.equals(path, text.span)
    case .prefix(let text): LenientPath.starts(path, with: text.span)
    case .segmentPrefix, .regex: matches(path, ignoringCase: true)
    }
  }
}
