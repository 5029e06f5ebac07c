/// Finds unreachable VirtualService rules, and matches that an earlier match shadows (Istio, IST0130, IST0131).
enum RuleReachability {
  static func check(_ service: VirtualService, into report: inout Report) {
    checkHTTP(service.http, into: &report)
    check(service.tls.map(\.match), at: .spec / "tls", into: &report)
    check(service.tcp.map(\.match), at: .spec / "tcp", into: &report)
  }

  private static func checkHTTP(_ routes: [VirtualService.HTTPRoute], into report: inout Report) {
    var catchAll: Int?
    var seen: Set<VirtualService.HTTPMatch> = []
    /// The prefix matches seen so far, with their field paths.
    var prefixes: [(match: VirtualService.HTTPMatch, place: FieldPath)] = []
    for (index, route) in routes.enumerated() {
      let path = (FieldPath.spec / "http")[index]
      if let catchAll {
        reportUnreachable(path, "http[\(catchAll)]", into: &report)
        continue
      }
      var repeated = 0
      for (position, match) in route.match.enumerated() {
        let place = (path / "match")[position]
        guard seen.insert(match.unnamed).inserted else {
          repeated += 1
          reportIneffective(place, "it repeats an earlier one", into: &report)
          continue
        }
        if let earlier = prefixes.first(where: { $0.match.covers(match) }) {
          reportIneffective(place, "\(earlier.place) takes all that it matches", into: &report)
        }
        if case .prefix? = match.uri, prefixes.count < comparedMax {
          prefixes.append((match, place))
        }
      }
      if repeated > 0 && repeated == route.match.count {
        report.warning(path, "never reached: earlier rules have all of its matches", code: Finding.Code.unreachableRule)
      }
      if route.matchesEverything { catchAll = index }
    }
  }

  /// The maximum number of earlier prefix matches that each match is compared with.
  private static let comparedMax = 256

  /// Checks the reachability of TCP or TLS rules, given their matches.
  private static func check<Match: Hashable>(_ rules: [[Match]], at path: FieldPath, into report: inout Report) {
    var catchAll: Int?
    var seen: Set<Match> = []
    for (index, matches) in rules.enumerated() {
      if let catchAll {
        reportUnreachable(path[index], "\(path)[\(catchAll)]", into: &report)
        continue
      }
      if matches.isEmpty { catchAll = index }
      var repeated = 0
      for (position, match) in matches.enumerated() where !seen.insert(match).inserted {
        repeated += 1
        reportIneffective((path[index] / "match")[position], "it repeats an earlier one", into: &report)
      }
      if repeated > 0 && repeated == matches.count {
        report.warning(path[index], "never reached: earlier rules have all of its matches", code: Finding.Code.unreachableRule)
      }
    }
  }

  private static func reportUnreachable(_ path: FieldPath, _ earlier: String, into report: inout Report) {
    report.warning(
      path, "never reached: \(earlier) matches everything", hint: "move it before \(earlier)",
      code: Finding.Code.unreachableRule)
  }

  private static func reportIneffective(_ path: FieldPath, _ reason: String, into report: inout Report) {
    report.warning(path, "the match has no effect: \(reason)", code: Finding.Code.ineffectiveMatch)
  }
}

extension VirtualService.HTTPRoute {
  var matchesEverything: Bool { match.isEmpty || match.contains(where: \.isEverything) }
}

extension VirtualService.HTTPMatch {
  /// The match without its name, which does not affect matching.
  fileprivate var unnamed: Self {
    var match = self
    match.name = ""
    return match
  }

  fileprivate var isEverything: Bool { [nil, .prefix("/"), .regex(".*")].contains(uri) && asksOnlyForPath }

  var asksOnlyForPath: Bool {
    scheme == nil && method == nil && authority == nil && headers.isEmpty && withoutHeaders.isEmpty
      && queryParams.isEmpty && port == nil && sourceLabels.isEmpty && sourceNamespace.isEmpty && gateways.isEmpty
  }

  /// Whether this match shadows `later`, by Istio's rules: both match a prefix, and `later` has the longer one and the same
  /// authority, port, headers and parameters. Its other conditions may be stricter.
  fileprivate func covers(_ later: Self) -> Bool {
    guard case .prefix(let prefix)? = uri, case .prefix(let laterPrefix)? = later.uri else { return false }
    let isShorterPrefix: Bool = prefix != laterPrefix && laterPrefix.utf8.starts(with: prefix.utf8)
    guard isShorterPrefix, ignoreURICase == later.ignoreURICase else { return false }
    let hasSameFields: Bool =
      authority == later.authority && port == later.port && headers == later.headers && withoutHeaders == later.withoutHeaders
      && queryParams == later.queryParams
    let coversMethod: Bool = method == nil || method == later.method
    let coversScheme: Bool = scheme == nil || scheme == later.scheme
    let coversNamespace: Bool = sourceNamespace.isEmpty || sourceNamespace == later.sourceNamespace
    guard hasSameFields, coversMethod, coversScheme, coversNamespace, Labels.match(sourceLabels, later.sourceLabels) else {
      return false
    }
    if gateways.isEmpty { return true }
    return !later.gateways.isEmpty && later.gateways.allSatisfy(gateways.contains)
  }
}
