import MeshObjects
import Primitives
import SnapshotModel

/// Caches one proxy's virtual hosts, reusing those whose inputs have not changed since the last compilation.
struct VirtualHostCache {
  private struct Key: Hashable {
    let scope: String
    let host: String
    let port: UInt16
  }
  private struct TableKey: Hashable {
    let scope: String
    let port: UInt16
  }
  private var known: [Key: CachedVirtualHost] = [:]
  /// The previous compilation's entries, kept for reuse while the current compilation runs.
  private var last: [Key: CachedVirtualHost] = [:]
  private var tables: [TableKey: CachedPortTable] = [:]
  private var lastTables: [TableKey: CachedPortTable] = [:]
  /// The entries of another client, so that equal ones are stored once.
  private var peers: [Key: CachedVirtualHost] = [:]
  private var peerTables: [TableKey: CachedPortTable] = [:]
  /// Running totals of the virtual hosts created, and of those compiled eagerly.
  private(set) var compiled = 0
  private(set) var warmed = 0
  /// The number of virtual host lookups, including cache hits.
  private(set) var visited = 0
  private var dependents = DependentHosts()
  /// Whether every table is cached. False before the first compilation, or if two tables share a scope and port.
  private(set) var knowsAllTables = false
  var tcp = TCPServiceCache()
  var httpRoutes: GatewayAPI.HTTPRouteCompiler.Cache = [:]
  /// Hosts whose destinations may have changed since the virtual hosts were cached. Nil means all hosts.
  private var invalidated: Set<String>? = []

  mutating func resetCounts() {
    compiled = 0
    warmed = 0
    visited = 0
  }

  /// Begins a compilation of all virtual hosts: those that are not used until `end` are forgotten.
  mutating func begin() {
    last = known
    lastTables = tables
    known = Dictionary(minimumCapacity: last.count)
    tables = [:]
    dependents = DependentHosts()
    knowsAllTables = true
  }

  mutating func end() {
    last = [:]
    lastTables = [:]
  }

  /// While `body` runs, reuses another client's cache entries that are also valid for this one.
  ///
  /// - Parameter invalidated: the hosts that may now resolve to other clusters, or nil if any host may.
  mutating func sharing<Result>(
    with peer: VirtualHostCache?, invalidated: Set<String>?, _ body: (inout VirtualHostCache) -> Result
  ) -> Result {
    self.invalidated = invalidated
    tcp.invalidated = invalidated
    peers = peer?.known ?? [:]
    peerTables = peer?.tables ?? [:]
    tcp.peers = peer?.tcp.known ?? [:]
    tcp.peerTables = peer?.tcp.tables ?? [:]
    defer {
      peers = [:]
      peerTables = [:]
      tcp.peers = [:]
      tcp.peerTables = [:]
      self.invalidated = []
      tcp.invalidated = []
    }
    return body(&self)
  }

  /// Returns the virtual hosts that route to any of these hosts, other than those hosts' own services.
  func hosts(dependingOn hosts: Set<String>) -> Set<String> {
    dependents.hosts(leadingTo: hosts).union(tcp.dependents.hosts(leadingTo: hosts))
  }

  private mutating func keep(_ virtualHost: CachedVirtualHost?, as key: Key) {
    let old = if let virtualHost { known.updateValue(virtualHost, forKey: key) } else { known.removeValue(forKey: key) }
    guard old !== virtualHost else { return }
    dependents.replace(old?.dependencies, with: virtualHost?.dependencies, of: key.host, isService: key.scope.isEmpty)
  }

  /// The rules that a virtual host was compiled from; none when there is no such host.
  func rules(of host: String, port: UInt16, scope: String) -> [VirtualServiceIndex.Entry] {
    known[Key(scope: scope, host: host, port: port)]?.rules ?? []
  }

  /// Returns a gateway port's table with some virtual hosts added or removed.
  mutating func table(_ port: UInt16, scope: String, adding added: [CachedVirtualHost], removing removed: Set<String>)
    -> CachedPortTable
  {
    let key = TableKey(scope: scope, port: port)
    if added.isEmpty, removed.isEmpty, let same = tables[key] { return same }
    for host in removed { keep(nil, as: Key(scope: scope, host: host, port: port)) }
    let all = (tables[key]?.virtualHosts ?? []).filter { !removed.contains($0.host) } + added
    let made = CachedPortTable(port: port, virtualHosts: all.sorted { HostName.isMoreSpecific($0.host, $1.host) })
    tables[key] = made
    return made
  }

  /// The findings of the virtual hosts in tables, by port.
  var findings: [Finding] {
    let reporting = tables.filter(\.value.hasFindings)
    return reporting.sorted { ($0.key.port, $0.key.scope) < ($1.key.port, $1.key.scope) }.flatMap(\.value.findings)
  }

  /// Returns a port's cached table, updated for the virtual hosts that have changed.
  mutating func table(_ port: UInt16, _ virtualHosts: [CachedVirtualHost], scope: String = "") -> RouteTable.PortTable {
    let key = TableKey(scope: scope, port: port)
    let made =
      lastTables[key]?.adopting(virtualHosts) ?? peerTables[key]?.adopting(virtualHosts)
      ?? CachedPortTable(port: port, virtualHosts: virtualHosts)
    if tables.updateValue(made, forKey: key) != nil { knowsAllTables = false }
    return made.table
  }

  /// Replaces the gateway's virtual host of the same name.
  mutating func replace(_ virtualHost: CachedVirtualHost, port: UInt16, scope: String) {
    _ = tables[TableKey(scope: scope, port: port)]?.replace(virtualHost)
  }

  mutating func forget(_ host: String, port: UInt16, scope: String = "") {
    keep(nil, as: Key(scope: scope, host: host, port: port))
  }

  /// Adds, replaces or removes a virtual host in the table of a client; see `CachedPortTable.put`.
  mutating func put(_ virtualHost: CachedVirtualHost?, as host: RevisedHost, port: UInt16, in routes: inout RouteTable) -> Bool
  {
    let key = TableKey(scope: "", port: port)
    if virtualHost == nil && tables[key] == nil { return true }
    guard tables[key, default: CachedPortTable(port: port, virtualHosts: [])].put(virtualHost, as: host) else { return false }
    if tables[key]?.isEmpty == true { tables[key] = nil }
    routes.ports.put(tables[key]?.table, port: port, by: \.port)
    return true
  }

  /// Returns the virtual host for a name and port, reusing the cached one while it is valid.
  ///
  /// - Parameters:
  ///   - scope: a part of the cache key. It must name every changeable property of the proxy that `compile` reads.
  ///   - rules: the VirtualServices that `compile` reads. The cached virtual host is reused only if they are unchanged.
  ///   - queries: returns every destination that `compile` may look up.
  mutating func virtualHost(
    _ host: String, port: UInt16, domains: [String], scope: String = "", rules: [VirtualServiceIndex.Entry],
    client: ClientScope, pool: inout ClusterPool, queries: () -> [DestinationQuery],
    compile: @escaping @Sendable (DestinationDependencies) -> [Route]
  ) -> CachedVirtualHost {
    let key = Key(scope: scope, host: host, port: port)
    visited += 1
    let earlier = last[key] ?? known[key]
    if let virtualHost = earlier, virtualHost.rules.elementsEqual(rules, by: ===), virtualHost.domains == domains,
      virtualHost.dependencies.areValid(for: client, &pool, invalidated: invalidated)
    {
      keep(virtualHost, as: key)
      return virtualHost
    }
    if let virtualHost = peers[key], virtualHost.rules.elementsEqual(rules, by: ===), !rules.contains(where: \.dependsOnClient),
      virtualHost.dependencies.areValid(for: client, &pool, invalidated: nil)
    {
      let same = virtualHost.domains == domains ? virtualHost : CachedVirtualHost(virtualHost, domains: domains)
      keep(same, as: key)
      return same
    }
    compiled += 1
    let dependencies = DestinationDependencies(queries(), for: client, &pool)
    for entry in rules { _ = entry.costlyPatterns?.value }
    let content = Lazy { HostRoutes(compile(dependencies)) }
    if earlier?.content.isMade == true {
      // Compile eagerly if the previous version of this host was in use.
      warmed += 1
      _ = content.value
    }
    let virtualHost = CachedVirtualHost(
      host, port: port, domains: domains, content: content, rules: rules, dependencies: dependencies)
    keep(virtualHost, as: key)
    return virtualHost
  }
}
