import MeshObjects
import SnapshotModel

/// The listeners of a node's gateways, kept over compilations until a change concerns them.
struct CompiledGateways {
  private(set) var listeners: [GatewayListener] = []
  private(set) var displacedPorts: [DisplacedPort] = []
  private(set) var findings: [Finding] = []
  private(set) var caches: [Client: VirtualHostCache] = [:]
  /// The workload keys of the gateways, by the index that their listeners have in `localWorkload`.
  private var keys: [Int: String] = [:]
  /// The hosts that routes have led to since the last compilation that reused nothing.
  private var destinations: Set<String> = []

  struct Client: Hashable {
    let key: String
    let scope: ClientScope
  }

  /// Recompiles the listeners if the change concerns them.
  ///
  /// - Parameter invalidated: the hosts that may now resolve to other clusters, or nil if any host may.
  mutating func update(
    _ local: [LocalClient], _ edited: [VirtualServiceIndex.Entry], invalidated: Set<String>?, _ invalidation: Invalidation,
    _ sources: RouteSources, _ pool: inout ClusterPool
  ) {
    let routedHosts: Set<String>? = invalidated.map { hostsRoutedTo(among: $0) }
    if invalidation.routeRules { for client in caches.keys { caches[client]?.httpRoutes = [:] } }
    let destinationsMayHaveChanged: Bool = routedHosts?.isEmpty != true
    let isAffected: Bool = invalidation.gateways || destinationsMayHaveChanged || edited.contains(where: \.isForGateways)
    guard isAffected else { return renumber(local) }
    // Without a delta, every table is compiled anew.
    let delta = invalidation.gateways ? nil : routedHosts.map { GatewayCompiler.Delta(edited: edited, invalidated: $0) }
    let queries = pool.recording { compile(local, routedHosts, delta, sources, &$0) }.queries
    let reusedNothing: Bool = invalidated == nil
    if reusedNothing { destinations = [] }
    destinations.formUnion(queries.lazy.map(\.host))
  }

  private func hostsRoutedTo(among hosts: Set<String>) -> Set<String> {
    let leadToEveryService = !hosts.isEmpty && listeners.contains(where: \.role.isAutoPassthrough)
    // A route whose backend is missing has asked for no destination, but a change of that backend renews the topology.
    return leadToEveryService ? hosts : hosts.filter(destinations.contains)
  }

  /// Follows the gateways to their new indices, after other workloads have come or gone.
  private mutating func renumber(_ local: [LocalClient]) {
    let present = Self.keysOfGateways(among: local)
    if present == keys { return }
    let indices = Dictionary(uniqueKeysWithValues: present.map { ($0.value, $0.key) })
    let moves: [Int: Int] = keys.compactMapValues { indices[$0] }
    for index in listeners.indices { listeners[index].localWorkload = moves[listeners[index].localWorkload] ?? 0 }
    keys = present
  }

  private static func keysOfGateways(among local: [LocalClient]) -> [Int: String] {
    Dictionary(uniqueKeysWithValues: local.indices.filter { local[$0].isGateway }.map { ($0, local[$0].key) })
  }

  /// Compiles each gateway's Istio and Gateway API listeners, and then shares the node's ports among the gateways.
  private mutating func compile(
    _ local: [LocalClient], _ invalidated: Set<String>?, _ delta: GatewayCompiler.Delta?, _ sources: RouteSources,
    _ pool: inout ClusterPool
  ) {
    findings = []
    keys = Self.keysOfGateways(among: local)
    var ports = GatewayPorts(sources.settings)
    let created = Dictionary(sources.gatewayObjects.map { ($0.key, $0.created) }) { first, _ in first }
    let secrets = SecretTable(sources.gatewayObjects)
    var presentClients: Set<Client> = []
    for (index, gateway) in local.enumerated() where gateway.isGateway {
      guard let workload = pool.workloads.local[gateway.key] else { continue }
      let client = Client(key: gateway.key, scope: gateway.scope)
      presentClients.insert(client)
      let compiler = GatewayCompiler(
        catalog: pool.catalog, virtualServices: sources.virtualServices, settings: sources.settings, compiler: sources.compiler,
        objects: sources.gatewayObjects, secrets: secrets, workload: pool.workloads.entries[workload].record,
        client: gateway.scope, localWorkload: index, delta: caches[client]?.knowsAllTables == true ? delta : nil)
      let servers = compiler.servers()
      var found = caches[client, default: VirtualHostCache()].sharing(with: nil, invalidated: invalidated) { cache in
        compiler.compile(servers, &cache, pool: &pool, findings: &findings)
      }
      let destinationsMayHaveChanged: Bool = invalidated?.isEmpty != true
      if destinationsMayHaveChanged { caches[client]?.httpRoutes = [:] }
      if let gatewayAPI = sources.gatewayAPI {
        let rules = GatewayAPI.HTTPRouteCompiler(gatewayAPI, sources.settings, reusing: caches[client]?.httpRoutes ?? [:])
        let added = compiler.compile(
          gatewayAPI, owning: sources.owningGateways, beside: servers, rules, pool: &pool, findings: &findings)
        caches[client]?.httpRoutes = rules.cache
        let shared = SharedPorts(addresses: compiler.site.addresses, teams: sources.settings.teams)
        found = shared.join(found, added)
      }
      ports.add(found, of: compiler.workload) { created[$0] ?? sources.gatewayAPI?.created[$0] }
    }
    ports.settle()
    listeners = ports.listeners
    displacedPorts = ports.displaced
    findings += ports.findings
    caches = caches.filter { presentClients.contains($0.key) }
  }
}

extension GatewayListener.Role {
  fileprivate var isAutoPassthrough: Bool { if case .autoPassthrough = self { true } else { false } }
}
