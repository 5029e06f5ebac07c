import HTTPCodec
import Primitives
import SnapshotModel

/// The other routes that a request's path could match if the application normalises it differently from the proxy.
public struct OtherRoutes {
  /// The other routes, excluding the one that the request matched.
  public private(set) var references: [RouteReference] = []
  /// Whether some variant of the path matches no route.
  private(set) var leavesRoutes: Bool = false
  /// Whether some variant of the path has a `..` segment.
  private(set) var climbs: Bool = false
  /// Whether a disguised `..` segment could reach an application path that no route exposes.
  public private(set) var leavesPublishedPaths: Bool = false
  private let own: RouteReference
  private let host: HostRoutes

  public var isEmpty: Bool { references.isEmpty && !leavesRoutes }

  /// Routes each variant of the path. If the variants cannot all be listed, or one climbs behind a rewrite, every route that
  /// may share the application counts as reachable.
  ///
  /// - Parameter own: the route that the request takes.
  public init(
    of head: RequestHead, on own: RouteReference, in table: RouteTable, isHTTPS: Bool, _ claims: VerifiedClaims? = nil
  ) {
    self.own = own
    host = table.ports[own.port].virtualHosts[own.virtualHost].compiled
    guard case .forward = host.routes[own.route].action else { return }
    let rewrites = host.routes[own.route].rewrite?.uri != nil
    let hasOtherAuthority: Bool = host.testsAuthority && head.port != nil
    guard rewrites || hasOtherAuthority || head.withBytes({ hasVariants($0.extracting(head.path)) }) else { return }
    var context = RequestContext(port: table.ports[own.port].port, isHTTPS: isHTTPS)
    context.claims = claims
    var search = Search(head: head, context: context, host: host, own: own)
    let path = head.headers.copy(head.path)
    addLenientVariants(of: path, on: own, &search)
    if isOpenedAsWritten(path) { return }
    for start in [path, pathBehindRewrite(path)].compactMap(\.self) {
      let variants = PathVariants(of: start)
      climbs = climbs || variants.climbs
      // After a rewrite, `..` can reach an application path that has no equivalent at the gateway.
      if !variants.isComplete || (variants.climbs && rewrites) {
        addAll()
        leavesPublishedPaths = isConfined
        return
      }
      for variant in variants.paths + (start == path ? [] : [start]) where search.head.setTarget(variant) {
        let found = search.route()
        add(found)
        addLenientVariants(of: variant, on: found, &search)
        if variants.climbs, isConfined, !publishesAlike(found) { leavesPublishedPaths = true }
      }
    }
  }

  /// Whether the route exposes only some of the application's paths. False if the client cannot influence the upstream path.
  private var isConfined: Bool {
    let route: Route = host.routes[own.route]
    return switch (route.pathMatch(own.match), route.rewrite?.uri) {
    case (.exact, _), (.regex, .replace), (nil, nil): false
    case (_, .replace(let replacement)): replacement != [ASCII.slash]
    case (.regex, nil), (_, .regex): true
    case (.prefix(let text), nil), (.segmentPrefix(let text), nil): text.count > 1
    }
  }

  /// Whether the other route exposes its paths of the same application unchanged, so that climbing to them gains nothing.
  private func publishesAlike(_ other: RouteReference?) -> Bool {
    guard let route = other.map({ host.routes[$0.route] }) else { return false }
    return route.rewrite?.uri == nil && route.forwards(like: host.routes[own.route])
  }

  /// Routes a copy of the request, whose path is set to one variant after another.
  private struct Search {
    var head: RequestHead
    let context: RequestContext
    let host: HostRoutes
    let own: RouteReference

    func route() -> RouteReference? {
      func reference(_ route: Int, _ match: Int?) -> RouteReference {
        RouteReference(port: own.port, virtualHost: own.virtualHost, route: route, match: match)
      }
      func counts(_ route: Int) -> Bool {
        !host.routes[route].isOfForeignDelegate || host.routes[route].mayShareApplication(with: host.routes[own.route])
      }
      guard let first = Router.alternative(for: head, context, among: host) else { return nil }
      if counts(first.route) { return reference(first.route, first.match) }
      // Skip the routes that do not count: the owner of one path must not affect other applications' pages.
      return head.withBytes { bytes in
        for route in host.routes.indices.dropFirst(first.route + 1) where counts(route) {
          let matches = host.routes[route].matches
          if matches.isEmpty { return reference(route, nil) }
          for match in matches.indices where matches.holds(at: match, head, context, bytes) { return reference(route, match) }
        }
        return nil
      }
    }
  }

  private func hasVariants(_ path: Span<UInt8>) -> Bool {
    if !PathVariants.isPlain(path) || (path.count > 1 && path[path.count - 1] == ASCII.slash) { return true }
    for index in path.indices where ASCII.lowercased(path[index]) != path[index] { return true }
    return host.spellings?.others(of: path).isEmpty == false
  }

  private mutating func add(_ found: RouteReference?) {
    guard let found else {
      leavesRoutes = true
      return
    }
    if found.route != own.route, !references.contains(found) { references.append(found) }
  }

  private mutating func addAll() {
    leavesRoutes = true
    references = host.routes.indices.filter { [host, own] in
      $0 != own.route && host.routes[$0].mayShareApplication(with: host.routes[own.route])
    }.map {
      RouteReference(port: own.port, virtualHost: own.virtualHost, route: $0, match: nil)
    }
  }

  /// The number of path bytes that the route matches literally.
  private func writtenBytes(of reference: RouteReference?) -> Int {
    reference.flatMap { host.routes[$0.route].pathMatch($0.match) }?.writtenText?.count ?? 0
  }

  /// Adds the routes that the request matches as a `LenientPath`, or without its host's port. Not all servers ignore these, so
  /// only a more specific route counts.
  private mutating func addLenientVariants(of path: [UInt8], on route: RouteReference?, _ search: inout Search) {
    let kept = writtenBytes(of: route)
    let lowered = Array(path.prefix(kept)) + path.dropFirst(kept).map(ASCII.lowercased)
    let isOpenEnded = lowered.count > max(1, kept) && lowered.last == ASCII.slash
    var variants: [[UInt8]] = [lowered] + (isOpenEnded ? [Array(lowered.dropLast())] : [])
    if path.count > kept, let spellings = host.spellings {
      variants += spellings.others(of: path.span).filter { $0.starts(with: path.prefix(kept)) }
    }
    variants.removeAll { $0 == path }
    addRoutes(of: variants, before: route, &search)
    guard host.testsAuthority, search.head.port != nil else { return }
    var withoutPort = search
    guard withoutPort.head.setAuthority(search.head.headers.copy(search.head.host)) else { return }
    addRoutes(of: [path] + variants, before: route, &withoutPort)
  }

  private mutating func addRoutes(of paths: [[UInt8]], before route: RouteReference?, _ search: inout Search) {
    for path in paths {
      guard search.head.setTarget(path), let found = search.route(), found.route < (route?.route ?? .max) else { continue }
      if case .redirect = host.routes[found.route].action { continue }
      add(found)
    }
  }

  /// Whether a route names this exact encoding of the path, as with `/api/aliveness-test/%2F`.
  private func isOpenedAsWritten(_ path: [UInt8]) -> Bool {
    let written = Array(path.prefix(writtenBytes(of: own)))
    if PathVariants.isPlain(written.span) { return false }
    let rest = Array(path.dropFirst(written.count))
    let tail = rest.first == ASCII.slash && written.last != ASCII.slash ? rest : [ASCII.slash] + rest
    return PathVariants.isPlain(tail.span) && !PathVariants(of: path).climbs
  }

  /// The equivalent path under a prefix rewrite: with `/app` rewritten to `/`, `/appadmin` equals `/app/admin`.
  private func pathBehindRewrite(_ path: [UInt8]) -> [UInt8]? {
    let route = host.routes[own.route]
    guard case .replace(let replacement)? = route.rewrite?.uri, replacement.last == ASCII.slash,
      case .prefix(let prefix)? = route.pathMatch(own.match), prefix.last != ASCII.slash, path.count > prefix.count,
      path[prefix.count] != ASCII.slash
    else { return nil }
    return Array(path.prefix(prefix.count)) + [ASCII.slash] + path.dropFirst(prefix.count)
  }

  /// Whether any of the other routes restricts access, or has an authorizer that the request's own route lacks.
  public var haveStricterRoute: Bool {
    let asked = host.routes[own.route].authorizers
    let destinations = host.routes[own.route].destinations
    return references.contains { other in
      let route = host.routes[other.route]
      // A final route that returns 404 is not an access control: it is equivalent to having no route.
      if let restriction = route.restriction { return restriction == .denial || other.route < own.route || climbs }
      return (route.authorizers + route.destinations.flatMap(\.authorizers)).contains { authorizer in
        !asked.contains(authorizer) && !destinations.allSatisfy { $0.authorizers.contains(authorizer) }
      }
    }
  }
}

extension Route {
  fileprivate var isOfForeignDelegate: Bool { origin?.root.map { $0.namespace != origin?.namespace } ?? false }

  fileprivate func mayShareApplication(with other: Route) -> Bool {
    origin?.namespace == other.origin?.namespace || origin?.kind == InsertedRoute.kind
      || destinations.contains { own in other.destinations.contains { $0.clusterName == own.clusterName } }
  }

  /// Whether both routes forward to the same applications with the same headers.
  func forwards(like other: Route) -> Bool {
    func ends(_ route: Route) -> [String: HeaderOperations] {
      Dictionary(route.destinations.map { ($0.clusterName, $0.requestHeaders) }) { first, _ in first }
    }
    return requestHeaders == other.requestHeaders && ends(self) == ends(other)
  }
}

extension RequestHead {
  /// Replaces the path, keeping the query.
  mutating func setTarget(_ path: [UInt8]) -> Bool { setTarget(path: path, query: query.map { headers.copy($0) }) }
}

extension Admission.Refusal {
  /// The rejection of an ambiguous path that could bypass another route's access control.
  public static var ambiguousPath: Admission.Refusal {
    let text = "the application may read this path as another one, which has its own access control\n"
    return Admission.Refusal(answer: LocalReply(status: 400, body: text, flags: [], details: "path_denied_ambiguous"))
  }
}

extension Explanation {
  /// Changes the verdict to a denial if a variant of the path matches a route with stricter access controls.
  ///
  /// - Parameter isPatched: EnvoyFilters apply to the gateway, which then looks at the variants of every path.
  public mutating func addPathVariants(
    of head: RequestHead, at listener: GatewayListener, isHTTPS: Bool, isPatched: Bool, _ claims: VerifiedClaims?
  ) {
    var facts = RouteFacts.none
    var random = SeededGenerator(seed: 0)
    let plan = Router.route(head, in: [listener], at: 0, isHTTPS: isHTTPS, claims, random: &random, facts: &facts)
    let isGuarded: Bool = facts.isGuarded && plan.outcome.meetsGuardsOfRoute
    guard verdict.kind != .denied, isGuarded || isPatched, let route = plan.route else { return }
    let others = OtherRoutes(of: head, on: route, in: listener.table, isHTTPS: isHTTPS, claims)
    if others.haveStricterRoute || listener.refuses(others, beside: route) { refuseAmbiguousPath() }
  }

  mutating func refuseAmbiguousPath() {
    verdict = Verdict(
      kind: .denied, sentence: "the application may read the path as that of another route, which has its own access control",
      status: 400, flags: "-")
  }
}

extension RouteOutcome {
  /// A route's own access control runs only if the request is sent on or redirected.
  var meetsGuardsOfRoute: Bool {
    switch self {
    case .forward, .redirect: true
    case .passthrough, .noCluster, .notFound, .blackHole, .redirectToHTTPS, .directResponse, .preflight: false
    }
  }
}

extension GatewayListener {
  /// Whether a path variant escapes what the gateway publishes, or matches a Gateway with policies that the request's own lacks.
  public func refuses(_ others: OtherRoutes, beside own: RouteReference) -> Bool {
    if others.leavesPublishedPaths { return true }
    if accessByGateway.isEmpty { return false }
    func policies(of route: RouteReference) -> AccessPolicies {
      var found = access(ofGuardian: guardian(of: route))
      found.logins = nil
      return found
    }
    return others.references.lazy.map(policies).contains { !$0.isEmpty && $0 != policies(of: own) }
  }
}
