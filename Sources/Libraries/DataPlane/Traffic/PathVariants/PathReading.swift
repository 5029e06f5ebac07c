import HTTPCodec
import Primitives
import SnapshotModel

/// One of the `PathVariants` of a request, as the rules of policies test it. It is a class to keep `RuleEvaluation` small.
final class PathReading {
  /// Nil stands for the variants of a path that has too many to list. It may be any path.
  let path: [UInt8]?
  /// The query with its question mark.
  private let query: [UInt8]
  private let climbs: Bool

  private init(_ path: [UInt8]?, query: [UInt8], climbs: Bool) {
    self.path = path
    self.query = query
    self.climbs = climbs
  }

  /// The readings besides the path as it was sent. Nearly every request has none.
  static func others(of request: (some RequestView)?) -> [PathReading] {
    guard let request else { return [] }
    return request.withBytes { bytes in
      if PathVariants.isPlain(bytes.extracting(request.path)) { return [] }
      var path: [UInt8] = []
      path.append(bytes.extracting(request.path))
      var query: [UInt8] = []
      if let range = request.query {
        query.append(ASCII.questionMark)
        query.append(bytes.extracting(range))
      }
      let variants = PathVariants(of: path)
      let paths: [[UInt8]?] = variants.isComplete ? variants.paths : [nil]
      return paths.map { PathReading($0, query: query, climbs: variants.climbs) }
    }
  }

  /// Whether a value that keeps requests out matches this reading.
  func isKeptOut(by value: ValueMatch, withQuery: Bool) -> Bool {
    guard let path else { return true }
    guard withQuery else { return value.matchesLeniently(path: path.span) }
    let target: [UInt8] = path + query
    return value.matchesLeniently(target: target.span)
  }

  /// Whether a value that admits requests matches this reading, or spells out what makes the path ambiguous, as
  /// `/api/queues/%2F/*` does.
  ///
  /// - Parameter sent: the path as it was sent, with its query if `withQuery`.
  func isAdmitted(by value: ValueMatch, sent: Span<UInt8>, withQuery: Bool) -> Bool {
    if let text: [UInt8] = path.map({ withQuery ? $0 + query : $0 }), value.matches(text.span) { return true }
    guard value.matches(sent) else { return false }
    switch value {
    case .exact, .present: return true
    case .prefix(let text): return !climbs || text == [ASCII.slash]
    case .template(let template):
      if template.parts == [.text([ASCII.slash])], template.tail == [] { return true }
      return !climbs && template.hasAmbiguousText && template.keepsSegments(of: sent)
    case .suffix, .parts, .block, .ports: return false
    }
  }
}

extension PathTemplate {
  fileprivate var hasAmbiguousText: Bool {
    let texts: [[UInt8]] = parts.compactMap { part in if case .text(let text) = part { text } else { nil } }
    return (texts + [tail ?? []]).contains { !PathVariants.isPlain($0.span) }
  }

  /// Whether what each `{*}` matches is one segment in every reading. The template must match the path.
  fileprivate func keepsSegments(of path: Span<UInt8>) -> Bool {
    var position = 0
    for part in parts {
      if case .text(let text) = part {
        position += text.count
        continue
      }
      var segment: [UInt8] = [ASCII.slash]
      while position < path.count, path[position] != ASCII.slash {
        segment.append(path[position])
        position += 1
      }
      guard PathVariants(of: segment).paths.allSatisfy({ $0.count > 1 && !$0.dropFirst().contains(ASCII.slash) }) else {
        return false
      }
    }
    return true
  }
}
