import HTTPCodec
import Primitives
import SnapshotModel

/// Finds the login of a request at a gateway. Logins are indices for the subscript of `GatewayLogins`.
public struct LoginSelection {
  private let logins: GatewayLogins
  /// The routes of the request's virtual host.
  private let routes: [Route]
  /// The index in `routes` of the route that the request has matched; nil if there is none.
  private let position: Int?
  private let host: String
  /// The login that the request has to pass.
  public private(set) var required: Int?
  /// Whether passing the login is not enough, since the application may read the path as that of a route with other rules.
  public private(set) var isAmbiguous: Bool = false

  /// - Parameter route: the route that the request has matched; nil if there is none.
  public init(
    _ logins: GatewayLogins, for head: RequestHead, on route: RouteReference?, in table: RouteTable, isHTTPS: Bool,
    _ claims: VerifiedClaims?
  ) {
    self.logins = logins
    position = route?.route
    let index: Int? =
      route?.virtualHost
      ?? table.ports.first.flatMap { Router.find(head, RequestContext(port: $0.port), in: table) }?.virtualHost
    let found: VirtualHost? = index.map { table.ports[route?.port ?? 0].virtualHosts[$0] }
    routes = found?.compiled.routes ?? []
    host = found?.domains.first ?? head.headers.text(head.host).lowercased()
    required = ownLogin
    if let route { add(OtherRoutes(of: head, on: route, in: table, isHTTPS: isHTTPS, claims), beside: routes[route.route]) }
    if !logins.closedPlaces.isEmpty, isClosed(head) { required = GatewayLogins.closed }
  }

  /// Routes the request first.
  public init(
    _ logins: GatewayLogins, routing head: RequestHead, at listener: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?
  ) {
    var context = RequestContext(port: listener.port, isHTTPS: isHTTPS)
    context.claims = claims
    let route: RouteReference? = Router.find(head, context, in: listener.table)?.route
    self.init(logins, for: head, on: route, in: listener.table, isHTTPS: isHTTPS, claims)
  }

  private func login(of route: Route?) -> Int? { logins.login(of: route?.origin, at: host) }

  /// The login of the request's route. Without a route, it is the host's login, or else that of a route which might match once claims
  /// are known. In the last case, the logins of teams that do not own the gateway are skipped.
  private var ownLogin: Int? {
    if let position { return logins.login(of: routes[position].origin, at: host) }
    return login(of: nil) ?? routes.filter(\.matchesClaims).compactMap(login(of:)).first { !logins.guests.contains($0) }
  }

  /// Takes account of the routes that variants of the path would match. If the request needs no login so far,
  /// it needs the first one that such a route demands. The path is ambiguous if they demand a further login, or
  /// forward otherwise than its own route.
  private mutating func add(_ others: OtherRoutes, beside own: Route) {
    if others.isEmpty { return }
    let passed: Int? = required
    // nil stands for a variant that matches no route.
    let all: [Route?] = others.references.map { routes[$0.route] } + (others.leavesRoutes ? [nil] : [])
    for other in all {
      guard let demanded = login(of: other), demanded != passed else { continue }
      // A path variant that matches no route cannot be a page of a route that has its own login.
      if other == nil, passed != nil, !others.climbs { continue }
      required = required ?? demanded
      if demanded != required || other?.forwards(like: own) != true { isAmbiguous = true }
    }
  }

  /// Whether the request may lie in one of `logins.closedPlaces`. A place does not apply to a request that has to pass the
  /// login of the place's own policy. A path that the application may read differently counts as lying under every prefix.
  private func isClosed(_ head: RequestHead) -> Bool {
    let name: String = head.headers.text(head.host).lowercased()
    let path: [UInt8] = head.headers.copy(head.path).map(ASCII.lowercased)
    // A rewrite could turn any path into a blocked one.
    let rewrites: Bool = position.map { routes[$0].rewrite?.uri != nil } ?? false
    let isPlain: Bool = PathVariants.isPlain(path.span) && !rewrites
    let policy: String? = required.map { logins[$0].policy }
    let namespace: String? = position.flatMap { routes[$0].origin?.namespace }
    return logins.closedPlaces.contains { place in
      let passesLoginOfPlace: Bool = policy != nil && place.policy == policy
      let coversNamespace: Bool = place.namespace == nil || place.namespace == namespace
      guard place.covers(host: name), !passesLoginOfPlace, coversNamespace else { return false }
      return !isPlain || place.prefixes.contains { path.starts(with: $0) }
    }
  }

  /// The logins of the request's host that have this path as their callback or logout path; that of its own route first.
  public func owners(ofPath path: [UInt8]) -> [Int] {
    let named: [Int] = logins.used.filter { index in
      guard let oidc = logins.all[index].oidc else { return false }
      return oidc.callbackPath.utf8.elementsEqual(path) || oidc.logoutPath.utf8.elementsEqual(path)
    }
    if named.isEmpty { return [] }
    let ofHost: Set<Int?> = Set(routes.map(login(of:)) + [login(of: nil)])
    let own: Int? = ownLogin
    return named.filter { $0 == own } + named.filter { $0 != own && ofHost.contains($0) && mayAnswer($0) }
  }

  /// The login of a team that does not own the gateway may respond only on paths routed to its namespace.
  private func mayAnswer(_ index: Int) -> Bool {
    guard logins.guests.contains(index) else { return true }
    if let position { return routes[position].origin?.namespace == logins.all[index].namespace }
    return routes.contains { route in
      guard let origin = route.origin, login(of: route) == index else { return false }
      return origin.root.map { $0.namespace == origin.namespace || $0.delegatesAllPaths } ?? true
    }
  }

  /// Whether the gateway responds without a login: preflights carry no credentials, and login cookies require HTTPS.
  public func isExempt(_ outcome: RouteOutcome, isHTTPS: Bool) -> Bool {
    switch outcome {
    case .preflight, .redirectToHTTPS: true
    case .redirect: !isHTTPS && redirectsToHTTPS
    default: false
    }
  }

  private var redirectsToHTTPS: Bool {
    guard let position, case .redirect(let redirect) = routes[position].action else { return false }
    return redirect.scheme?.elementsEqual("https".utf8) ?? false
  }
}

extension Route {
  fileprivate var matchesClaims: Bool { matches.contains { $0.headers.contains { !$0.claim.isEmpty } } }
}
