/// The match conditions of an EnvoyFilter patch, except those on the proxy. A nil condition matches everything.
public struct PatchMatch: Hashable, Sendable {
  public enum Context: String, CaseIterable, Sendable {
    case any = "ANY"
    case inbound = "SIDECAR_INBOUND"
    case outbound = "SIDECAR_OUTBOUND"
    case gateway = "GATEWAY"
    case waypoint = "WAYPOINT"
  }

  public struct Listener: Hashable, Sendable {
    public var name: String?
    /// `portNumber` and `destinationPort`.
    public var ports: [Int] = []
    public var chain: String?
    public var serverName: String?
    public var transportProtocol: String?
    public var applicationProtocols: [String] = []
    /// True matches the HTTP connection manager, and false matches the TCP proxy.
    public var isHTTP: Bool?
    public init() {}
  }

  public struct Routes: Hashable, Sendable {
    public var name: String?
    public var port: Int?
    public var portName: String?
    public var gateway: String?
    public var virtualHost: String?
    public var domain: String?
    public var route: String?
    public var action = RouteNames.Action.any
    public init() {}

    public var namesRoute: Bool { route != nil || action != .any }
  }

  public struct Cluster: Hashable, Sendable {
    public var name: String?
    public var service: String?
    public var subset: String?
    public var port: Int?
    public init() {}
  }

  public var context = Context.any
  public var listener = Listener()
  public var routes = Routes()
  public var cluster = Cluster()

  public init(context: Context = .any) { self.context = context }

  public func holds(in context: Context) -> Bool { self.context == .any || self.context == context }

  /// Whether this match selects every HTTP listener that `other` selects.
  public func includes(_ other: PatchMatch) -> Bool {
    holds(in: other.context) && listener.includes(other.listener) && (routes == Routes() || routes == other.routes)
  }

  /// The conditions on the listener, its filter chain and its route configuration.
  public func holds(at site: PatchSite) -> Bool {
    holds(in: site.context) && listener.holds(at: site) && routes.holds(at: site)
  }

  public func holds(forVirtualHostOf names: RouteNames, at site: PatchSite) -> Bool {
    holds(at: site) && routes.virtualHost.allSatisfy { names.hasVirtualHost(named: $0, at: site) }
      && routes.domain.allSatisfy(names.domains.contains)
  }

  public func holds(for names: RouteNames, at site: PatchSite) -> Bool {
    holds(forVirtualHostOf: names, at: site) && routes.route.admits(names.route)
      && (routes.action == .any || routes.action == names.action)
  }

  /// - Parameter name: the cluster's name in Istio's form, such as `outbound|9080|v1|reviews.default.svc.cluster.local`.
  public func holds(forCluster name: String, in context: Context) -> Bool {
    guard holds(in: context) else { return false }
    if let wanted = cluster.name { return wanted == name }
    guard let parts = ClusterName(name) else { return cluster == Cluster() }
    // Inbound cluster names have no host, so, as in Istio, the host condition always matches them.
    return cluster.port.admits(Int(parts.port)) && cluster.subset.admits(parts.subset)
      && (context == .inbound || cluster.service.admits(parts.host))
  }
}

extension PatchMatch.Listener {
  fileprivate func includes(_ other: Self) -> Bool {
    name.admits(other.name) && ports.allSatisfy(other.ports.contains) && chain.admits(other.chain)
      && serverName.admits(other.serverName) && transportProtocol.admits(other.transportProtocol)
      && applicationProtocols.allSatisfy(other.applicationProtocols.contains) && isHTTP.admits(other.isHTTP ?? true)
  }

  fileprivate func holds(at site: PatchSite) -> Bool {
    name.admits(site.listenerName) && ports.allSatisfy { $0 == site.port } && chain.admits(site.chainName)
      && serverName.allSatisfy(site.hasServerName) && transportProtocol.admits(site.isTLS ? "tls" : "raw_buffer")
      && applicationProtocols.allSatisfy(site.applicationProtocols.contains) && isHTTP.admits(site.isHTTP)
  }
}

extension PatchMatch.Routes {
  fileprivate func holds(at site: PatchSite) -> Bool {
    guard name.allSatisfy(site.routeConfigurationNames.contains),
      port.allSatisfy({ port in site.ports.contains { $0 == port } })
    else { return false }
    guard site.context == .gateway else { return true }
    return portName.admits(site.server?.portName) && gateway.admits(site.server?.gateway)
  }
}

extension Optional where Wrapped: Equatable {
  /// An optional condition holds if it is nil, or if it equals the value or passes the test.
  fileprivate func admits(_ value: Wrapped?) -> Bool { self == nil || self == value }
  fileprivate func allSatisfy(_ holds: (Wrapped) -> Bool) -> Bool { map(holds) ?? true }
}
