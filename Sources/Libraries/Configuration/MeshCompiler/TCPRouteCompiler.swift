import MeshObjects
import Primitives
import SnapshotModel

/// Compiles `tcp[]` and `tls[]` rules for one client of the mesh (Istio, VirtualService).
///
/// A class, because a struct of this size is copied field by field for each service.
final class TCPRouteCompiler {
  let catalog: ServiceCatalog
  let virtualServices: VirtualServiceIndex
  @Shared var settings: MeshSettings
  let compiler: RouteCompiler
  let client: ClientScope
  /// What a Sidecar lets the client see; nil: everything that is exported.
  let scope: SidecarIndex.Scope?
  /// Routes of the Gateway API, where there are any.
  let gatewayAPI: GatewayAPI.Topology?

  init(
    catalog: ServiceCatalog, virtualServices: VirtualServiceIndex, settings: MeshSettings, compiler: RouteCompiler,
    client: ClientScope,
    scope: SidecarIndex.Scope? = nil, gatewayAPI: GatewayAPI.Topology? = nil
  ) {
    self.catalog = catalog
    self.virtualServices = virtualServices
    self.settings = settings
    self.compiler = compiler
    self.client = client
    self.scope = scope
    self.gatewayAPI = gatewayAPI
  }

  /// Creates a TCP route compiler for the same client as an HTTP route compiler.
  convenience init(_ other: MeshRouteCompiler, _ sources: RouteSources) {
    self.init(
      catalog: other.catalog, virtualServices: sources.virtualServices, settings: sources.settings, compiler: sources.compiler,
      client: other.client, scope: other.scope, gatewayAPI: sources.gatewayAPI)
  }

  private struct Port {
    var services: [CachedTCPService] = []
    var serverNames: [ServerNameRoute] = []
  }

  /// The table of everything that this client may open a connection to.
  ///
  /// - Parameter visible: services that the client sees.
  func compile(_ visible: [VisibleService], _ cache: inout TCPServiceCache, pool: inout ClusterPool) -> TCPRouteTable {
    cache.begin()
    defer { cache.end() }
    var ports: [UInt16: Port] = [:]
    let visibleRules = VisibleVirtualServices(index: virtualServices, client: client, scope: scope)
    for service in visible { add(service, visibleRules, to: &ports, &cache, &pool) }
    let entries = meshEntries
    let queries = pool.recording { pool in
      for entry in entries { addServerNames(of: entry, visible, to: &ports, &pool) }
    }.queries
    cache.serverNameHosts = Set(entries.flatMap(\.hosts) + queries.map(\.host))
    return TCPRouteTable(
      ports: ports.keys.sorted().map { number in
        cache.table(number, ports[number]?.services ?? [], Self.sorted(ports[number]?.serverNames ?? []))
      }, isRegistryOnly: !settings.allowsAny(within: scope))
  }

  /// Recompiles these hosts in place. Returns false if the table needs a full rebuild.
  func revise(_ hosts: [RevisedHost], _ table: inout TCPRouteTable, _ cache: inout TCPServiceCache, pool: inout ClusterPool)
    -> Bool
  {
    let visibleRules = VisibleVirtualServices(index: virtualServices, client: client, scope: scope)
    for revised in hosts {
      // Always check port 80, because VirtualServices can add it to a service or remove it.
      let ruledPort = VirtualServiceIndex.Entry.ruledPort
      let hadRuledPort = cache.has(revised.host, port: ruledPort)
      var byPort: [UInt16: Port] = [:]
      if let service = revised.service { add(service, visibleRules, to: &byPort, &cache, &pool) }
      // A Sidecar `egress` listener forwards to the first service on its port. Only a full rebuild keeps that order, so one is
      // needed whenever a host may join or leave a port.
      let dependsOnOrder: Bool = client.egress != nil
      let hasRuledPort: Bool = byPort[ruledPort] != nil
      if dependsOnOrder, hadRuledPort != hasRuledPort { return false }
      for port in Set(byPort.keys).union(revised.ports ?? []).union(hadRuledPort ? [ruledPort] : []) {
        let service = byPort[port]?.services.first
        if dependsOnOrder, revised.isRenamed, service != nil || cache.has(revised.host, port: port) { return false }
        guard cache.put(service, as: revised, port: port, in: &table) else { return false }
      }
    }
    return true
  }

  /// The mesh VirtualServices with SNI routes that are visible to this client, oldest first.
  private var meshEntries: [VirtualServiceIndex.Entry] {
    let visible = VisibleVirtualServices(index: virtualServices, client: client, scope: scope)
    return virtualServices.entries.filter { !$0.tls.isEmpty && visible.imports($0) }
  }

  private func add(
    _ service: VisibleService, _ visibleRules: VisibleVirtualServices, to ports: inout [UInt16: Port],
    _ cache: inout TCPServiceCache,
    _ pool: inout ClusterPool
  ) {
    let target = catalog.entries[service.index].service
    let virtualService = visibleRules[target.host]
    let names = service.names
    for port in virtualService?.ports(of: target) ?? target.routedPorts
    where scope?.admits(target.host, namespace: target.namespace, port: port.number) ?? true {
      if let cached = gatewayAPIService(target, port, names, &pool) {
        ports[port.number, default: Port()].services.append(cached)
        continue
      }
      let hasTCPRules: Bool = virtualService?.tcp.isEmpty == false
      let rules = hasTCPRules && !port.protocol.isDeclaredHTTP ? virtualService : nil
      let cached = cache.service(
        target, port, names: names, rules: rules, query: query(target, port.number), client: client, pool: &pool
      ) { rules, pool in routes(rules, at: place(port.number), pool: &pool) }
      ports[port.number, default: Port()].services.append(cached)
    }
  }

  /// TCPRoutes and TLSRoutes that name the service come before a VirtualService.
  private func gatewayAPIService(
    _ target: Service, _ port: Service.Port, _ names: [String], _ pool: inout ClusterPool
  ) -> CachedTCPService? {
    guard let gatewayAPI, !port.protocol.isDeclaredHTTP else { return nil }
    let connections = GatewayAPI.MeshConnectionCompiler(topology: gatewayAPI, clientNamespace: client.namespace)
    let found = connections.rules(host: target.host, namespace: target.namespace, port: port.number) { backend in
      let query = DestinationQuery(host: backend.host, subset: nil, port: backend.port, listenerPort: port.number)
      return pool.destination(query, client: client)
    }
    guard let found else { return nil }
    var service = TCPService(
      host: target.host, protocol: port.protocol, address: target.addresses.first.flatMap { AddressForm.parse($0) } ?? [],
      routes: found.routes + [TCPRoute(to: pool.destination(query(target, port.number), client: client))],
      serverNames: Self.sorted(found.serverNames))
    service.takeAddresses(of: target)
    return CachedTCPService(service, names: names, rules: nil, dependencies: DestinationDependencies())
  }

  /// The destination query for the service itself.
  private func query(_ target: Service, _ port: UInt16) -> DestinationQuery {
    DestinationQuery(host: target.host, subset: nil, port: port, listenerPort: port)
  }

  private func place(_ port: UInt16) -> RouteCompiler.Place {
    RouteCompiler.Place(client: client, gateways: [GatewayName.mesh], port: port)
  }

  /// `tls[]` rules apply to the ports that they name, else to their hosts' TLS ports, else to 443.
  private func addServerNames(
    of entry: VirtualServiceIndex.Entry, _ visible: [VisibleService], to ports: inout [UInt16: Port], _ pool: inout ClusterPool
  ) {
    let named = Set(entry.tls.flatMap(\.match).compactMap(\.conditions.port))
    var spoken: [UInt16] = []
    for service in visible.map({ catalog.entries[$0.index].service })
    where entry.hosts.contains(where: { HostName.covers($0, service.host) }) {
      for port in service.ports where port.protocol == .tls || port.protocol == .https { spoken.append(port.number) }
    }
    for number in named.union(spoken.isEmpty && named.isEmpty ? [443] : spoken).sorted() {
      ports[number, default: Port()].serverNames += serverNames(entry, at: place(number), within: nil, pool: &pool)
    }
  }

  static func sorted(_ routes: [ServerNameRoute]) -> [ServerNameRoute] {
    routes.sorted { ServerNamePattern.isMoreSpecific($0.pattern, $1.pattern) }
  }
}

// MARK: - Rules, at the mesh and at gateways

extension TCPRouteCompiler {
  /// The `tcp[]` rules that apply to this proxy and port.
  func routes(_ entry: VirtualServiceIndex.Entry, at place: RouteCompiler.Place, pool: inout ClusterPool) -> [TCPRoute] {
    entry.tcp.enumerated().flatMap { index, rule -> [TCPRoute] in
      let fitting = rule.match.filter { applies($0, entry, at: place) }
      if fitting.isEmpty && !rule.match.isEmpty { return [] }
      guard let destinations = destinations(rule.route, entry, at: place, pool: &pool) else { return [] }
      let origin = RouteOrigin(entry.key, rule: index, list: "tcp")
      if rule.match.isEmpty { return [TCPRoute(origin: origin, destinations: destinations)] }
      return fitting.map { match in
        TCPRoute(origin: origin, subnets: match.destinationSubnets.compactMap { AddressBlock($0) }, destinations: destinations)
      }
    }
  }

  /// The `tls[]` rules for this proxy and port, by SNI. A gateway gets only the names that its `hosts` cover.
  func serverNames(
    _ entry: VirtualServiceIndex.Entry, at place: RouteCompiler.Place, within hosts: [String]?, pool: inout ClusterPool
  )
    -> [ServerNameRoute]
  {
    var result: [ServerNameRoute] = []
    for (index, rule) in entry.tls.enumerated() {
      guard let destinations = destinations(rule.route, entry, at: place, pool: &pool) else { continue }
      for match in rule.match where applies(match.conditions, entry, at: place) {
        let subnets = match.conditions.destinationSubnets.compactMap { AddressBlock($0) }
        let route = TCPRoute(
          origin: RouteOrigin(entry.key, rule: index, list: "tls"), subnets: subnets, destinations: destinations)
        for written in match.sniHosts.map({ $0.lowercased() }) {
          let names = hosts.map { $0.compactMap { HostName.narrower(written, $0) } } ?? [written]
          result += Set(names).sorted().map { ServerNameRoute(pattern: ServerNamePattern($0), route: route) }
        }
      }
    }
    return result
  }

  /// Checks where the connection enters. Unlike for HTTP, both `gateways` and the source conditions must match.
  private func applies(
    _ match: VirtualService.ConnectionConditions, _ entry: VirtualServiceIndex.Entry, at place: RouteCompiler.Place
  )
    -> Bool
  {
    if let port = match.port, port != place.port { return false }
    let namespace = entry.key.namespace
    guard
      match.gateways.isEmpty
        || match.gateways.contains(where: { place.gateways.contains(GatewayName.resolve($0, namespace: namespace)) })
    else { return false }
    guard match.sourceNamespace.isEmpty || match.sourceNamespace == place.client.namespace else { return false }
    return Labels.match(match.sourceLabels, place.client.labels)
  }

  private func destinations(
    _ written: [VirtualService.WeightedDestination], _ entry: VirtualServiceIndex.Entry, at place: RouteCompiler.Place,
    pool: inout ClusterPool
  ) -> [WeightedDestination]? {
    let weighted = written.count > 1 ? written.filter { $0.weight > 0 } : written
    guard !weighted.isEmpty else { return nil }
    return weighted.map { item in
      let target = pool.destination(compiler.query(item.destination, entry.key.namespace, at: place), client: place.client)
      return WeightedDestination(
        cluster: target.cluster, clusterName: target.name, weight: UInt32(clamping: max(1, item.weight)))
    }
  }

}
