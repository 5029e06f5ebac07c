import MeshObjects
import Primitives
import SnapshotModel

/// A service's identity, which is stable across configuration revisions.
struct ServiceID: Hashable, Comparable {
  let host: String
  let namespace: String

  /// Orders by host, then namespace, like `Service.precedes`.
  static func < (a: ServiceID, b: ServiceID) -> Bool {
    a.host != b.host ? a.host.utf8.lexicographicallyPrecedes(b.host.utf8) : a.namespace < b.namespace
  }
}

/// Every service of the mesh with what stands behind it, from Services, ServiceEntries and registrations (Istio, protocol selection).
struct ServiceCatalog {
  /// One entry per host and namespace, unordered. Removing an entry moves the last one into its index.
  private(set) var entries: [Entry] = []
  /// The `Service` of each entry, in the form that snapshots store.
  private(set) var services = ChunkedArray<Service>()
  /// The entry indices for each host, sorted by namespace.
  private(set) var byHost: [String: [Int]] = [:]
  private var byName: [WorkloadStore.ServiceName: [Int]] = [:]
  /// By the first label of the selector.
  private var bySelector: [WorkloadStore.LabelValue: [Int]] = [:]
  /// The services whose endpoints come from DNS, keyed by the name to resolve. Aliases of mesh services are excluded.
  private(set) var byResolvedName: [String: [ServiceID]] = [:]
  /// The services with manually configured endpoints that may be mesh workloads, keyed by endpoint address.
  private(set) var byMemberAddress: [String: [ServiceID]] = [:]
  /// The ExternalName services, keyed by their target host, which need not be a mesh service.
  private(set) var aliases: [String: [Int]] = [:]
  /// Services that are headless or have no address.
  private(set) var addressless: Set<Int> = []
  /// The routes to manually configured endpoints, keyed by their target.
  private(set) var writtenRoutes: [WrittenRoute.Target: [WrittenRoute]] = [:]
  /// The namespaces that cannot share a route table because of some service; see `TableSharing`.
  private(set) var singledOut = CountedSet<String>()
  let teams: Set<String>

  init(teams: Set<String> = []) { self.teams = teams }

  /// Replaces the entry with the same id, or appends it. Returns its index.
  mutating func put(_ entry: Entry) -> Int {
    guard let index = index(of: entry.id) else {
      entries.append(entry)
      services.append(entry.service)
      addToIndexes(entries.count - 1)
      return entries.count - 1
    }
    removeFromIndexes(index)
    if entries[index].service != entry.service { services.replace(at: index, with: entry.service) }
    entries[index] = entry
    addToIndexes(index)
    return index
  }

  /// Removes an entry; the last one takes its index.
  mutating func remove(at index: Int) {
    let last = entries.count - 1
    removeFromIndexes(index)
    if index != last { removeFromIndexes(last) }
    entries.swapAt(index, last)
    entries.removeLast()
    services.swapRemove(at: index)
    if index != last { addToIndexes(index) }
  }

  private mutating func addToIndexes(_ index: Int) {
    let entry = entries[index]
    let all = entries
    func insert(into list: inout [Int]) { list.insert(index, at: list.firstIndex { entry.id < all[$0].id } ?? list.count) }
    insert(into: &byHost[entry.service.host, default: []])
    if let target = entry.aliasTarget { insert(into: &aliases[target, default: []]) }
    if let name = entry.registeredName { byName[name, default: []].append(index) }
    for label in entry.indexLabels { bySelector[label, default: []].append(index) }
    for name in entry.resolvedNames { byResolvedName[name, default: []].append(entry.id) }
    for address in entry.memberAddresses { byMemberAddress[address, default: []].append(entry.id) }
    if entry.service.isAddressless { addressless.insert(index) }
    singledOut.insert(entry.singledOut)
    for route in entry.writtenRoutes { writtenRoutes[route.target, default: []].append(route) }
  }

  private mutating func removeFromIndexes(_ index: Int) {
    let entry = entries[index]
    byHost.remove(index, at: entry.service.host)
    if let target = entry.aliasTarget { aliases.remove(index, at: target) }
    if let name = entry.registeredName { byName.remove(index, at: name) }
    for label in entry.indexLabels { bySelector.remove(index, at: label) }
    for name in entry.resolvedNames { byResolvedName.remove(entry.id, at: name) }
    for address in entry.memberAddresses { byMemberAddress.remove(entry.id, at: address) }
    if entry.service.isAddressless { addressless.remove(index) }
    singledOut.remove(entry.singledOut)
    for route in entry.writtenRoutes { writtenRoutes.remove(route, at: route.target) }
  }

  /// By host, then namespace.
  func sorted(_ indices: some Sequence<Int>) -> [Int] { indices.sorted { entries[$0].service.precedes(entries[$1].service) } }

  /// Returns the services that may use this group of configured endpoints, matched by Service name or selector label.
  func services(for group: ConfiguredEndpoints.Group) -> [Int] {
    switch group {
    case .service(let name): byName[name] ?? []
    case .label(let label): bySelector[label] ?? []
    }
  }

  /// Whether an entry is only another name for a service of the mesh.
  func isAlias(_ index: Int) -> Bool {
    guard case .alias(let host) = entries[index].source else { return false }
    return !services(named: host, for: entries[index].service.namespace).isEmpty
  }

  /// The services of a host whatever they are exported to, but without the ServiceEntries of teams other than `namespace`.
  func services(named host: String, for namespace: String? = nil) -> [Int] {
    (byHost[host] ?? []).filter { entries[$0].takesCalls(from: namespace, teams: teams) }
  }

  /// Other names for the service of a host that a client in `namespace` may use.
  func aliases(ofHost host: String, seenFrom namespace: String, depth: Int = 0) -> [Service] {
    guard depth < ServiceChoice.aliasDepthMax, let found = aliases[host] else { return [] }
    return found.filter { isVisible($0, from: namespace) }.flatMap { index in
      let alias = entries[index].service
      return [alias] + aliases(ofHost: alias.host, seenFrom: namespace, depth: depth + 1)
    }
  }

  /// Returns the services of which the workload is an endpoint.
  func services(of record: WorkloadRecord) -> [Int] {
    var found: Set<Int> = []
    for name in record.serviceNames {
      let named = byName[WorkloadStore.ServiceName(namespace: record.namespace, name: name)] ?? []
      for index in named where EndpointCompiler.selects(entries[index], record) { found.insert(index) }
    }
    for (key, value) in record.labels {
      let label = WorkloadStore.LabelValue(namespace: record.namespace, key: key, value: value)
      for index in bySelector[label] ?? [] where EndpointCompiler.selects(entries[index], record) { found.insert(index) }
    }
    return sorted(found)
  }

  /// The service that a client in `namespace` means by `host`.
  func index(ofHost host: String, seenFrom namespace: String) -> Int? {
    ServiceChoice.target(
      of: host, seenFrom: namespace, teams: teams, services: { byHost[$0] ?? [] }, definition: { entries[$0] }
    ).service
  }

  /// One service for each host that a client in `namespace` sees, in the order of hosts.
  func visible(from namespace: String) -> [Int] {
    // Skip aliases, because their targets are listed under their own names.
    sorted(entries.indices.filter { index(ofHost: entries[$0].service.host, seenFrom: namespace) == $0 })
  }

  /// Returns the index of the service with exactly this host and namespace.
  func index(of id: ServiceID) -> Int? { byHost[id.host]?.first { entries[$0].service.namespace == id.namespace } }

  private func isVisible(_ index: Int, from namespace: String) -> Bool { Visibility.allows(entries[index].exportTo, namespace) }
}

extension Dictionary {
  /// Removes an item from a key's list, and removes the key once its list is empty.
  mutating func remove<Item: Equatable>(_ item: Item, at key: Key) where Value == [Item] {
    self[key]?.removeAll { $0 == item }
    if self[key]?.isEmpty == true { self[key] = nil }
  }
}
