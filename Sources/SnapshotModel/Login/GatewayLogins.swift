/// Says which login a request at one listener of a gateway has to pass: that of its rule, else of its route, else of its Gateway.
public struct GatewayLogins: Sendable, Hashable {
  /// A route object, or one rule of it.
  public struct Target: Sendable, Hashable {
    private let kind: String
    private let namespace: String
    private let name: String
    public var rule: Int?

    public init(kind: String, namespace: String, name: String, rule: Int? = nil) {
      (self.kind, self.namespace, self.name, self.rule) = (kind, namespace, name, rule)
    }
  }

  /// One listener of a Gateway of the Gateway API, or one host of Istio's Gateway.
  public struct Site: Sendable, Hashable {
    /// A name, `*.suffix` or `*`.
    public let host: String
    /// The route objects that name its Gateway.
    public let routes: Set<Target>
    public let login: Int?

    public init(host: String, routes: Set<Target>, login: Int?) { (self.host, self.routes, self.login) = (host, routes, login) }

    fileprivate func covers(_ name: String) -> Bool { host.hasPrefix("*") ? name.hasSuffix(host.dropFirst()) : host == name }
    fileprivate var precision: Int { host.hasPrefix("*") ? host.utf8.count : .max }
  }

  /// All of the mesh. The other fields have indices into it.
  public var all: [Login] = []
  public var targets: [Target: Int] = [:]
  public var sites: [Site] = []
  /// In the Gateway API a host belongs only to the listeners that name it most precisely. Istio merges the routes of all.
  public var isolatesHosts: Bool = false
  /// Those that a request at this listener can meet, in ascending order.
  public var used: [Int] = []
  /// Those of teams and tenants at another's gateway. They guard their routes, and have no say in the gateway's own policies.
  public var guests: Set<Int> = []

  public init() {}

  /// Nil where the request needs no login.
  ///
  /// - Parameters:
  ///   - origin: of the request's route; nil without one.
  ///   - host: the domain of its virtual host, or else its own host, in lower case.
  public func login(of origin: RouteOrigin?, at host: String) -> Int? {
    let rule: Target? = origin.map { Target(kind: $0.kind, namespace: $0.namespace, name: $0.name, rule: $0.rule) }
    var route: Target? = rule
    route?.rule = nil
    if let own = rule.flatMap({ targets[$0] }) ?? route.flatMap({ targets[$0] }) { return all[own].isOpen ? nil : own }
    var covering: [Site] = sites.filter { $0.covers(host) }
    if isolatesHosts, let best = covering.map(\.precision).max() { covering.removeAll { $0.precision < best } }
    let bound: [Site] = covering.filter { site in route.map(site.routes.contains) ?? false }
    // Where the route may belong to several Gateways, it is guarded if one of them is.
    return (bound.isEmpty ? covering : bound).compactMap(\.login).first { !all[$0].isOpen }
  }

  /// Whether a login of this listener yields claims with that `iss`.
  public func yieldsClaims(of issuer: String) -> Bool {
    func bare(_ text: String) -> Substring { text.hasSuffix("/") ? text.dropLast() : text[...] }
    return used.contains { !guests.contains($0) && bare(all[$0].oidc?.issuer ?? all[$0].policy) == bare(issuer) }
  }
}
