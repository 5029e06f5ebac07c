import Primitives
import SnapshotModel

/// A sample request that represents all the requests which a host's routes treat in the same way.
struct Probe: Hashable {
  /// A placeholder for the rest of a path, which no rule matches literally.
  private static let rest: [UInt8] = [ASCII.asterisk]

  let path: [UInt8]
  /// The other conditions that the requests meet: a method, headers, a query or a regular expression.
  let condition: RouteMatch

  /// A probe at and below the path of each rule, with each condition that can hold there; nil for more than `limit`.
  ///
  /// - Parameter changed: if given, only the paths that one of these rules can match get a probe.
  static func all(for routes: [Route], after earlier: [Route] = [], below changed: [RouteMatch]? = nil, limit: Int) -> [Probe]?
  {
    // An empty `RouteMatch` matches every request, and its literal start is `/`.
    let starts = Set((changed ?? [RouteMatch()]).map(\.literalStart))
    func mayOverlap(_ start: [UInt8]) -> Bool { starts.contains { $0.starts(with: start) || start.starts(with: $0) } }
    let matches = Set([earlier, routes].joined().flatMap(\.matches).filter { mayOverlap($0.literalStart) } + [RouteMatch()])
    let sortedPaths = Set(matches.flatMap(paths)).filter { path in starts.contains { path.starts(with: $0) } }.sorted {
      $0.lexicographicallyPrecedes($1)
    }
    // Each path is probed without a condition, and again with the condition of every rule that lies at or above it.
    var probes = sortedPaths.map { Probe(path: $0, condition: RouteMatch()) }
    for match in matches where match.condition != RouteMatch() {
      let start = match.literalStart
      let firstBelow: Int = sortedPaths.partitionPoint { $0.lexicographicallyPrecedes(start) }
      let below = sortedPaths[firstBelow...].prefix { $0.starts(with: start) }
      probes += below.map { Probe(path: $0, condition: match.condition) }
      if probes.count > limit { return nil }
    }
    let mounts = Set(routes.flatMap(mounts)).subtracting(earlier.flatMap(mounts))
    guard mounts.count * probes.count <= limit else { return nil }
    // With a rewrite, each page of the application is also reachable by a second path.
    let mounted = mounts.flatMap { mount in
      probes.filter { $0.path.starts(with: mount.inner) }.map {
        Probe(path: mount.outer + $0.path.dropFirst(mount.inner.count), condition: $0.condition)
      }
    }
    return probes + mounted
  }

  /// The path for display, where it is understood to include the paths below it.
  var shownPath: [UInt8] {
    let bare = path.suffix(2) == [ASCII.slash, ASCII.asterisk] ? path.dropLast() : path[...]
    return Array(bare.count > 1 && bare.last == ASCII.slash ? bare.dropLast() : bare)
  }

  private static func paths(of match: RouteMatch) -> [[UInt8]] {
    let start = match.literalStart
    if case .exact = match.path { return [start] }
    if start.last == ASCII.slash { return [start, start + rest] }
    if case .prefix = match.path { return [start, start + rest, start + [ASCII.slash] + rest] }
    return [start, start + [ASCII.slash] + rest]
  }

  /// A rewrite that publishes the application's paths below `inner` under the prefix `outer`.
  private struct Mount: Hashable {
    let outer: [UInt8]
    let inner: [UInt8]
    let services: [String]
  }

  private static func mounts(of route: Route) -> [Mount] {
    guard case .replace(let replacement)? = route.rewrite?.uri else { return [] }
    func bare(_ path: [UInt8]) -> [UInt8] { path.last == ASCII.slash ? path.dropLast() : path }
    return route.matches.map { Mount(outer: bare($0.literalStart), inner: bare(replacement), services: route.services) }
  }
}

extension RouteMatch {
  /// The parts of the match that a probe's path cannot represent.
  var condition: RouteMatch {
    var rest = self
    rest.name = nil
    rest.ignorePathCase = false
    if case .regex = path {} else { rest.path = nil }
    return rest
  }

  /// The beginning of every path that it matches.
  fileprivate var literalStart: [UInt8] {
    let start: [UInt8] =
      switch path {
      case .exact(let text), .prefix(let text), .segmentPrefix(let text): text
      case .regex(let pattern): Self.literalStart(of: pattern.source)
      case nil: []
      }
    return start.first == ASCII.slash ? start : [ASCII.slash]
  }

  /// The plain characters with which a regular expression begins; none if it has alternatives at its top level.
  private static func literalStart(of expression: String) -> [UInt8] {
    var depth = 0
    for character in expression {
      if character == "(" { depth += 1 }
      if character == ")" { depth -= 1 }
      if character == "|", depth <= 0 { return [] }
    }
    let text = expression.drop { $0 == "^" }
    let literal = text.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || "/-_~".contains($0)) }
    let isLastOptional = text.dropFirst(literal.count).first.map { "?*{".contains($0) } ?? false
    return Array(literal.dropLast(isLastOptional ? 1 : 0).utf8)
  }

  /// This match reduced to its path, for a request that meets only `condition`; nil if such a request cannot match.
  func assuming(_ condition: RouteMatch) -> RouteMatch? {
    guard method == nil || method == condition.method, scheme == nil || scheme == condition.scheme,
      authority == nil || authority == condition.authority, headers.allSatisfy(condition.headers.contains),
      withoutHeaders.allSatisfy(condition.withoutHeaders.contains),
      queryParameters.allSatisfy(condition.queryParameters.contains)
    else { return nil }
    return RouteMatch(
      path: path != nil && path == condition.path ? .prefix(literalStart) : path, ignorePathCase: ignorePathCase)
  }
}
