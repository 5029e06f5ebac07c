import MeshObjects
import Primitives
import SnapshotModel
import Telemetry

/// Turns `http[].match[]` entries into byte matches.
enum MatchCompiler {
  /// nil when the entry can never hold: it has a pattern that no longer compiles.
  static func compile(_ match: VirtualService.HTTPMatch, _ patterns: CompiledPatterns?) -> RouteMatch? {
    guard let headers = fields(match.headers, lowercased: true, patterns),
      let withoutHeaders = fields(match.withoutHeaders, lowercased: true, patterns),
      let queryParameters = fields(match.queryParams, lowercased: false, patterns)
    else { return nil }
    var result = RouteMatch(
      ignorePathCase: match.ignoreURICase, headers: headers, withoutHeaders: withoutHeaders,
      queryParameters: queryParameters, name: match.name.isEmpty ? nil : match.name)
    switch match.uri {
    case .exact(let text): result.path = .exact(Array(text.utf8))
    case .prefix(let text): result.path = .prefix(Array(text.utf8))
    case .regex(let text):
      guard let pattern = CompiledPatterns.pattern(text, among: patterns) else { return nil }
      result.path = .regex(pattern)
    case .present, nil: break
    }
    for (written, path) in [(match.scheme, \RouteMatch.scheme), (match.method, \.method), (match.authority, \.authority)] {
      guard let written else { continue }
      guard let compiled = text(written, patterns) else { return nil }
      result[keyPath: path] = compiled
    }
    return result
  }

  private static func fields(_ written: [Keyed<VirtualService.TextMatch>], lowercased: Bool, _ patterns: CompiledPatterns?)
    -> [FieldMatch]?
  {
    var result: [FieldMatch] = []
    for field in written {
      guard let compiled = text(field.value, patterns) else { return nil }
      if lowercased, let claim = claim(field.key) {
        result.append(FieldMatch(name: Array(field.key.utf8), match: compiled, claim: claim))
        continue
      }
      result.append(FieldMatch(name: Array((lowercased ? field.key.lowercased() : field.key).utf8), match: compiled))
    }
    return result
  }

  /// Parses a JWT claim key, `@request.auth.claims.a.b` or `@request.auth.claims[a][b]`. Nil for an ordinary header.
  private static func claim(_ key: String) -> [String]? {
    let prefix = "@request.auth.claims"
    guard key.hasPrefix(prefix) else { return nil }
    let path = key.dropFirst(prefix.count)
    guard path.hasPrefix("["), path.hasSuffix("]") else { return path.split(separator: ".").map(String.init) }
    return path.dropFirst().dropLast().split(separator: "][").map(String.init)
  }

  static func text(_ match: VirtualService.TextMatch, _ patterns: CompiledPatterns?) -> StringMatch? {
    switch match {
    case .exact(let text): .exact(Array(text.utf8))
    case .prefix(let text): .prefix(Array(text.utf8))
    case .regex(let text): CompiledPatterns.pattern(text, among: patterns).map { .regex($0) }
    case .present: .present
    }
  }
}

/// Compiles header operations, with names lower-cased and sorted. Changes to the authority are extracted separately.
struct HeaderCompiler {
  let operations: HeaderOperations
  /// The new authority from a `set` or `add` of `host` or `:authority`. `set` takes precedence.
  let authority: [UInt8]?

  /// The operations with the authority rewrite included as a `set` of `:authority`, for use on a route destination.
  var withAuthority: HeaderOperations {
    guard let authority else { return operations }
    var copy = operations
    copy.set.insert(HeaderOperations.Field(name: Array(":authority".utf8), value: authority), at: 0)
    return copy
  }

  static func request(_ written: VirtualService.Headers.Operations) -> HeaderCompiler {
    let isAuthority: (String) -> Bool = { $0 == ":authority" || $0 == "host" }
    let set = sorted(written.set)
    let add = sorted(written.add)
    let authority = (set + add).first { isAuthority($0.name) }?.value
    return HeaderCompiler(
      operations: HeaderOperations(
        remove: written.remove.map { Array($0.lowercased().utf8) },
        set: set.filter { !isAuthority($0.name) }.map(field), add: add.filter { !isAuthority($0.name) }.map(field)),
      authority: authority.map { Array(unescaped($0).utf8) })
  }

  static func response(_ written: VirtualService.Headers.Operations) -> HeaderOperations {
    HeaderOperations(
      remove: written.remove.map { Array($0.lowercased().utf8) }, set: sorted(written.set).map(field),
      add: sorted(written.add).map(field))
  }

  private static func sorted(_ fields: [String: String]) -> [(name: String, value: String)] {
    fields.map { (name: $0.key.lowercased(), value: $0.value) }.sorted { ($0.name, $0.value) < ($1.name, $1.value) }
  }

  /// Compiles a header's name and value format.
  static func field(_ pair: (name: String, value: String)) -> HeaderOperations.Field {
    HeaderOperations.Field(name: pair.name, written: pair.value)
  }

  /// `%%` is a literal percent sign.
  private static func unescaped(_ value: String) -> String {
    CommandFormat(value)?.fixed.map { String(decoding: $0, as: UTF8.self) } ?? value
  }
}
