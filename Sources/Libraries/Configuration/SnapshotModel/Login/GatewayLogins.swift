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
    /// The route objects that name its Gateway.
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

  /// Requests that an object would guard which a safe start leaves out.
  public struct ClosedPlace: Sendable, Hashable {
    /// A name, `*.suffix` or `*`.
    public let host: String
    /// The beginnings of the paths, in lower case.
    public let prefixes: [[UInt8]]
    /// The policy that guards all of it, and still may where its route or Gateway is served.
    public let policy: String?
    /// Set for a team, whose objects close only its own routes.
    public let namespace: String?

    public init(host: String, prefixes: [[UInt8]], policy: String?, namespace: String?) {
      self.host = host
      self.prefixes = prefixes
      self.policy = policy
      self.namespace = namespace
    }

    public func covers(host name: String) -> Bool { GatewayLogins.covers(host, name) }
  }

  /// A header that logins set, and the routes on which no client may send it although they have no such login.
  public struct ReservedHeader: Sendable, Hashable {
    public let name: [UInt8]
    /// The hosts of the services behind those logins.
    public var services: Set<String> = []
    /// Of the teams that have such a login at this listener.
    public var namespaces: Set<String> = []
    /// It is reserved on all routes of this listener.
    public var isEverywhere: Bool = false

    public init(name: [UInt8]) { self.name = name }
  }

  /// All of the mesh. The other fields have indices into it.
  public var all: [Login] = []
  public var targets: [Target: Int] = [:]
  public var sites: [Site] = []
  /// Those that a request at this listener can meet, in ascending order.
  public var used: [Int] = []
  /// Those of teams and tenants at another's gateway. They guard their routes, and have no say in the gateway's own policies.
  public var guests: Set<Int> = []
  public var teams: Set<String> = []
  public var reservedHeaders: [ReservedHeader] = []
  public private(set) var closedPlaces: [ClosedPlace] = []

  public init() {}

  /// False for a listener that only keeps the cookies and headers of other listeners' logins from its applications.
  public var guardsRoutes: Bool { !used.isEmpty || !closedPlaces.isEmpty }

  /// These two indices stand for logins that nobody can pass.
  public static let conflicting: Int = -1
  public static let closed: Int = -2

  public subscript(index: Int) -> Login {
    if index >= 0 { return all[index] }
    var login = Login(policy: index == Self.closed ? "mesh/safe-start" : "mesh/conflict", created: 0)
    login.problem =
      index == Self.closed
      ? "the safe start leaves out an object that guards this request"
      : "the request's Gateways or VirtualServices disagree about its login; see mesh-node status"
    return login
  }

  public mutating func close(_ places: [ClosedPlace]) { closedPlaces = places }

  private static func covers(_ pattern: String, _ name: String) -> Bool {
    pattern.hasPrefix("*") ? name.hasSuffix(pattern.dropFirst()) : pattern == name
  }

  /// The policy on a rule or its route, which may be one that opens it.
  public func policy(on origin: RouteOrigin) -> Int? {
    targets[Target(kind: origin.kind, namespace: origin.namespace, name: origin.name, rule: origin.rule)]
      ?? targets[Target(kind: origin.kind, namespace: origin.namespace, name: origin.name)]
  }

  /// Nil where the request needs no login.
  ///
  /// - Parameters:
  ///   - origin: of the request's route; nil without one.
  ///   - host: the domain of its virtual host, or else its own host, in lower case.
  public func login(of origin: RouteOrigin?, at host: String) -> Int? {
    guard let origin else { return login(ofSitesAt: host, boundTo: nil) }
    let route = Target(kind: origin.kind, namespace: origin.namespace, name: origin.name)
    if let own = policy(on: origin) {
      // The team's root could hand itself the tokens of another's login, by a header of the response.
      if let root = origin.root, root.namespace != origin.namespace, teams.contains(root.namespace) { return Self.conflicting }
      return all[own].isOpen ? nil : own
    }
    guard let root = origin.root.map({ Target(kind: origin.kind, namespace: $0.namespace, name: $0.name) }) else {
      return login(ofSitesAt: host, boundTo: route)
    }
    if let inherited = targets[root], !all[inherited].isOpen { return inherited }
    return login(ofSitesAt: host, boundTo: root)
  }

  /// A route that belongs to several Gateways is guarded if one of them is, by the one that names the host most precisely.
  private func login(ofSitesAt host: String, boundTo route: Target?) -> Int? {
    var covering: [Site] = sites.filter { Self.covers($0.host, host) }
    if let best = covering.lazy.filter(\.isIsolated).map(\.precision).max() {
      covering.removeAll { $0.isIsolated && $0.precision < best }
    }
    let bound: [Site] = covering.filter { site in route.map(site.routes.contains) ?? false }
    let guarded: [Site] = (bound.isEmpty ? covering : bound).filter { $0.login.map { !all[$0].isOpen } ?? false }
    let best: Int? = guarded.map(\.precision).max()
    let found: [Int] = guarded.filter { $0.precision == best }.compactMap(\.login)
    guard let oldest = found.min() else { return nil }
    return route == nil || found.allSatisfy { all[$0].admitsTheSame(as: all[oldest]) } ? oldest : Self.conflicting
  }

  /// Whether a login of this listener yields claims with that `iss`.
  public func yieldsClaims(of issuer: String) -> Bool {
    used.contains { !guests.contains($0) && OpenIDLogin.isSameIssuer(all[$0].oidc?.issuer ?? all[$0].policy, issuer) }
  }
}
