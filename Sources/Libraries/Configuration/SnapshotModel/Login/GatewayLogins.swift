/// Says which login a request at one listener of a gateway has to pass: that of its rule, else of its route, else of the
/// VirtualService that has delegated to that route, else of its Gateway.
public struct GatewayLogins: Sendable, Hashable {
  /// A route object, or one rule of it.
  public struct Target: Sendable, Hashable {
    private let kind: String
    private let namespace: String
    private let name: String
    public var rule: Int?

    public init(kind: String, namespace: String, name: String, rule: Int? = nil) {
      self.kind = kind
      self.namespace = namespace
      self.name = name
      self.rule = rule
    }
  }

  /// One listener of a Gateway of the Gateway API, or one host of Istio's Gateway.
  public struct Site: Sendable, Hashable {
    /// A name, `*.suffix` or `*`.
    public let host: String
    /// The route objects that are attached to the Gateway.
    public let routes: Set<Target>
    public let login: Int?
    /// In the Gateway API a host belongs only to the listeners that name it most precisely. Istio merges the routes of all.
    fileprivate let isIsolated: Bool

    public init(host: String, routes: Set<Target>, login: Int?, isIsolated: Bool) {
      self.isIsolated = isIsolated
      self.host = host
      self.routes = routes
      self.login = login
    }

    fileprivate var precision: Int { host.hasPrefix("*") ? host.utf8.count : .max }
  }

  /// Requests that are denied because the node started in safe mode without the object that protects them.
  public struct ClosedPlace: Sendable, Hashable {
    /// A name, `*.suffix` or `*`.
    public let host: String
    /// The path prefixes, in lower case.
    public let prefixes: [[UInt8]]
    /// The policy that protects all these requests, and can still do so where its route or Gateway is served.
    public let policy: String?
    /// If the omitted object belongs to a team, its namespace. Only that team's routes are then blocked.
    public let namespace: String?

    public init(host: String, prefixes: [[UInt8]], policy: String?, namespace: String?) {
      self.host = host
      self.prefixes = prefixes
      self.policy = policy
      self.namespace = namespace
    }

    public func covers(host name: String) -> Bool { GatewayLogins.covers(host, name) }
  }

  /// An identity header that logins set, and the other routes on which clients must not be able to spoof it.
  public struct ReservedHeader: Sendable, Hashable {
    public let name: [UInt8]
    /// The hosts of the services protected by logins that set this header.
    public var services: Set<String> = []
    /// The team namespaces that have a login at this listener which sets this header.
    public var namespaces: Set<String> = []
    /// Whether the header is reserved on all routes of this listener.
    public var isEverywhere: Bool = false

    public init(name: [UInt8]) { self.name = name }
  }

  /// All logins of the mesh. The other properties hold indices into this array.
  public var all: [Login] = []
  public var targets: [Target: Int] = [:]
  public var sites: [Site] = []
  /// The logins that can apply to a request at this listener, in ascending order.
  public var used: [Int] = []
  /// The logins of teams and tenants at a gateway they do not own. They protect their routes, but do not affect the gateway's
  /// policies.
  public var guests: Set<Int> = []
  public var teams: Set<String> = []
  public var reservedHeaders: [ReservedHeader] = []
  public private(set) var closedPlaces: [ClosedPlace] = []

  public init() {}

  /// Whether any route is protected. If not, the listener only strips the cookies and headers of other listeners' logins.
  public var guardsRoutes: Bool { !used.isEmpty || !closedPlaces.isEmpty }

  /// These two sentinel indices represent logins that reject every request.
  public static let conflicting: Int = -1
  public static let closed: Int = -2

  public subscript(index: Int) -> Login {
    if index >= 0 { return all[index] }
    var login = Login(policy: index == Self.closed ? "mesh/safe-start" : "mesh/conflict", created: 0)
    login.problem =
      index == Self.closed
      ? "the safe start leaves out an access control of this request"
      : "the request's Gateways or VirtualServices disagree about its login; see mesh-node status"
    return login
  }

  public mutating func close(_ places: [ClosedPlace]) { closedPlaces = places }

  private static func covers(_ pattern: String, _ name: String) -> Bool {
    pattern.hasPrefix("*") ? name.hasSuffix(pattern.dropFirst()) : pattern == name
  }

  /// The policy attached to a rule or its route. It may be one that exempts the route from login.
  public func policy(on origin: RouteOrigin) -> Int? {
    targets[Target(kind: origin.kind, namespace: origin.namespace, name: origin.name, rule: origin.rule)]
      ?? targets[Target(kind: origin.kind, namespace: origin.namespace, name: origin.name)]
  }

  /// The index of the login that a request has to pass; nil if it needs none.
  ///
  /// - Parameters:
  ///   - origin: where the request's route was defined; nil if it has no route.
  ///   - host: the domain of the request's virtual host, or else the request's own host, in lower case.
  public func login(of origin: RouteOrigin?, at host: String) -> Int? {
    guard let origin else { return login(ofSitesAt: host, boundTo: nil) }
    let route = Target(kind: origin.kind, namespace: origin.namespace, name: origin.name)
    if let own = policy(on: origin) {
      // A team's root VirtualService could steal the tokens of another namespace's login through a response header.
      if let root = origin.root, root.namespace != origin.namespace, teams.contains(root.namespace) { return Self.conflicting }
      return all[own].isOpen ? nil : own
    }
    guard let root = origin.root.map({ Target(kind: origin.kind, namespace: $0.namespace, name: $0.name) }) else {
      return login(ofSitesAt: host, boundTo: route)
    }
    if let inherited = targets[root], !all[inherited].isOpen { return inherited }
    return login(ofSitesAt: host, boundTo: root)
  }

  /// Returns the Gateway-level login for a route, or for a request without one.
  ///
  /// The candidates are the sites that cover the host and have the route, or all that cover the host if none has the route.
  /// Among those with a login, the most specific host wins. Equally specific logins that admit different clients conflict.
  private func login(ofSitesAt host: String, boundTo route: Target?) -> Int? {
    var covering: [Site] = sites.filter { Self.covers($0.host, host) }
    if let best = covering.lazy.filter(\.isIsolated).map(\.precision).max() {
      covering.removeAll { $0.isIsolated && $0.precision < best }
    }
    let withRoute: [Site] = covering.filter { site in route.map(site.routes.contains) ?? false }
    let withLogin: [Site] = (withRoute.isEmpty ? covering : withRoute).filter { $0.login.map { !all[$0].isOpen } ?? false }
    let bestPrecision: Int? = withLogin.map(\.precision).max()
    let logins: [Int] = withLogin.filter { $0.precision == bestPrecision }.compactMap(\.login)
    guard let oldest = logins.min() else { return nil }
    if route == nil { return oldest }
    let doAllAgree: Bool = logins.allSatisfy { all[$0].admitsTheSame(as: all[oldest]) }
    return doAllAgree ? oldest : Self.conflicting
  }

  /// Whether a login of this listener yields claims with that `iss`.
  public func yieldsClaims(of issuer: String) -> Bool {
    used.contains { !guests.contains($0) && OpenIDLogin.isSameIssuer(all[$0].oidc?.issuer ?? all[$0].policy, issuer) }
  }
}
