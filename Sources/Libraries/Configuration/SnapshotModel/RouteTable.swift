import Primitives

/// Virtual hosts by port and host name: what one source workload, or one gateway port, can reach.
public struct RouteTable: Sendable {
  /// Sorted by port. Clients of several namespaces may share them; `port(at:)` adds the short names of `home`.
  public var ports: [PortTable]
  /// The namespace of the clients; nil at a gateway.
  public package(set) var home: HomeNamespace?
  /// The treatment of a host that no virtual host claims.
  public var fallback: Fallback

  public enum Fallback: Sendable, Hashable {
    /// Mesh, ALLOW_ANY: to the request's own destination; index of `PassthroughCluster`.
    case passthrough(ClusterIndex)
    /// Mesh, REGISTRY_ONLY: 502, `BlackHoleCluster`.
    case blackHole
    /// Gateway: 404 NR.
    case notFound
  }

  public struct PortTable: Sendable {
    public var port: UInt16
    public var virtualHosts: ChunkedArray<VirtualHost>
    /// Exact host names (without port) → index into `virtualHosts`.
    public var exact: NameIndex
    /// Wildcard suffixes such as `.example.com`, longest first; the bare `*` has an empty suffix and comes last.
    public private(set) var wildcards: [(suffix: [UInt8], virtualHost: Int)] = []
    /// `wildcards`, indexed for lookup.
    public private(set) var suffixes = SuffixIndex([])

    public init(port: UInt16, virtualHosts: [VirtualHost], exact: NameIndex, wildcards: [(suffix: [UInt8], virtualHost: Int)]) {
      self.port = port
      self.virtualHosts = ChunkedArray(virtualHosts)
      self.exact = exact
      use(wildcards: wildcards)
    }

    package mutating func use(wildcards all: [(suffix: [UInt8], virtualHost: Int)]) {
      wildcards = all.sorted { a, b in
        a.suffix.count != b.suffix.count ? a.suffix.count > b.suffix.count : a.suffix.lexicographicallyPrecedes(b.suffix)
      }
      suffixes = SuffixIndex(wildcards.map { (suffix: $0.suffix, value: $0.virtualHost) })
    }
  }

  public init(ports: [PortTable], fallback: Fallback) {
    self.ports = ports
    self.fallback = fallback
  }

  /// Finds a host's virtual host by its exact name, the longest wildcard, then `*`. A method of `PortTable` would copy the table per call.
  ///
  /// - Parameter index: the port's index in `ports`.
  public func virtualHost(for host: Span<UInt8>, onPort index: Int) -> Int? {
    ports[index].exact.value(of: host, from: home) ?? ports[index].suffixes.value(for: host)
  }
}

public struct VirtualHost: Sendable {
  /// `reviews.default.svc.cluster.local:9080`, Istio's naming.
  public var name: String
  /// As the table stores them; `PortTable.domains(of:)` gives those that a client writes.
  public var domains: [String]
  /// The routes, compiled when a request first needs them: most hosts of a large mesh are never called from a node.
  public var content: Lazy<HostRoutes>

  public init(name: String, domains: [String], routes: [Route]) {
    self.init(name: name, domains: domains, content: Lazy(HostRoutes(routes)))
  }

  public init(name: String, domains: [String], content: Lazy<HostRoutes>) {
    self.name = name
    self.domains = domains
    self.content = content
  }

  /// The routes in the form that requests use.
  @inlinable public var compiled: HostRoutes { content.value }
  /// The routes for display. Routes that no request has needed are compiled without being cached.
  public var routes: [Route] { content.peek.routes }
  /// Whether a request has needed the routes.
  public var isInUse: Bool { content.isMade }
}

/// The routes of a virtual host.
public final class HostRoutes: Sendable {
  /// First match wins.
  public let routes: [Route]
  /// An index of the routes by path; nil if there are too few routes to need one.
  public let index: RouteIndex?
  /// Whether some route has its own access control, so that a request is authorized once its route is final.
  public let isGuarded: Bool
  public let spellings: RouteSpellings?
  /// Whether some route tests the authority, which a client can spell with any port.
  public let testsAuthority: Bool

  public init(_ routes: [Route], isGuarded: Bool = false) {
    self.routes = routes
    self.isGuarded = isGuarded || routes.contains(where: \.isGuard)
    index = RouteIndex(routes)
    spellings = RouteSpellings(routes)
    testsAuthority = routes.contains { $0.matches.contains { $0.authority != nil } }
  }
}
