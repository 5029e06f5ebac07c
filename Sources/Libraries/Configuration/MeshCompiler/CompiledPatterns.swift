import MeshObjects
import Primitives
import SnapshotModel

/// The regular expressions of one VirtualService, which all its virtual hosts share.
///
/// A proxy thread compiles a host's routes for the first request, and large expressions would hold it for seconds. So the compiler
/// prepares those.
final class CompiledPatterns: Sendable {
  /// Expressions with fewer instructions in all compile within a few milliseconds.
  private static let costlyInstructions: Int = 5_000

  private let byText: [String: Pattern?]

  private init(_ texts: Set<String>) {
    byText = Dictionary(uniqueKeysWithValues: texts.map { ($0, try? Pattern($0)) })
  }

  /// Nil if the expressions of the routes are cheap.
  static func ifCostly(_ routes: some Sequence<VirtualService.HTTPRoute>) -> Lazy<CompiledPatterns>? {
    var texts: [String] = []
    func add(_ match: VirtualService.TextMatch?) { if case .regex(let text) = match { texts.append(text) } }
    for route in routes {
      for match in route.match {
        for written in [match.uri, match.scheme, match.method, match.authority] { add(written) }
        for field in match.headers + match.withoutHeaders + match.queryParams { add(field.value) }
      }
      for origin in route.corsPolicy?.allowOrigins ?? [] { add(origin) }
      if let rewrite = route.rewrite?.uriRegexRewrite { texts.append(rewrite.match) }
    }
    let instructions: Int = texts.reduce(0) { $0 + Pattern.instructions(estimatedFor: $1) }
    guard instructions >= costlyInstructions else { return nil }
    return Lazy { [distinct = Set(texts)] in CompiledPatterns(distinct) }
  }

  /// Nil if the expression no longer compiles.
  static func pattern(_ text: String, among prepared: CompiledPatterns?) -> Pattern? {
    // Swift's strings are equal across Unicode's normal forms, but expressions match bytes.
    guard let known = prepared?.byText[text], known?.source.utf8.elementsEqual(text.utf8) != false else {
      return try? Pattern(text)
    }
    return known
  }
}
