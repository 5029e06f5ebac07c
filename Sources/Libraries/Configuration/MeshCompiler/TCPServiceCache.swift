import MeshObjects
import Primitives
import SnapshotModel

/// Caches one client's compiled TCP service ports, reusing those that a change does not affect, like `VirtualHostCache`.
struct TCPServiceCache {
  struct Key: Hashable {
    let host: String
    let port: UInt16
  }
  private(set) var known: [Key: CachedTCPService] = [:]
  private(set) var dependents = DependentHosts()
  /// The previous compilation's entries, kept for reuse while the current compilation runs.
  private var last: [Key: CachedTCPService] = [:]
  private(set) var tables: [UInt16: CachedTCPTable] = [:]
  private var lastTables: [UInt16: CachedTCPTable] = [:]
  /// The entries of another client, so that equal ones are stored once.
  var peers: [Key: CachedTCPService] = [:]
  var peerTables: [UInt16: CachedTCPTable] = [:]
  /// The hosts and wildcards that SNI rules match or route to.
  var serverNameHosts: Set<String> = []

  /// Hosts whose destinations may have changed since the services were cached. Nil means all hosts.
  var invalidated: Set<String>? = []

  /// Begins a compilation of all services: those that are not used until `end` are forgotten.
  mutating func begin() {
    last = known
    lastTables = tables
    known = Dictionary(minimumCapacity: last.count)
    tables = [:]
    dependents = DependentHosts()
  }

  mutating func end() {
    last = [:]
    lastTables = [:]
  }

  /// Whether a change to these hosts may alter the ports or destinations of SNI rules.
  func hasServerNames(dependingOn hosts: Set<String>) -> Bool {
    serverNameHosts.contains { pattern in
      pattern.hasPrefix("*") ? hosts.contains { HostName.covers(pattern, $0) } : hosts.contains(pattern)
    }
  }

  func has(_ host: String, port: UInt16) -> Bool { known[Key(host: host, port: port)] != nil }

  private mutating func keep(_ service: CachedTCPService?, as key: Key) {
    let old = if let service { known.updateValue(service, forKey: key) } else { known.removeValue(forKey: key) }
    guard old !== service else { return }
    dependents.replace(old?.dependencies, with: service?.dependencies, of: key.host, isService: true)
  }

  /// Returns the compiled TCP service port, reusing the cached one while it is valid.
  ///
  /// - Parameters:
  ///   - query: the destination for the service itself, which receives the connections that no rule matches.
  ///   - body: compiles the rules.
  mutating func service(
    _ service: Service, _ port: Service.Port, names: [String], rules: VirtualServiceIndex.Entry?, query: DestinationQuery,
    client: ClientScope, pool: inout ClusterPool, _ body: (VirtualServiceIndex.Entry, inout ClusterPool) -> [TCPRoute]
  ) -> CachedTCPService {
    let key = Key(host: service.host, port: port.number)
    let address = service.addresses.first.flatMap { AddressForm.parse($0) } ?? []
    let ofPeer: CachedTCPService? = rules?.dependsOnClient == true ? nil : peers[key]
    // Try this client's own entry first. Another client's entry needs all its destinations checked, which nil requests.
    let candidates: [(CachedTCPService?, Set<String>?)] = [(last[key] ?? known[key], invalidated), (ofPeer, nil)]
    for (cached, invalidated) in candidates {
      guard let cached, cached.rules === rules, cached.names == names, cached.service.protocol == service.declaration(of: port),
        cached.service.address == address, cached.service.blocks == service.blocks,
        cached.service.recognition == service.recognition(on: port.protocol),
        cached.dependencies.areValid(for: client, &pool, invalidated: invalidated)
      else { continue }
      keep(cached, as: key)
      return cached
    }
    let (routes, queries) = pool.recording { pool in rules.map { body($0, &pool) } ?? [] }
    let own = pool.destination(query, client: client)
    // Compile lazily, because most services have no rules and few are ever called.
    let content = Lazy { TCPRoutes(routes + [TCPRoute(to: own)]) }
    var made = TCPService(host: service.host, protocol: service.declaration(of: port), address: address, content: content)
    made.takeAddresses(of: service)
    let dependencies = DestinationDependencies(queries + [query], for: client, &pool)
    let cached = CachedTCPService(made, names: names, rules: rules, dependencies: dependencies)
    keep(cached, as: key)
    return cached
  }

  /// Adds, replaces or removes a service in the table of a client; see `CachedTCPTable.put`.
  mutating func put(_ service: CachedTCPService?, as host: RevisedHost, port: UInt16, in routes: inout TCPRouteTable) -> Bool {
    if service == nil {
      keep(nil, as: Key(host: host.host, port: port))
      if tables[port] == nil { return true }
    }
    guard tables[port, default: CachedTCPTable(port: port, services: [])].put(service, as: host) else { return false }
    if tables[port]?.isEmpty == true { tables[port] = nil }
    routes.sharedPorts.put(tables[port]?.table, port: port, by: \.port)
    return true
  }

  /// Returns a port's table, reusing the cached one if its services are unchanged.
  mutating func table(_ port: UInt16, _ services: [CachedTCPService], _ serverNames: [ServerNameRoute])
    -> TCPRouteTable.PortTable
  {
    let same = [lastTables[port], peerTables[port]].compactMap { $0 }.first { $0.isMade(of: services) }
    var made = same ?? CachedTCPTable(port: port, services: services)
    made.table.serverNames = serverNames
    tables[port] = made
    return made.table
  }
}

extension TCPService {
  /// Adds the service's addresses other than its first.
  mutating func takeAddresses(of service: Service) {
    blocks = service.blocks
    recognition = service.recognition(on: `protocol`)
    if service.addresses.count > 1 { allAddresses = service.addresses }
  }
}

extension Service {
  /// What identifies a connection as one to this ServiceEntry, on a port with this protocol. Nil for other services.
  fileprivate func recognition(on protocol: PortProtocol) -> TCPService.Recognition? {
    guard origin == .serviceEntry else { return nil }
    guard blocks.isEmpty, addresses.isEmpty || allocatesAddress else { return .address }
    if `protocol` == .tls || `protocol` == .https { return .serverName }
    if !allocatesAddress, !`protocol`.isDeclaredHTTP { return .port }
    return `protocol`.isHTTP ? .authority : .virtualAddress
  }
}

extension TCPRoute {
  /// Creates a route that sends all connections to one destination.
  init(to target: DestinationAnswer) {
    self.init(origin: nil, destinations: [WeightedDestination(cluster: target.cluster, clusterName: target.name, weight: 1)])
  }
}
