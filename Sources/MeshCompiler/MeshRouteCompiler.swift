import MeshObjects
import Primitives
import SnapshotModel

/// A service that a client sees, with every name and address that the client may write for it.
struct VisibleService {
  /// Index into the catalog's entries.
  let index: Int
  let names: [String]
}

/// The outbound route table of one kind of client workload (Istio, VirtualService).
final class MeshRouteCompiler {
  let catalog: ServiceCatalog
  let settings: MeshSettings
  let client: ClientScope
  /// What a Sidecar lets the client see; nil: everything that is exported.
  let scope: SidecarIndex.Scope?
  /// Rules of the mesh that this client sees.
  let virtualServices: VisibleVirtualServices
  /// Routes of the Gateway API, where there are any.
  private let gatewayAPI: GatewayAPI.Topology?
  private let compiler: RouteCompiler

  /// A host that is not in the registry is honoured on this port only.
  private static let unregisteredPort: UInt16 = 80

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
      ports: ports, fallback: allowsAny ? .passthrough(ClusterPool.passthrough) : .blackHole)
  }

  // MARK: What some rules decide

  /// Services for which these entries, old ones or new ones, decide something for this client, and those whose requests are led to one of
  /// these hosts; nil when they decide more than the requests of single services.
  func services(decidedBy entries: [VirtualServiceIndex.Entry], leadingTo hosts: Set<String>, _ cache: VirtualHostCache)
    -> [VisibleService]?
  {
    var found = Set(hosts.compactMap(service))
    for entry in entries where entry.isForMesh {
      // Server names are looked at on whole ports, whatever a Sidecar lets the client see.
      guard !entry.routesConnections else { return nil }
      for host in entry.hosts where virtualServices.admits(entry, for: host) {
        guard !host.hasPrefix("*"), let service = service(host) else { return nil }
        found.insert(service)
      }
    }
    for host in cache.hosts(dependingOn: hosts) {
      guard let service = service(host) else { return nil }
      found.insert(service)
    }
    return found.sorted().map(named)
  }

  /// The service of just this host that the client sees, if any.
  private func service(_ host: String) -> Int? {
    guard let found = catalog.index(ofHost: host, seenFrom: client.namespace), catalog.entries[found].service.host == host,
      isVisible(found)
    else { return nil }
    return found
  }

  /// Services of these hosts that the client sees; nil: of all hosts.
  func services(of hosts: Set<String>?) -> [Int] { hosts.map { $0.compactMap(service).sorted() } ?? visible }

  /// Compiles the routes of these services again, within a table that stays as it is otherwise.
  func revise(_ services: [VisibleService], _ table: inout RouteTable, _ cache: inout VirtualHostCache, pool: inout ClusterPool)
  {
    for service in services {
      for (port, virtualHost) in compiled(service, &cache, &pool) {
        guard let place = table.ports.firstIndex(where: { $0.port == port }),
          let changed = cache.replace(virtualHost, port: port)
        else { continue }
        table.ports[place] = changed
      }
    }
  }

  private var allowsAny: Bool {
    scope?.sidecar.outboundPolicy.map { $0 == .allowAny } ?? (settings.outboundPolicy == .allowAny)
  }

  /// Services that are exported to the client and that its Sidecar lets it see.
  var visible: [Int] {
    let exported = catalog.visible(from: client.namespace)
    guard let scope else { return exported }
    return exported.filter { index in
      let service = catalog.entries[index].service
      return scope.admits(service.host, namespace: service.namespace)
    }
  }

  /// The same with their names, own services first, so that short names and shared addresses go to them.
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
    let seen = target.ports.filter { $0.protocol.isHTTP && isVisible(target, on: $0.number) }
    return seen.map { port in
      if let virtualHost = gatewayAPIHost(target, port.number, domains, &pool) { return (port.number, virtualHost) }
      let place = self.place(port.number)
      let own = DestinationQuery(host: target.host, subset: nil, port: port.number, listenerPort: port.number)
      let virtualHost = cache.virtualHost(
        target.host, port: port.number, domains: domains, rules: virtualService.map { [$0] } ?? [], client: client, pool: &pool,
        queries: { [own] + (virtualService.map { compiler.queries($0.http, at: place) } ?? []) },
        compile: { [compiler] answers in
          let routes = virtualService.map { compiler.routes($0.http, at: place) { answers[$0] } } ?? []
          // A rule set that says nothing about this port leaves the service as it is.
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
      let answer = pool.destination(query, client: client)
      return (answer.cluster, answer.name)
    }
    return routes.map {
      CachedVirtualHost(
        service.host, port: port, domains: domains, content: CallByNeed(HostRoutes($0)), rules: [],
        dependencies: DestinationDependencies())
    }
  }

  private func place(_ port: UInt16) -> RouteCompiler.Place {
    RouteCompiler.Place(client: client, gateways: [GatewayName.mesh], port: port)
  }

  /// Names a client may write for a service (Istio, general rules).
  private static func domains(
    of service: Service, client: ClientScope, domain: String, _ catalog: ServiceCatalog
  ) -> [String] {
    let aliases = catalog.aliases(ofHost: service.host, seenFrom: client.namespace)
    return ([service] + aliases).flatMap { domains(of: $0, client: client, domain: domain) }
  }

  private static func domains(of service: Service, client: ClientScope, domain: String) -> [String] {
    var names = [service.host]
    let suffix = ".\(service.namespace).svc.\(domain)"
    if service.host.hasSuffix(suffix) {
      let short = String(service.host.dropLast(suffix.utf8.count))
      names += ["\(short).\(service.namespace).svc", "\(short).\(service.namespace)"]
      if service.namespace == client.namespace { names.append(short) }
    }
    return names + service.addresses.flatMap(VirtualAddress.names)
  }

  /// Tells such virtual hosts from those of services, which answer with the service where their rules say nothing.
  private static let unregistered = "unregistered"

  private func addUnregistered(
    _ visible: [VisibleService], _ hosts: inout [UInt16: [CachedVirtualHost]], _ cache: inout VirtualHostCache,
    _ pool: inout ClusterPool
  ) {
    if virtualServices.isEmpty { return }
    let place = place(Self.unregisteredPort)
    let known = Set(visible.map { catalog.entries[$0.index].service.host })
    let covering = virtualServices.hasWildcards ? Set(known.flatMap(HostName.wildcards)) : []
    for host in virtualServices.patterns(besides: known.union(covering)) {
      guard let entry = virtualServices[host],
        scope?.admits(host, namespace: entry.key.namespace, port: Self.unregisteredPort) ?? true
      else { continue }
      let virtualHost = cache.virtualHost(
        host, port: Self.unregisteredPort, domains: [host], scope: Self.unregistered, rules: [entry], client: client,
        pool: &pool,
        queries: { compiler.queries(entry.http, at: place) },
        compile: { [compiler] answers in compiler.routes(entry.http, at: place) { answers[$0] } })
      if !virtualHost.content.peek.routes.isEmpty { hosts[Self.unregisteredPort, default: []].append(virtualHost) }
    }
  }
}
