import Primitives
import SnapshotModel

extension PatchTranslation {
  static let insertedRoute = PatchTranslation(
    .value(of: [.httpRoute]) { patch, value in patch.insertsRoute ? value.insertedRoute(of: patch) : nil },
    rows: Row(
      purpose: "[routes of one's own](#inserted-routes)", patch: "`HTTP_ROUTE`, `ADD` and `INSERT_…`",
      translated: "`match` on path, headers and query; `direct_response`. At a gateway also `redirect`, and `route` with "
        + "`cluster`, `prefix_rewrite` and `host_rewrite_literal`"))
}

extension InsertedRoute {
  /// Describes the part of the inserted route that is not applied outside gateways; nil if all of it is.
  func gapAtWorkloads(_ effects: PatchEffects) -> String? {
    guard isForWorkloads else { return "only gateways get this route; write context: GATEWAY, or a VirtualService" }
    let hasOnlyLiteralHeaders = effects.all.allSatisfy { settings in
      if settings is InsertedRoute { return true }
      guard let headers = settings as? HeaderChanges else { return false }
      return headers.response.allSatisfy { $0.field.format == nil }
    }
    return hasOnlyLiteralHeaders
      ? nil : "outside gateways, the response has no settings of filters, and its headers no operators"
  }
}

extension Fields {
  fileprivate mutating func insertedRoute(of patch: EnvoyFilter.Patch) -> PatchEffects? {
    var effects = PatchEffects()
    let match = message("match") { $0.routeMatch() }
    let response = message("direct_response") { response -> InsertedRoute.Action? in
      let status = response.envoyInt("status", in: 200...599)
      let body = response.inlineData("body")
      return status.map { .respond(status: UInt16($0), body: body ?? []) }
    }
    let redirect = message("redirect") { $0.redirect() }
    let forward = message("route") { route in
      effects.append(route.action(ofRoute: true, isInbound: false))
      return route.forward()
    }
    guard let match, let action = response ?? redirect ?? forward else { return nil }
    let namesRoute = patch.match.routes.namesRoute
    let place: InsertedRoute.Place =
      switch patch.operation {
      case .insertBefore where namesRoute: .before
      case .insertAfter where namesRoute: .after
      case .insertFirst, .insertBefore: .first
      default: .last
      }
    var route = InsertedRoute(patch.name, match, action, at: place)
    // Workloads get only direct responses that precede their other routes. A patch that names a route can say so only for
    // inbound traffic, where a workload has a single route.
    let precedesRoutes: Bool = place == .first || place == .before
    route.isForWorkloads = response != nil && precedesRoutes && (!namesRoute || patch.match.context == .inbound)
    guard route.isForWorkloads || patch.match.holds(in: .gateway) else { return nil }
    effects.append(route)
    return effects
  }

  /// Returns nil if a condition is unsupported, because dropping it would make the route match other requests.
  private mutating func routeMatch() -> RouteMatch? {
    func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }
    let prefix = scalar("prefix")
    let pattern = message("safe_regex") { expression in
      expression.ignore("google_re2", "googleRe2")
      return expression.checkPattern("regex", expression.requiredString("regex"))
    }
    let paths: [PathMatch?] = [
      prefix.map { .prefix(bytes($0)) }, scalar("path").map { .exact(bytes($0)) }, pattern.map { .regex($0) },
      envoyString("path_separated_prefix").map { .segmentPrefix(bytes($0)) },
    ]
    var match = RouteMatch(path: paths.compactMap(\.self).first, ignorePathCase: envoyBool("case_sensitive") == false)
    let headers: [EnvoyHeaderMatcher] = list("headers")
    let parameters: [EnvoyHeaderMatcher] = list(spelling("query_parameters"))
    for condition in headers.compactMap(\.condition) {
      guard condition.isInverted else {
        match.headers.append(condition.field)
        continue
      }
      match.withoutHeaders.append(condition.field)
      // In Envoy, an inverted value match does not match a missing header, so require the header to be present.
      if condition.field.match != .present { match.headers.append(FieldMatch(name: condition.field.name, match: .present)) }
    }
    for (written, parameter) in zip(tree("query_parameters").items, parameters) {
      guard let condition = parameter.condition, !condition.isInverted else { return nil }
      match.queryParameters.append(FieldMatch(name: bytes(written["name"].text ?? ""), match: condition.field.match))
    }
    let isFullyTranslated = unread.isEmpty && prefix?.contains("?") != true && headers.allSatisfy { $0.condition != nil }
    return isFullyTranslated && match.path != nil ? match : nil
  }

  private mutating func redirect() -> InsertedRoute.Action {
    let scheme = envoyBool("https_redirect") == true ? Array("https".utf8) : urlPart("scheme_redirect")
    let port = envoyInt("port_redirect", in: 0...65535).flatMap { $0 > 0 ? RedirectPolicy.Port.number(UInt16($0)) : nil }
    let code: RedirectCode = name(spelling("response_code")) ?? .movedPermanently
    return .redirect(
      RedirectPolicy(
        uri: urlPart("path_redirect"), prefixRewrite: urlPart("prefix_rewrite"), authority: urlPart("host_redirect"),
        scheme: scheme, port: port, status: code.status))
  }

  private mutating func forward() -> InsertedRoute.Action? {
    let prefix = urlPart("prefix_rewrite")
    let authority = urlPart("host_rewrite_literal")
    guard let cluster = string("cluster"), CalledService(cluster: cluster) != nil else { return nil }
    return .forward(cluster: cluster, prefix: prefix, authority: authority)
  }

  private mutating func urlPart(_ snake: String) -> [UInt8]? {
    guard let text = envoyString(snake), !text.isEmpty else { return nil }
    if !text.utf8.allSatisfy({ (ASCII.exclamationMark..<ASCII.delete).contains($0) }) {
      error(spelling(snake), "is no part of a URL", hint: "percent-encode blanks, line ends and letters outside ASCII")
    }
    return Array(text.utf8)
  }
}

private enum RedirectCode: String, CaseIterable {
  case movedPermanently = "MOVED_PERMANENTLY"
  case found = "FOUND"
  case seeOther = "SEE_OTHER"
  case temporary = "TEMPORARY_REDIRECT"
  case permanent = "PERMANENT_REDIRECT"

  var status: UInt16 {
    switch self {
    case .movedPermanently: 301
    case .found: 302
    case .seeOther: 303
    case .temporary: 307
    case .permanent: 308
    }
  }
}
