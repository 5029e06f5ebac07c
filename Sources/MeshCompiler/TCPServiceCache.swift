import Primitives
import SnapshotModel

/// The service ports of one client: what a change does not touch is taken over, as in `VirtualHostCache`.
struct TCPServiceCache {
  struct Key: Hashable {
    let host: String
    let port: UInt16
  }
  private(set) var known: [Key: CachedTCPService] = [:]
  private(set) var dependents = DependentHosts()
  private var next: [Key: CachedTCPService] = [:]
  private(set) var tables: [UInt16: (services: [CachedTCPService], table: TCPRouteTable.PortTable)] = [:]
  /// Of another client: what is alike is kept once.
  var peers: [Key: CachedTCPService] = [:]
  var peerTables: [UInt16: (services: [CachedTCPService], table: TCPRouteTable.PortTable)] = [:]
  private var nextTables: [UInt16: (services: [CachedTCPService], table: TCPRouteTable.PortTable)] = [:]

  /// Hosts that may lead elsewhere than they did for the services that are known; nil: all.
  var invalidated: Set<String>? = []

  mutating func begin() {
    next = Dictionary(minimumCapacity: known.count)
    nextTables = [:]
  }

  mutating func end() {
    known = next
    dependents = DependentHosts()
    for (key, cached) in known where cached.rules != nil {
      dependents.replace(nil, with: cached.dependencies, of: key.host, isService: true)
    }
    tables = nextTables
    next = [:]
    nextTables = [:]
  }

  /// The service port for connections; the last one while it is valid.
  ///
  /// - Parameters:
  ///   - query: the service itself, where everything goes that no rule has.
  ///   - body: compiles the rules.
  mutating func service(
    _ service: Service, _ port: Service.Port, names: [String], rules: VirtualServiceIndex.Entry?, query: DestinationQuery,
    client: ClientScope, pool: inout ClusterPool, _ body: (VirtualServiceIndex.Entry, inout ClusterPool) -> [TCPRoute]
  ) -> CachedTCPService {
    let key = Key(host: service.host, port: port.number)
    let address = service.addresses.first.flatMap { AddressForm.parse($0) } ?? []
    let candidates = [(known[key], invalidated), (rules?.dependsOnClient == true ? nil : peers[key], nil)]
    for (cached, invalidated) in candidates {
      guard let cached, cached.rules === rules, cached.names == names, cached.service.protocol == service.declaration(of: port),
        cached.service.address == address, cached.service.blocks == service.blocks,
        cached.dependencies.areValid(for: client, &pool, invalidated: invalidated)
      else { continue }
      next[key] = cached
      return cached
    }
    let (routes, queries) = pool.recording { pool in rules.map { body($0, &pool) } ?? [] }
    let own = pool.destination(query, client: client)
    // Most services have no rules, and few are ever called.
    let content = CallByNeed { TCPRoutes(routes + [TCPRoute(to: own)]) }
    var made = TCPService(host: service.host, protocol: service.declaration(of: port), address: address, content: content)
    made.blocks = service.blocks
    let dependencies = DestinationDependencies(queries + [query], for: client, &pool)
    let cached = CachedTCPService(made, names: names, rules: rules, dependencies: dependencies)
    next[key] = cached
    return cached
  }

  /// The table of a port with other services in the places of those of their names; nil when they are there already.
  mutating func replace(_ services: [CachedTCPService], port: UInt16) -> TCPRouteTable.PortTable? {
    var isOther = false
    for cached in services {
      let old = known.updateValue(cached, forKey: Key(host: cached.service.host, port: port))
      if old === cached { continue }
      dependents.replace(old?.dependencies, with: cached.dependencies, of: cached.service.host, isService: true)
      guard let index = tables[port]?.services.firstIndex(where: { $0.service.host == cached.service.host }),
        tables[port]?.services[index] !== cached
      else { continue }
      tables[port]?.services[index] = cached
      tables[port]?.table.services[index] = cached.service
      isOther = true
    }
    return isOther ? tables[port]?.table : nil
  }

  /// The table of a port; the last one when its services are the same.
  mutating func table(_ port: UInt16, _ services: [CachedTCPService], _ serverNames: [ServerNameRoute])
    -> TCPRouteTable.PortTable
  {
    var table: TCPRouteTable.PortTable
    if let known = [tables[port], peerTables[port]].lazy.compactMap({ $0 }).first(where: {
      $0.services.elementsEqual(services, by: ===)
    }) {
      table = known.table
    } else {
      var names: [(key: [UInt8], value: Int)] = []
      for (index, cached) in services.enumerated() { names += cached.names.map { (Array($0.utf8), index) } }
      table = TCPRouteTable.PortTable(port: port, services: services.map(\.service), hosts: ByteTable(names), serverNames: [])
    }
    table.serverNames = serverNames
    nextTables[port] = (services, table)
    return table
  }
}

extension TCPRoute {
  /// Everything to one destination.
  init(to target: DestinationAnswer) {
    self.init(origin: nil, destinations: [WeightedDestination(cluster: target.cluster, clusterName: target.name, weight: 1)])
  }
}
