import HTTPCodec
import Primitives
import SnapshotModel

/// Finds the login of a request at a gateway. Logins are indices into `GatewayLogins.all`.
public struct LoginSelection {
  private let logins: GatewayLogins
  /// Those of the request's virtual host.
  private let routes: [Route]
  private let position: Int?
  private let host: String

  /// - Parameter route: that the request has; nil: none fits it.
  public init(_ logins: GatewayLogins, for head: RequestHead, on route: RouteReference?, in table: RouteTable) {
    self.logins = logins
    position = route?.route
    let index: Int? =
      route?.virtualHost
      ?? table.ports.first.flatMap { Router.find(head, RequestContext(port: $0.port), in: table) }?.virtualHost
    let found: VirtualHost? = index.map { table.ports[route?.port ?? 0].virtualHosts[$0] }
    routes = found?.compiled.routes ?? []
    host = found?.domains.first ?? head.headers.text(head.host).lowercased()
  }

  /// Routes the request first.
  public init(
    _ logins: GatewayLogins, routing head: RequestHead, at listener: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?
  ) {
    var context: RequestContext = RequestContext(port: listener.port, isHTTPS: isHTTPS)
    context.claims = claims
    self.init(logins, for: head, on: Router.find(head, context, in: listener.table)?.route, in: listener.table)
  }

  /// The login that the request has to pass. Without a route, that of a route which it may get by its claims.
  public var required: Int? {
    if let position { return logins.login(of: routes[position].origin, at: host) }
    return logins.login(of: nil, at: host)
      ?? routes.lazy.filter(\.matchesClaims).compactMap { [logins, host] in logins.login(of: $0.origin, at: host) }.first
  }

  /// The logins of the request's host that have this path as their callback or logout path; that of its own route first.
  public func owners(ofPath path: [UInt8]) -> [Int] {
    let named: [Int] = logins.used.filter { index in
      guard let oidc = logins.all[index].oidc else { return false }
      return oidc.callbackPath.utf8.elementsEqual(path) || oidc.logoutPath.utf8.elementsEqual(path)
    }
    if named.isEmpty { return [] }
    let ofHost: Set<Int?> = Set(routes.map { logins.login(of: $0.origin, at: host) } + [logins.login(of: nil, at: host)])
    let own: Int? = required
    return named.filter { $0 == own } + named.filter { $0 != own && ofHost.contains($0) }
  }

  /// Whether the request's route only sends the client to HTTPS, where alone a browser keeps a login's cookies.
  public var redirectsToHTTPS: Bool {
    guard let position, case .redirect(let redirect) = routes[position].action else { return false }
    return redirect.scheme?.elementsEqual("https".utf8) ?? false
  }
}

extension Route {
  fileprivate var matchesClaims: Bool { matches.contains { $0.headers.contains { !$0.claim.isEmpty } } }
}

extension Explanation {
  /// Says which login stands before the route. One that cannot work is the verdict.
  public mutating func addLogin(for head: RequestHead, at listener: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?) {
    guard let logins = listener.access.logins,
      let index = LoginSelection(logins, routing: head, at: listener, isHTTPS: isHTTPS, claims).required
    else { return }
    let login: Login = logins.all[index]
    if let problem = login.problem {
      verdict = Verdict(
        kind: .denied, sentence: "the login of SecurityPolicy \(login.policy) cannot work: \(problem)", status: 500, flags: "-")
      return
    }
    let methods: [String?] = [
      login.passwords.map { _ in "a password" }, login.apiKeys.map { _ in "an API key" },
      login.oidc.map { "a login at \($0.issuer)\($0.passesVerifiedTokens ? " or a verified token" : "")" },
    ]
    let needs: String = methods.compactMap(\.self).joined(separator: " and ")
    policies.append(
      Policy(name: "login", value: "SecurityPolicy \(login.policy) demands \(needs); explained without its claims"))
  }
}
