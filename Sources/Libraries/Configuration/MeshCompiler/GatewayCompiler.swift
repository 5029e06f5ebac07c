import MeshObjects
import Primitives
import SnapshotModel

/// The ports that one gateway workload opens and what they route (Istio, Gateway).
struct GatewayCompiler {
  let catalog: ServiceCatalog
  let virtualServices: VirtualServiceIndex
  @Shared var settings: MeshSettings
  let compiler: RouteCompiler
  let objects: [StoredObject]
  let secrets: SecretTable
  let workload: WorkloadRecord
  let client: ClientScope
  /// Index into `MeshSnapshot.localWorkloads`.
  let localWorkload: Int
  /// Set if the servers are unchanged since the last compilation, so that their tables are updated incrementally.
  var delta: Delta?

  struct Delta {
    /// The old and new versions of the changed VirtualServices.
    let edited: [VirtualServiceIndex.Entry]
    /// Hosts whose destinations may have changed.
    let invalidated: Set<String>
  }

  /// The Istio Gateway servers that share a port, all with the same class of protocol.
  struct Listener {
    enum Kind: String { case http = "HTTP", tls = "TLS", tcp = "TCP" }
    typealias Item = (gateway: ObjectKey, server: Gateway.Server)
    let kind: Kind
    var gateways: [String] = []
    var servers: [Item] = []

    /// The servers of one Gateway come one after the other.
    mutating func append(_ item: Item) {
      if servers.last?.gateway != item.gateway { gateways.append("\(item.gateway.namespace)/\(item.gateway.name)") }
      servers.append(item)
    }
  }

  func credentials(of gateway: ObjectKey) -> CredentialIndex {
    CredentialIndex(secrets, namespace: workload.namespace, isOfIngress: IngressRules.made(gateway))
  }

  var site: GatewaySite {
    GatewaySite(workload, hosts: [settings.localAddress, settings.secondAddress].compactMap(\.self))
  }

  func servers() -> IstioServers {
    IstioServers(at: site, among: objects, GatewayScope(among: objects), teams: settings.teams, openedPort: listeningPort)
  }

  func compile(_ servers: IstioServers, _ cache: inout VirtualHostCache, pool: inout ClusterPool, findings: inout [Finding])
    -> [GatewayListener]
  {
    if delta == nil { cache.begin() }
    defer { cache.end() }
    var listeners: [GatewayBinding: Listener] = [:]
    for server in servers.all { add(server, to: &listeners, &findings) }
    var result: [GatewayListener] = []
    for place in listeners.keys.sorted(by: { ($0.port, $0.bind ?? "") < ($1.port, $1.bind ?? "") }) {
      guard let listener = listeners[place] else { continue }
      let port = place.port
      guard listener.kind == .http else {
        result +=
          listener.kind == .tcp
          ? plainListener(listener, at: place, pool: &pool)
          : secureListeners(listener, at: place, &cache, pool: &pool, findings: &findings)
        continue
      }
      let table = table(listener, among: listener.servers, at: place, &cache, pool: &pool, findings: &findings)
      let redirects = listener.servers.filter { $0.server.tls?.httpsRedirect == true }.flatMap { item in
        item.server.hosts.map { ServerHost($0, namespace: item.gateway.namespace).host }
      }
      var one = GatewayListener(
        port: port, gateways: listener.gateways, localWorkload: localWorkload, table: table,
        httpsRedirectHosts: Array(Set(redirects)).sorted())
      one.bind = place.bind
      one.plainHosts = listener.servers.flatMap(\.server.bareHosts)
      one.translatesGRPCWeb = listener.servers.contains { $0.server.protocol == .grpcWeb }
      result.append(one)
    }
    return result
  }

  /// Compiles the Gateway API listeners, except those whose port is taken by an Istio Gateway.
  func compile(
    _ topology: GatewayAPI.Topology, owning: Set<ObjectKey>, beside servers: IstioServers,
    _ compiler: GatewayAPI.HTTPRouteCompiler, pool: inout ClusterPool, findings: inout [Finding]
  ) -> [GatewayListener] {
    let gatewayAPI = GatewayAPI.ListenerCompiler(
      topology: topology, settings: settings, localWorkload: localWorkload, site: site, owning: owning, servers: servers,
      compiler: compiler)
    var listeners = gatewayAPI.compile(findings: &findings) {
      [client, certificates = topology.backendCertificates] target, gateway in
      let query = DestinationQuery(
        host: target.host, subset: nil, port: target.port, listenerPort: target.port, isUDP: target.isUDP)
      var scope = client
      if let gateway, certificates[gateway] != nil { scope.gateway = gateway }
      return pool.destination(query, client: scope)
    }
    for (index, listener) in listeners.enumerated() {
      guard case .autoPassthrough = listener.role else { continue }
      let hosts = listener.serverNames.map { ServerHost($0.text, namespace: "") }
      listeners[index].role = .autoPassthrough(exposedClusters(hosts, pool: &pool))
    }
    return listeners
  }

  /// Adds a server to its port. The first server fixes the port's protocol class, and later conflicting ones are dropped.
  private func add(_ found: IstioServers.Server, to listeners: inout [GatewayBinding: Listener], _ findings: inout [Finding]) {
    let server = found.spec
    let key = found.gateway
    let place = place(of: server, at: found.port)
    func drop(_ reason: String) {
      findings.append(
        Finding(
          severity: .error, code: Finding.Code.conflictingGateways, object: key.description,
          path: (.spec / "servers")[found.index], reason: reason, hint: "use another port"))
    }
    if place.bind == nil || NodePorts.isEveryAddress(place.bind), let owner = settings.nodePorts?.owner(of: place.port) {
      return drop("port \(place.port) is not opened: it is \(owner)")
    }
    let kind: Listener.Kind =
      if server.protocol.isPlaintextHTTP { .http } else if server.protocol.needsTLS { .tls } else { .tcp }
    if let open = listeners[place], open.kind != kind || kind == .tcp {
      return drop("port \(place.name) is already open for \(open.kind.rawValue) by \(open.gateways[0])")
    }
    listeners[place, default: Listener(kind: kind)].append((key, server))
  }

  /// Returns the socket that a server listens on. Servers with different sockets share nothing (Istio, `bind`). A `bind` is dropped
  /// if the gateway would listen exactly there without it.
  private func place(of server: Gateway.Server, at port: UInt16?) -> GatewayBinding {
    guard let port else { return GatewayBinding(port: 0, bind: server.bind) }
    let ownAddresses = GatewayLabels.addresses(workload.labels)
    let isImplied: Bool =
      if ownAddresses.isEmpty {
        server.bind == settings.localAddress && settings.secondAddress == nil
      } else {
        NodePorts.isEveryAddress(server.bind) || ownAddresses == [server.bind ?? ""]
      }
    return GatewayBinding(port: port, bind: isImplied ? nil : server.bind)
  }

  /// A server's port is the port of the gateway's Service when one is known: what is opened is the target port.
  private func listeningPort(_ number: UInt16) -> UInt16 {
    for entry in catalog.services(of: workload).lazy.map({ catalog.entries[$0] }) where entry.translatesGatewayPorts {
      guard case .workloads(let selector) = entry.source, !selector.isEmpty,
        let index = entry.service.ports.firstIndex(where: { $0.number == number })
      else { continue }
      return workload.gatewayPort(for: entry, port: index)
    }
    return workload.ownGatewayPort(for: number)
  }

  /// Compiles the route table of a listener's servers. With a `delta`, only the hosts that it concerns are compiled again.
  ///
  /// - Parameter all: all servers of the port, which may withhold hosts from a team's wildcard.
  func table(
    _ listener: Listener, among all: [Listener.Item], at opened: GatewayBinding, _ cache: inout VirtualHostCache,
    pool: inout ClusterPool,
    findings: inout [Finding]
  ) -> RouteTable {
    let port = opened.port
    var rules: [String: [VirtualServiceIndex.Entry]] = [:]
    let servers = listener.servers.map { ServerHosts($0, among: all, teams: settings.teams) }
    let isDivided = servers.contains { !$0.withheld.isEmpty }
    let serversByGateway = Dictionary(grouping: servers, by: \.gateway)
    for entry in delta?.edited ?? entries(on: listener.gateways) {
      let routed = hosts(of: entry, on: entry.gateways.flatMap { serversByGateway[$0] ?? [] })
      // A host excluded from a team's wildcard needs a virtual host even without routes, or the wildcard would serve it.
      for host in isDivided ? Array(Set(routed + withheld(from: entry, within: routed, on: servers))) : routed {
        rules[host, default: []].append(entry)
      }
    }
    // Match VirtualServices against the port number in the Gateway, not the port that is actually opened.
    let written = listener.servers.first?.server.port ?? port
    let place = RouteCompiler.Place(client: client, gateways: Set(listener.gateways), port: written)
    // The scope is the table's cache key, so it spells out everything about the servers on which the routes depend.
    let names = listener.kind == .http ? "" : listener.servers.map(\.server.portName).joined(separator: ",")
    let owners: RouteOwners? =
      GatewayListener.spanNamespaces(listener.gateways) ? RouteOwners(listener.gateways, serversByGateway) : nil
    let division = isDivided || owners != nil ? all.map { " \($0.gateway) \($0.server.hosts)" }.joined() : ""
    let scope = "\(opened.name) \(written) \(listener.gateways.joined(separator: ",")) \(names)\(division)"
    let site = TableSite(port: port, scope: scope, place: place, divided: isDivided ? servers : nil, owners: owners)
    let callers = "the gateway \(workload.name)"
    if let delta {
      // A host that only routes to an invalidated destination is revised too, with no edited rules.
      for host in cache.hosts(dependingOn: delta.invalidated) where rules[host] == nil { rules[host] = [] }
      let revised = revise(site, edited: rules, &cache, &pool)
      findings += revised.findings.map { $0.missing(for: callers) }
      return RouteTable(ports: [revised.table], fallback: .notFound)
    }
    let found = rules.keys.sorted(by: HostName.isMoreSpecific).map { virtualHost($0, rules[$0] ?? [], site, &cache, &pool) }
    findings += found.flatMap(\.findings).map { $0.missing(for: callers) }
    return RouteTable(ports: [cache.table(port, found, scope: scope)], fallback: .notFound)
  }

  /// A table's cache key, and the context that its rules are matched against.
  private struct TableSite {
    let port: UInt16
    let scope: String
    let place: RouteCompiler.Place
    /// The port's servers if they exclude some hosts from a team's wildcard, and otherwise nil.
    let divided: [ServerHosts]?
    /// Nil if the port's Gateways all belong to one namespace.
    let owners: RouteOwners?
  }

  /// The Gateways of a port that several namespaces share.
  private final class RouteOwners {
    /// The owner of each host of the VirtualServices that have been asked for, since a table asks once for each host.
    var byEntry: [ObjectKey: [String: Int32]] = [:]
    let servers: [String: [ServerHosts]]
    /// The position of each namespace's first Gateway.
    let positions: [String: Int32]

    init(_ gateways: [String], _ servers: [String: [ServerHosts]]) {
      self.servers = servers
      positions = Dictionary(gateways.enumerated().map { (GatewayListener.namespace(of: $1), Int32($0)) }) { first, _ in first }
    }
  }

  /// Finds the `Route.istioGateway` of a VirtualService's routes for a host. Of the Gateways through which it routes the host,
  /// the one that names the host most exactly publishes them, then one of its own namespace, and then the oldest.
  private func owner(of entry: VirtualServiceIndex.Entry, at host: String, among owners: RouteOwners) -> Int32 {
    if let known = owners.byEntry[entry.key] { return known[host] ?? 0 }
    var best: [String: (Int, Int, Int32)] = [:]
    for server in entry.gateways.flatMap({ owners.servers[$0] ?? [] }) {
      let namespace: String = GatewayListener.namespace(of: server.gateway)
      var named = HostSearch(server.hosts.map(\.host))
      for routed in hosts(of: entry, on: [server]) {
        let covering: [String] = named.hosts(overlapping: routed).filter { HostName.covers($0, routed) }
        let exactness: Int = covering.map { $0.count { $0 != "*" } }.max() ?? 0
        let rank: (Int, Int, Int32) = (-exactness, namespace == entry.key.namespace ? 0 : 1, owners.positions[namespace] ?? 0)
        if best[routed].map({ rank < $0 }) ?? true { best[routed] = rank }
      }
    }
    owners.byEntry[entry.key] = best.mapValues(\.2)
    return best[host]?.2 ?? 0
  }

  private func virtualHost(
    _ host: String, _ entries: [VirtualServiceIndex.Entry], _ site: TableSite, _ cache: inout VirtualHostCache,
    _ pool: inout ClusterPool
  ) -> CachedVirtualHost {
    let place = site.place
    let routing = site.divided.map { servers in entries.filter { hosts(of: $0, on: servers).contains(host) } } ?? entries
    let owners: [Int32]? = site.owners.map { owners in routing.map { owner(of: $0, at: host, among: owners) } }
    return cache.virtualHost(
      host, port: site.port, domains: [host], scope: site.scope, rules: entries, client: client, pool: &pool,
      queries: { routing.flatMap { compiler.queries($0.http, at: place) } },
      compile: { [compiler] answers in
        var objects: [[Route]] = routing.map { compiler.routes($0.http, at: place) { answers[$0] } }
        for (index, owner) in (owners ?? []).enumerated() {
          for position in objects[index].indices { objects[index][position].istioGateway = owner }
        }
        return Self.merged(objects)
      })
  }

  /// Compiles these hosts again, within a table that stays as it is otherwise.
  private func revise(
    _ site: TableSite, edited: [String: [VirtualServiceIndex.Entry]], _ cache: inout VirtualHostCache, _ pool: inout ClusterPool
  ) -> CachedPortTable {
    var added: [CachedVirtualHost] = []
    var removed: Set<String> = []
    for (host, entries) in edited.sorted(by: { $0.key < $1.key }) {
      let formerRules = cache.rules(of: host, port: site.port, scope: site.scope)
      let currentRules = (formerRules + entries).filter(virtualServices.isCurrent).sorted(by: VirtualServiceIndex.Entry.isOlder)
      if !currentRules.isEmpty {
        let made = virtualHost(host, currentRules, site, &cache, &pool)
        if formerRules.isEmpty { added.append(made) } else { cache.replace(made, port: site.port, scope: site.scope) }
      } else if !formerRules.isEmpty {
        removed.insert(host)
      }
    }
    return cache.table(site.port, scope: site.scope, adding: added, removing: removed)
  }

  /// Returns the VirtualServices that are bound to one of these gateways, oldest first.
  func entries(on gateways: [String]) -> [VirtualServiceIndex.Entry] {
    if gateways.count == 1 { return virtualServices.byGateway[gateways[0]] ?? [] }
    var seen: Set<ObjectIdentifier> = []
    return gateways.flatMap { virtualServices.byGateway[$0] ?? [] }.filter { seen.insert(ObjectIdentifier($0)).inserted }
      .sorted(by: VirtualServiceIndex.Entry.isOlder)
  }

  /// A server's hosts, parsed once for matching against all VirtualServices.
  private struct ServerHosts {
    let gateway: String
    let namespace: String
    let hosts: [ServerHost]
    /// For each team's wildcard, the hosts under it that the port's servers assign to other namespaces.
    private(set) var withheld: [ServerHost: [String]] = [:]

    init(_ item: Listener.Item, among all: [Listener.Item] = [], teams: Set<String> = []) {
      gateway = "\(item.gateway.namespace)/\(item.gateway.name)"
      namespace = item.gateway.namespace
      hosts = item.server.hosts.map { ServerHost($0, namespace: item.gateway.namespace) }
      for grant in hosts where grant.host.hasPrefix("*") && grant.namespace.map(teams.contains) == true {
        let named = all.flatMap { other in other.server.hosts.map { ServerHost($0, namespace: other.gateway.namespace) } }
        let parts = TeamScope.withheld(from: grant.host, by: named.filter { $0.namespace != grant.namespace }.map(\.host))
        if !parts.isEmpty { withheld[grant] = parts }
      }
    }
  }

  /// Intersects a VirtualService's hosts with the servers' hosts, keeping the more specific of each overlapping pair.
  private func hosts(of entry: VirtualServiceIndex.Entry, on servers: [ServerHosts]) -> [String] {
    let found = servers.flatMap { isBound(entry, to: $0) ? hosts(of: entry, $0) : [] }
    return found.count < 2 ? found : Array(Set(found)).sorted()
  }

  private func isBound(_ entry: VirtualServiceIndex.Entry, to server: ServerHosts) -> Bool {
    entry.gateways.contains(server.gateway) && (entry.leadsOnlyHome || !isGuest(entry, at: server))
      && Visibility.binds(entry.exportTo, gatewayIn: server.namespace, workloadIn: workload.namespace)
  }

  /// Whether the rules belong to a team that does not own the server or its gateway.
  private func isGuest(_ entry: VirtualServiceIndex.Entry, at server: ServerHosts) -> Bool {
    entry.isOfTeam && (server.namespace != entry.key.namespace || workload.namespace != entry.key.namespace)
  }

  /// Intersects a VirtualService's hosts with one server's. If `wanted` is given, it replaces the VirtualService's hosts.
  private func hosts(of entry: VirtualServiceIndex.Entry, _ server: ServerHosts, wanted: [String]? = nil) -> [String] {
    let isGuest = isGuest(entry, at: server)
    var search = HostSearch(wanted ?? entry.hosts)
    return server.hosts.flatMap { host -> [String] in
      guard host.admits(entry.key.namespace, byName: isGuest) else { return [] }
      let common = search.hosts(overlapping: host.host).compactMap { HostName.narrower($0, host.host) }
      guard isGuest, let withheld = server.withheld[host] else { return common }
      return common.filter { name in !withheld.contains { HostName.covers($0, name) } }
    }
  }

  /// The hosts under a team's wildcards that the servers assign to other namespaces, as far as the entry's hosts cover them.
  private func withheld(from entry: VirtualServiceIndex.Entry, within own: [String], on servers: [ServerHosts]) -> [String] {
    let guested = servers.filter { isGuest(entry, at: $0) && isBound(entry, to: $0) }
    let parts = guested.flatMap(\.withheld).filter { $0.key.namespace == entry.key.namespace }.flatMap(\.value)
    return parts.filter { part in own.contains { HostName.covers($0, part) } }
  }

  /// Whether the VirtualService lists this Gateway and is visible to it.
  func isBound(_ entry: VirtualServiceIndex.Entry, to item: Listener.Item) -> Bool { isBound(entry, to: ServerHosts(item)) }

  /// Intersects a VirtualService's hosts with one server's. Other servers are ignored, as SNI has already chosen this one.
  func boundHosts(_ entry: VirtualServiceIndex.Entry, _ item: Listener.Item, wanted: [String]? = nil) -> [String] {
    hosts(of: entry, ServerHosts(item, among: [item], teams: settings.teams), wanted: wanted)
  }

  /// Merges several VirtualServices' routes in order. Each one's routes from its first catch-all onwards move to the end.
  private static func merged(_ objects: [[Route]]) -> [Route] {
    var first: [Route] = []
    var last: [Route] = []
    for routes in objects {
      let index = routes.firstIndex { $0.matches.isEmpty || $0.matches.contains(where: \.isCatchAll) } ?? routes.count
      first += routes[..<index]
      // Split the catch-all route: its matches before the first catch-all one stay in front.
      guard var wide = routes[index...].first else { continue }
      var narrow = wide
      narrow.matches = Array(wide.matches.prefix { !$0.isCatchAll })
      if !narrow.matches.isEmpty { first.append(narrow) }
      wide.matches.removeFirst(narrow.matches.count)
      last += [wide] + routes[(index + 1)...]
    }
    return first + last
  }
}

/// A host of a Gateway server: `host`, or `namespace/host` that only rules of that namespace may use.
struct ServerHost: Hashable {
  let host: String
  let namespace: String?

  init(_ written: String, namespace own: String) {
    let parts = written.lowercased().split(separator: "/", maxSplits: 1).map(String.init)
    host = parts.last ?? written
    let namesNamespace = parts.count == 2 && parts[0] != "*"
    namespace = if !namesNamespace { nil } else if parts[0] == "." { own } else { parts[0] }
  }

  func admits(_ ruleNamespace: String, byName: Bool = false) -> Bool {
    (namespace == nil && !byName) || namespace == ruleNamespace
  }
}

extension RouteMatch {
  /// No condition, or a path condition that every path meets.
  fileprivate var isCatchAll: Bool {
    guard scheme == nil, method == nil, authority == nil, headers.isEmpty, withoutHeaders.isEmpty, queryParameters.isEmpty
    else { return false }
    switch path {
    case nil: return true
    case .prefix(let prefix): return prefix.isEmpty || prefix == [ASCII.slash]
    case .regex(let pattern): return pattern.source == ".*"
    case .exact, .segmentPrefix: return false
    }
  }
}
