import MeshObjects
import Primitives
import SnapshotModel

/// The inputs for compiling routes, other than the services and DestinationRules in `ClusterPool`.
struct RouteSources {
  @Shared var settings: MeshSettings
  let compiler: RouteCompiler
  let virtualServices: VirtualServiceIndex
  let sidecars: SidecarIndex
  /// nil while there is no object of the Gateway API.
  let gatewayAPI: GatewayAPI.Topology?
  /// Gateways and Secrets, oldest first, and the ConfigMap of `GatewayScope`.
  let gatewayObjects: [StoredObject]
  /// Gateways of the Gateway API that have gateway workloads of their own.
  let owningGateways: Set<ObjectKey>
}

/// The route tables of a node's workloads and gateways, kept over compilations.
struct CompiledRoutes {
  private(set) var tables: [RouteTable] = []
  private(set) var tcp: [TCPRouteTable] = []
  private(set) var gateways: [GatewayListener] = []
  private(set) var displacedPorts: [DisplacedPort] = []
  /// Clients by the index of their tables.
  private(set) var clients: [ClientScope] = []
  private var conflicts: [[Finding]] = []
  private var gatewayFindings: [Finding] = []
  private var caches: [ClientScope: VirtualHostCache] = [:]
  private var gatewayCaches: [GatewayClient: VirtualHostCache] = [:]

  private struct GatewayClient: Hashable {
    let key: String
    let scope: ClientScope
  }

  /// Findings about configuration that has no effect.
  func findings(teams: Set<String>) -> [Finding] {
    var missing = MissingForCallers(teams: teams)
    // A gateway has a table of the mesh's routes too, but its requests follow only those of its listeners.
    for client in clients where !client.isGateway { missing.add(caches[client]?.findings ?? [], in: client.namespace) }
    return Array(conflicts.joined()) + missing.findings + gatewayFindings
  }

  /// Running totals of the virtual hosts created, and of those compiled eagerly.
  var hostsCompiled: Int { formerly.compiled + allCaches.reduce(0) { $0 + $1.compiled } }
  var hostsWarmed: Int { formerly.warmed + allCaches.reduce(0) { $0 + $1.warmed } }
  var hostsVisited: Int { allCaches.reduce(0) { $0 + $1.visited } }
  private var allCaches: [VirtualHostCache] { Array(caches.values) + Array(gatewayCaches.values) }
  /// The `hostsCompiled` and warmed counts of clients that no longer exist.
  private var formerly = (compiled: 0, warmed: 0)

  /// Recompiles whatever these old and new entries affect, and anything else invalidated. The rest is reused.
  mutating func update(
    _ local: inout [LocalClient], _ edited: [VirtualServiceIndex.Entry], _ invalidation: Invalidation, _ sources: RouteSources,
    pool: inout ClusterPool
  ) {
    let before = clients
    assignTables(&local)
    let isSame = clients == before || reorderTables(of: before)
    if isSame, edited.isEmpty, invalidation.isNothing { return }
    let compilers = clients.map { MeshRouteCompiler($0, sources, catalog: pool.catalog) }
    if !isSame {
      tables = clients.map { _ in RouteTable(ports: [], fallback: .notFound) }
      tcp = clients.map { _ in TCPRouteTable() }
      conflicts = clients.map { _ in [] }
    }
    let moved = reconcileClusters(compilers, isSame ? invalidation : .all, &pool)
    let hosts = invalidation.hosts?.union(moved)
    for (index, compiler) in compilers.enumerated() {
      let seen = invalidation.hostsByClient[compiler.client]
      let invalidated = hosts.map { $0.union(seen ?? []) }
      if isSame, seen == nil, let invalidated,
        revise(index, compiler, edited, invalidated, invalidation.renamed, sources, &pool)
      {
        continue
      }
      let peer = peer(of: index) ?? before.first { $0.namespace == compiler.client.namespace }
      compile(index, compiler, invalidated, peer.flatMap { caches[$0] }, sources, &pool)
    }
    if !isSame { forget(caches.filter { !clients.contains($0.key) }) }
    if invalidation.gateways || invalidation.workloads || !isSame || hosts?.isEmpty != true
      || edited.contains(where: \.isForGateways)
    {
      let delta = invalidation.gateways || !isSame ? nil : hosts.map { GatewayCompiler.Delta(edited: edited, invalidated: $0) }
      compileGateways(local, hosts, delta, sources, &pool)
    }
  }

  /// Assigns one route table to each distinct client scope, in workload order.
  private mutating func assignTables(_ local: inout [LocalClient]) {
    clients = []
    var tables: [ClientScope: Int] = [:]
    func table(of client: ClientScope) -> Int {
      if let known = tables[client] { return known }
      tables[client] = clients.count
      clients.append(client)
      return clients.count - 1
    }
    for index in local.indices {
      local[index].table = table(of: local[index].scope)
      for own in local[index].egress.indices { local[index].egress[own].table = table(of: local[index].egress[own].scope) }
    }
  }

  /// Reorders the existing tables if only the order of the clients has changed. Otherwise returns false.
  private mutating func reorderTables(of before: [ClientScope]) -> Bool {
    let places = clients.compactMap(before.firstIndex)
    guard places.count == clients.count, places.count == before.count else { return false }
    tables = places.map { tables[$0] }
    tcp = places.map { tcp[$0] }
    conflicts = places.map { conflicts[$0] }
    return true
  }

  private mutating func forget(_ gone: [ClientScope: VirtualHostCache]) {
    for (client, old) in gone {
      caches[client] = nil
      formerly = (formerly.compiled + old.compiled, formerly.warmed + old.warmed)
    }
  }

  /// Reconciles the clusters before destinations are resolved. Returns the hosts whose clusters moved as a result.
  private func reconcileClusters(_ compilers: [MeshRouteCompiler], _ invalidation: Invalidation, _ pool: inout ClusterPool)
    -> Set<String>
  {
    let hosts = invalidation.hosts.map { invalidation.hostsByClient.values.reduce(into: $0) { $0.formUnion($1) } }
    if hosts?.isEmpty == true { return [] }
    pool.beginReconciling(hosts)
    for compiler in compilers {
      for service in compiler.services(of: hosts) { pool.require(service: service, client: compiler.client) }
    }
    if compilers.isEmpty {
      // A node without workloads routes nothing, but commands and the dashboard read endpoints from its clusters.
      let catalog = pool.catalog
      for service in hosts?.flatMap({ catalog.byHost[$0] ?? [] }).sorted() ?? Array(catalog.entries.indices) {
        pool.require(service: service, client: ClientScope(namespace: catalog.entries[service].service.namespace, labels: [:]))
      }
    }
    return pool.reconcile()
  }

  /// Rebuilds a client's route table, reusing the parts that are still valid.
  private mutating func compile(
    _ index: Int, _ compiler: MeshRouteCompiler, _ invalidated: Set<String>?, _ peer: VirtualHostCache?,
    _ sources: RouteSources, _ pool: inout ClusterPool
  ) {
    let opaque = TCPRouteCompiler(compiler, sources)
    let visible = compiler.named
    (tables[index], tcp[index]) = caches[compiler.client, default: VirtualHostCache()].sharing(
      with: peer, invalidated: invalidated
    ) { cache in
      (compiler.compile(visible, &cache, pool: &pool), opaque.compile(visible, &cache.tcp, pool: &pool))
    }
    conflicts[index] = compiler.virtualServices.findings
  }

  /// Recompiles only a client's invalidated hosts. Returns false if its tables need a full rebuild.
  private mutating func revise(
    _ index: Int, _ compiler: MeshRouteCompiler, _ edited: [VirtualServiceIndex.Entry], _ invalidated: Set<String>,
    _ renamed: [String: Set<UInt16>], _ sources: RouteSources, _ pool: inout ClusterPool
  ) -> Bool {
    if edited.isEmpty && invalidated.isEmpty { return true }
    guard invalidated.isEmpty || sources.gatewayAPI == nil, renamed.count <= CompilerLimits.renamedHostsMax,
      caches[compiler.client]?.tcp.hasServerNames(dependingOn: invalidated) == false,
      let hosts = caches[compiler.client].flatMap({
        compiler.hosts(decidedBy: edited, invalidated: invalidated, renamed: renamed, $0)
      })
    else { return false }
    let opaque = TCPRouteCompiler(compiler, sources)
    let peer = peer(of: index).flatMap { caches[$0] }
    conflicts[index] = compiler.virtualServices.findings
    return caches[compiler.client, default: VirtualHostCache()].sharing(with: peer, invalidated: invalidated) { cache in
      compiler.revise(hosts, &tables[index], &cache, pool: &pool) && opaque.revise(hosts, &tcp[index], &cache.tcp, pool: &pool)
    }
  }

  /// Returns an earlier client whose caches can be shared, preferably in the same namespace, where names resolve alike.
  private func peer(of index: Int) -> ClientScope? {
    let peers = clients[..<index]
    return peers.first { $0.namespace == clients[index].namespace } ?? peers.first
  }

  /// - Parameter invalidated: hosts that may lead elsewhere than before; nil: all.
  private mutating func compileGateways(
    _ local: [LocalClient], _ invalidated: Set<String>?, _ delta: GatewayCompiler.Delta?, _ sources: RouteSources,
    _ pool: inout ClusterPool
  ) {
    gatewayFindings = []
    var ports = GatewayPorts(sources.settings)
    let created = Dictionary(sources.gatewayObjects.map { ($0.key, $0.created) }) { first, _ in first }
    var known: Set<GatewayClient> = []
    for (index, gateway) in local.enumerated() where gateway.isGateway {
      guard let workload = pool.workloads.local[gateway.key] else { continue }
      let client = GatewayClient(key: gateway.key, scope: gateway.scope)
      known.insert(client)
      let compiler = GatewayCompiler(
        catalog: pool.catalog, virtualServices: sources.virtualServices, settings: sources.settings, compiler: sources.compiler,
        objects: sources.gatewayObjects,
        workload: pool.workloads.entries[workload].record, client: gateway.scope, localWorkload: index,
        delta: gatewayCaches[client]?.knowsAllTables == true ? delta : nil)
      let servers = compiler.servers()
      var found = gatewayCaches[client, default: VirtualHostCache()].sharing(with: nil, invalidated: invalidated) { cache in
        compiler.compile(servers, &cache, pool: &pool, findings: &gatewayFindings)
      }
      if invalidated != [] { gatewayCaches[client]?.httpRoutes = [:] }
      if let gatewayAPI = sources.gatewayAPI {
        let rules = GatewayAPI.HTTPRouteCompiler(
          gatewayAPI, sources.settings, reusing: gatewayCaches[client]?.httpRoutes ?? [:])
        let added = compiler.compile(
          gatewayAPI, owning: sources.owningGateways, beside: servers, rules, pool: &pool, findings: &gatewayFindings)
        gatewayCaches[client]?.httpRoutes = rules.cache
        let shared = SharedPorts(addresses: compiler.site.addresses, teams: sources.settings.teams)
        found = shared.join(found, added)
      }
      ports.add(found, of: compiler.workload) { created[$0] ?? sources.gatewayAPI?.created[$0] }
    }
    ports.settle()
    gateways = ports.listeners
    displacedPorts = ports.displaced
    gatewayFindings += ports.findings
    gatewayCaches = gatewayCaches.filter { known.contains($0.key) }
  }
}
