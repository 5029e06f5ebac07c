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
  private(set) var gateways = CompiledGateways()
  /// Clients by the index of their tables.
  private(set) var clients: [ClientScope] = []
  /// The scope for which each client's tables are compiled; see `TableSharing`.
  private var scopeOfClient: [ClientScope] = []
  /// The distinct scopes in `scopeOfClient`.
  private(set) var scopes: [ClientScope] = []
  private var compiled: [ClientScope: ClientTables] = [:]

  /// Findings about configuration that has no effect.
  func findings(teams: Set<String>) -> [Finding] {
    var missing = MissingForCallers(teams: teams)
    let unresolved = compiled.mapValues(\.cache.findings)
    // A gateway has a table of the mesh's routes too, but its requests follow only those of its listeners.
    for (client, scope) in zip(clients, scopeOfClient) where !client.isGateway {
      missing.add(unresolved[scope] ?? [], in: client.namespace)
    }
    return scopes.flatMap { compiled[$0]?.conflicts ?? [] } + missing.findings + gateways.findings
  }

  /// Running totals of the virtual hosts created, and of those compiled eagerly.
  var hostsCompiled: Int { workOfForgottenScopes.compiled + allCaches.reduce(0) { $0 + $1.compiled } }
  var hostsWarmed: Int { workOfForgottenScopes.warmed + allCaches.reduce(0) { $0 + $1.warmed } }
  var hostsVisited: Int { workOfForgottenScopes.visited + allCaches.reduce(0) { $0 + $1.visited } }
  private var allCaches: [VirtualHostCache] { compiled.values.map(\.cache) + Array(gateways.caches.values) }
  /// The counts of clients that no longer exist.
  private var workOfForgottenScopes = (compiled: 0, warmed: 0, visited: 0)

  /// Recompiles whatever these old and new entries affect, and anything else invalidated. The rest is reused.
  mutating func update(
    _ local: inout [LocalClient], _ edited: [VirtualServiceIndex.Entry], _ invalidation: Invalidation, _ sources: RouteSources,
    pool: inout ClusterPool
  ) {
    let formerClients = clients
    assignTables(&local)
    if clients == formerClients, edited.isEmpty, invalidation.isNothing { return }
    let hadClients = !formerClients.isEmpty
    let turnover = assignScopes(TableSharing(sources, pool), after: formerClients)
    var invalidation = invalidation
    for (scope, client) in turnover.heirs {
      // An edited VirtualService may have applied to this client alone, which its new scope would not notice. Any entry in
      // `hostsByClient`, even an empty one, makes `updateTables` visit all of the scope's hosts.
      let mayHaveLostRoutes = scope != client && !edited.isEmpty
      invalidation.hostsByClient[scope] = invalidation.hostsByClient[client] ?? (mayHaveLostRoutes ? [] : nil)
    }
    let compilers = scopes.map { MeshRouteCompiler($0, sources, catalog: pool.catalog) }
    let departed = turnover.departed.map { MeshRouteCompiler($0, sources, catalog: pool.catalog) }
    // Which clusters a node needs depends on whether it has workloads and gateways, so such a change reconciles all of them.
    let gainedFirstOrLostLastClient: Bool = hadClients == clients.isEmpty
    let isAnotherKindOfNode = gainedFirstOrLostLastClient || turnover.departed.contains(where: \.isGateway)
    if isAnotherKindOfNode { invalidation.gateways = true }
    let moved = reconcileClusters(compilers, departed: departed, isAnotherKindOfNode ? .all : invalidation, &pool)
    let hosts = invalidation.hosts?.union(moved)
    updateTables(compilers, departed: turnover.departed, edited, hosts, invalidation, sources, &pool)
    for scope in turnover.departed { forget(scope) }
    distributeTables()
    gateways.update(local, edited, invalidated: hosts, invalidation, sources, &pool)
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

  /// How the scopes have changed.
  private struct Turnover {
    /// The new scopes that have taken over the former tables of a client, with that client.
    var heirs: [ClientScope: ClientScope] = [:]
    /// The former scopes of which no client is left.
    var departed: [ClientScope] = []
  }

  /// Assigns each client the scope whose tables it uses. A client that begins or ceases to share tables keeps its compiled ones.
  /// They can differ only by the change that caused the move, and that change is applied to them next.
  private mutating func assignScopes(_ sharing: TableSharing, after before: [ClientScope]) -> Turnover {
    let formerScopes = scopes
    let formerScopeOfClient = Dictionary(uniqueKeysWithValues: zip(before, scopeOfClient))
    scopeOfClient = clients.map(sharing.scope)
    scopes = scopeOfClient.removingRepeats()
    var turnover = Turnover()
    var continued: Set<ClientScope> = []
    for (client, scope) in zip(clients, scopeOfClient) {
      guard let former = formerScopeOfClient[client], former != scope else { continue }
      continued.insert(former)
      guard compiled[scope] == nil else { continue }
      compiled[scope] = compiled[former]?.inherited
      turnover.heirs[scope] = client
    }
    let present = Set(scopes)
    for scope in formerScopes where !present.contains(scope) {
      if continued.contains(scope) { forget(scope) } else { turnover.departed.append(scope) }
    }
    return turnover
  }

  /// Gives each client the tables of its scope, with the short names of its namespace.
  private mutating func distributeTables() {
    tables = []
    tcp = []
    for (client, scope) in zip(clients, scopeOfClient) {
      let own = compiled[scope] ?? ClientTables()
      var ofRequests = own.http
      var ofConnections = own.tcp
      ofRequests.home = HomeNamespace(client.namespace)
      ofConnections.home = ofRequests.home
      tables.append(ofRequests)
      tcp.append(ofConnections)
    }
  }

  private mutating func forget(_ scope: ClientScope) {
    guard let old = compiled.removeValue(forKey: scope)?.cache else { return }
    workOfForgottenScopes = (
      workOfForgottenScopes.compiled + old.compiled, workOfForgottenScopes.warmed + old.warmed,
      workOfForgottenScopes.visited + old.visited
    )
  }

  /// Reconciles the clusters before destinations are resolved. Returns the hosts whose clusters moved as a result.
  private func reconcileClusters(
    _ compilers: [MeshRouteCompiler], departed: [MeshRouteCompiler], _ invalidation: Invalidation, _ pool: inout ClusterPool
  ) -> Set<String> {
    // The hosts whose clusters are reconciled. Nil means all.
    var hosts = invalidation.hosts
    for seen in invalidation.hostsByClient.values { hosts?.formUnion(seen) }
    if hosts != nil, let remaining = compilers.first {
      for compiler in departed { hosts?.formUnion(compiler.hosts(withOtherClustersThan: remaining, &pool)) }
    }
    let arrived = Set(compilers.map(\.client).filter { compiled[$0] == nil })
    if hosts?.isEmpty == true, arrived.isEmpty { return [] }
    pool.beginReconciling(hosts)
    for compiler in compilers {
      let services = compiler.services(of: arrived.contains(compiler.client) ? nil : hosts)
      for service in services { pool.require(service: service, client: compiler.client) }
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

  /// Revises each scope's tables host by host if possible, and otherwise compiles them anew. Existing scopes go first, so that
  /// new ones can take over their virtual hosts.
  ///
  /// - Parameter hosts: the hosts that may now resolve to other clusters, or nil if any host may.
  private mutating func updateTables(
    _ compilers: [MeshRouteCompiler], departed: [ClientScope], _ edited: [VirtualServiceIndex.Entry], _ hosts: Set<String>?,
    _ invalidation: Invalidation, _ sources: RouteSources, _ pool: inout ClusterPool
  ) {
    let existing = compilers.filter { compiled[$0.client] != nil }
    let arrived = compilers.filter { compiled[$0.client] == nil }
    var peers = Peers(departed: departed)
    for compiler in existing + arrived {
      let scope = compiler.client
      let shownOrHidden = invalidation.hostsByClient[scope]
      let invalidated = hosts.map { $0.union(shownOrHidden ?? []) }
      let peer = peers.peer(of: scope).flatMap { compiled[$0]?.cache }
      let mayRevise = compiled[scope] != nil && shownOrHidden == nil
      var ofScope = compiled.removeValue(forKey: scope) ?? ClientTables()
      var isRevised = false
      if mayRevise, let invalidated {
        isRevised = ofScope.revise(
          compiler, edited: edited, invalidated: invalidated, renamed: invalidation.renamed, peer: peer, sources, &pool)
      }
      if !isRevised { ofScope.compile(compiler, invalidated: invalidated, peer: peer, sources, &pool) }
      compiled[scope] = ofScope
      peers.add(scope)
    }
  }
}

/// Chooses the scope whose compiled virtual hosts another one may take over, so that equal ones are stored once.
private struct Peers {
  private let departed: [ClientScope]
  private var first: ClientScope?
  private var firstOfNamespace: [String: ClientScope] = [:]

  /// - Parameter departed: the scopes that have just lost their clients, perhaps to a new scope that has the same routes.
  init(departed: [ClientScope]) { self.departed = departed }

  /// Notes a scope whose tables are up to date.
  mutating func add(_ scope: ClientScope) {
    if first == nil { first = scope }
    if firstOfNamespace[scope.namespace] == nil { firstOfNamespace[scope.namespace] = scope }
  }

  /// Prefers the same namespace, where names resolve alike.
  func peer(of scope: ClientScope) -> ClientScope? {
    firstOfNamespace[scope.namespace] ?? departed.first { $0.namespace == scope.namespace } ?? departed.first ?? first
  }
}
