import MeshObjects
import Primitives
import SnapshotModel

/// A service that is visible to a client, with all the host names and addresses by which the client can reach it.
struct VisibleService {
  /// Index into the catalog's entries.
  let index: Int
  let names: [String]
}

/// The outbound route table of one kind of client workload (Istio, VirtualService).
final class MeshRouteCompiler {
  let catalog: ServiceCatalog
  @Shared var settings: MeshSettings
  let client: ClientScope
  /// The scope of the client's Sidecar; nil: everything that is exported.
  let scope: SidecarIndex.Scope?
  /// The mesh VirtualServices that are visible to this client.
  let virtualServices: VisibleVirtualServices
  /// Routes of the Gateway API, where there are any.
  private let gatewayAPI: GatewayAPI.Topology?
  private let compiler: RouteCompiler

  /// The only port on which VirtualServices apply to a host that has no service.
  private static let unregisteredPort = VirtualServiceIndex.Entry.ruledPort

  init(_ client: ClientScope, _ sources: RouteSources, catalog: ServiceCatalog) {
    self.catalog = catalog
    self.client = client
    settings = sources.settings
    scope = sources.sidecars.scope(of: client)
    virtualServices = VisibleVirtualServices(index: sources.virtualServices, client: client, scope: scope)
    gatewayAPI = sources.gatewayAPI
    compiler = sources.compiler
  }

  func compile(_ visible: [VisibleService], _ cache: inout VirtualHostCache, pool: inout ClusterPool) -> RouteTable {
    var hosts: [UInt16: [CachedVirtualHost]] = [:]
    cache.begin()
    for service in visible {
      for (port, virtualHost) in compiled(service, &cache, &pool) { hosts[port, default: []].append(virtualHost) }
    }
    addUnregistered(visible, &hosts, &cache, &pool)
    let ports = hosts.keys.sorted().map { cache.table($0, hosts[$0] ?? []) }
    cache.end()
    return RouteTable(
      ports: ports, fallback: settings.allowsAny(within: scope) ? .passthrough(ClusterPool.passthrough) : .blackHole)
  }

  // MARK: Incremental updates

  /// The hosts to recompile for this client: those that the old or new entries affect, the invalidated ones, and those that route
  /// to them. Nil if the entries affect more than individual hosts' requests.
  func hosts(
    decidedBy entries: [VirtualServiceIndex.Entry], invalidated: Set<String>, renamed: [String: Set<UInt16>],
    _ cache: VirtualHostCache
  ) -> [RevisedHost]? {
    var found = invalidated.union(cache.hosts(dependingOn: invalidated))
    for entry in entries where entry.isForMesh {
      // SNI routing applies to whole ports, so it cannot be updated host by host.
      guard !entry.routesConnections else { return nil }
      for host in entry.hosts where virtualServices.admits(entry, for: host) {
        guard !host.hasPrefix("*") else { return nil }
        found.insert(host)
      }
    }
    if virtualServices.hasWildcards {
      // A wildcard's rules get their own virtual host only while they cover no service.
      found.formUnion(renamed.keys.flatMap(HostName.wildcards).filter { virtualServices[$0] != nil })
    }
    return found.sorted().map { RevisedHost(host: $0, service: service($0).map(named), ports: renamed[$0]) }
  }

  /// Returns the service with exactly this host name that is visible to the client, if any.
  private func service(_ host: String) -> Int? {
    guard let found = catalog.index(ofHost: host, seenFrom: client.namespace), catalog.entries[found].service.host == host,
      isVisible(found)
    else { return nil }
    return found
  }

  /// Returns the services of these hosts (all if nil) that the client sees or that its VirtualServices route to.
  func services(of hosts: Set<String>?) -> [Int] {
    let seen = hosts.map { $0.compactMap(service).sorted() } ?? visible
    guard scope != nil else { return seen }
    let routed = virtualServices.destinations(among: hosts).compactMap { catalog.index(ofHost: $0, seenFrom: client.namespace) }
    return seen + routed.filter { !isVisible($0) }.sorted()
  }

  /// The hosts for which this client needs clusters that the other one does not.
  func hosts(withOtherClustersThan other: MeshRouteCompiler, _ pool: inout ClusterPool) -> Set<String> {
    let common = Set(other.services(of: nil))
    let own = services(of: nil).filter { service in
      !common.contains(service) || pool.keys(of: service, for: client) != pool.keys(of: service, for: other.client)
    }
    return catalog.withAliases(Set(own.map { catalog.entries[$0].service.host }))
  }

  /// Recompiles these hosts' routes in place. Returns false if the table needs a full rebuild.
  func revise(_ hosts: [RevisedHost], _ table: inout RouteTable, _ cache: inout VirtualHostCache, pool: inout ClusterPool)
    -> Bool
  {
    for revised in hosts {
      var byPort = Dictionary(revised.service.map { compiled($0, &cache, &pool) } ?? []) { first, _ in first }
      // Always check port 80, because VirtualServices can add it to a service or remove it.
      let ports = Set(byPort.keys).union(revised.ports ?? []).union([Self.unregisteredPort])
      for port in ports where byPort[port] == nil { cache.forget(revised.host, port: port) }
      // A host without a service has a virtual host only for its VirtualService, and loses that one when a service appears.
      if revised.service == nil || revised.isRenamed {
        if revised.service == nil, let entry = unregisteredRules(revised.host), !coversService(revised.host) {
          byPort[Self.unregisteredPort] = unregistered(revised.host, entry, &cache, &pool)
        } else {
          cache.forget(revised.host, port: Self.unregisteredPort, scope: Self.unregisteredScope)
        }
      }
      for port in ports {
        guard cache.put(byPort[port], as: revised, port: port, in: &table) else { return false }
      }
    }
    return true
  }

  private func coversService(_ pattern: String) -> Bool {
    pattern.hasPrefix("*")
      && catalog.byHost.keys.contains { host in
        HostName.covers(pattern, host) && HostName.wildcards(covering: host).contains(pattern) && service(host) != nil
      }
  }

  /// Services that are exported to the client and that its Sidecar lets it see.
  var visible: [Int] { catalog.visible(from: client.namespace).filter(isVisible) }

  /// The visible services with their names. The client's namespace goes first, to win short names and shared addresses.
  var named: [VisibleService] {
    let visible = visible
    func isOwn(_ index: Int) -> Bool { catalog.entries[index].service.namespace == client.namespace }
    return visible.filter(isOwn).map(named) + visible.filter { !isOwn($0) }.map(named)
  }

  private func named(_ index: Int) -> VisibleService {
    let target = catalog.entries[index].service
    return VisibleService(
      index: index, names: Self.domains(of: target, client: client, domain: settings.domain, catalog))
  }

  private func isVisible(_ index: Int) -> Bool {
    let service = catalog.entries[index].service
    return scope?.admits(service.host, namespace: service.namespace) ?? true
  }

  private func isVisible(_ service: Service, on port: UInt16) -> Bool {
    scope?.admits(service.host, namespace: service.namespace, port: port) ?? true
  }

  /// The virtual hosts of a service, one for each port that speaks HTTP.
  private func compiled(
    _ service: VisibleService, _ cache: inout VirtualHostCache, _ pool: inout ClusterPool
  ) -> [(port: UInt16, virtualHost: CachedVirtualHost)] {
    let target = catalog.entries[service.index].service
    let virtualService = virtualServices.value(covering: target.host)
    let domains = service.names
    let ports = virtualServices[target.host]?.ports(of: target) ?? target.routedPorts
    let seen = ports.filter { $0.protocol.isHTTP && isVisible(target, on: $0.number) }
    return seen.map { port in
      if let virtualHost = gatewayAPIHost(target, port.number, domains, &pool) { return (port.number, virtualHost) }
      let place = self.place(port.number)
      let own = DestinationQuery(host: target.host, subset: nil, port: port.number, listenerPort: port.number)
      let virtualHost = cache.virtualHost(
        target.host, port: port.number, domains: domains, rules: virtualService.map { [$0] } ?? [], client: client, pool: &pool,
        queries: { [own] + (virtualService.map { compiler.queries($0.http, at: place) } ?? []) },
        compile: { [compiler] answers in
          let routes = virtualService.map { compiler.routes($0.http, at: place) { answers[$0] } } ?? []
          // If the VirtualService has no routes for this port, use the service's default route.
          return routes.isEmpty ? [compiler.defaultRoute(answers[own])] : routes
        })
      return (port.number, virtualHost)
    }
  }

  /// Routes of the Gateway API that name the service come before a VirtualService.
  private func gatewayAPIHost(
    _ service: Service, _ port: UInt16, _ domains: [String], _ pool: inout ClusterPool
  ) -> CachedVirtualHost? {
    guard let gatewayAPI else { return nil }
    let compiler = GatewayAPI.MeshRouteCompiler(topology: gatewayAPI, settings: settings, clientNamespace: client.namespace)
    let routes = compiler.routes(host: service.host, namespace: service.namespace, port: port) { target in
      let query = DestinationQuery(host: target.host, subset: nil, port: target.port, listenerPort: port)
      return pool.destination(query, client: client)
    }
    return routes.map {
      CachedVirtualHost(
        service.host, port: port, domains: domains, content: Lazy(HostRoutes($0)), rules: [],
        dependencies: DestinationDependencies())
    }
  }

  private func place(_ port: UInt16) -> RouteCompiler.Place {
    RouteCompiler.Place(client: client, gateways: [GatewayName.mesh], port: port)
  }

  /// Returns the domains by which a client can address a service (Istio, general rules).
  private static func domains(
    of service: Service, client: ClientScope, domain: String, _ catalog: ServiceCatalog
  ) -> [String] {
    let aliases = catalog.aliases(ofHost: service.host, seenFrom: client.namespace)
    return ([service] + aliases).flatMap { domains(of: $0, seenFrom: client.namespace, domain: domain) }
  }

  private static func domains(of service: Service, seenFrom namespace: String, domain: String) -> [String] {
    var names = [service.host]
    let suffix = ".\(service.namespace).svc.\(domain)"
    if service.host.hasSuffix(suffix) {
      let short = String(service.host.dropLast(suffix.utf8.count))
      names += ["\(short).\(service.namespace).svc", "\(short).\(service.namespace)"]
      // A short name of several labels or with a wildcard gives its namespace a table of its own; see `singledOut`.
      let isLabel = !short.utf8.contains(ASCII.dot) && !short.hasPrefix("*")
      if isLabel {
        names.append(HomeNamespace.storedName(short, in: service.namespace))
      } else if service.namespace == namespace {
        names.append(short)
      }
    } else if !service.host.utf8.contains(ASCII.dot), !service.host.hasPrefix("*") {
      // A ServiceEntry's host without a dot competes with the short names of its namespace.
      names.append(HomeNamespace.storedName(service.host, in: service.namespace))
    }
    return names + service.addresses.flatMap(VirtualAddress.names)
  }

  /// Distinguishes unregistered hosts from services, whose virtual hosts fall back to the service if no rule applies.
  private static let unregisteredScope = "unregistered"

  /// Adds virtual hosts for the VirtualService hosts that neither name a visible service nor cover one with a wildcard.
  private func addUnregistered(
    _ visible: [VisibleService], _ hosts: inout [UInt16: [CachedVirtualHost]], _ cache: inout VirtualHostCache,
    _ pool: inout ClusterPool
  ) {
    if virtualServices.isEmpty { return }
    let known = Set(visible.map { catalog.entries[$0.index].service.host })
    let covering = virtualServices.hasWildcards ? Set(known.flatMap(HostName.wildcards)) : []
    for host in virtualServices.patterns(besides: known.union(covering)) {
      guard let entry = unregisteredRules(host), let virtualHost = unregistered(host, entry, &cache, &pool) else { continue }
      hosts[Self.unregisteredPort, default: []].append(virtualHost)
    }
  }

  private func unregisteredRules(_ host: String) -> VirtualServiceIndex.Entry? {
    guard let entry = virtualServices[host] else { return nil }
    return scope?.admits(host, namespace: entry.key.namespace, port: Self.unregisteredPort) ?? true ? entry : nil
  }

  /// Builds the virtual host for a VirtualService host that has no service. Nil if no rule applies to this client.
  private func unregistered(
    _ host: String, _ entry: VirtualServiceIndex.Entry, _ cache: inout VirtualHostCache, _ pool: inout ClusterPool
  ) -> CachedVirtualHost? {
    let place = place(Self.unregisteredPort)
    let virtualHost = cache.virtualHost(
      host, port: Self.unregisteredPort, domains: [host], scope: Self.unregisteredScope, rules: [entry], client: client,
      pool: &pool,
      queries: { compiler.queries(entry.http, at: place) },
      compile: { [compiler] answers in compiler.routes(entry.http, at: place) { answers[$0] } })
    return virtualHost.content.peek.routes.isEmpty ? nil : virtualHost
  }
}
