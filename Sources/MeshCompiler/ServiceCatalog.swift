import MeshObjects
import SnapshotModel

/// Names a service in every revision.
struct ServiceID: Hashable {
  let host: String
  let namespace: String
}

/// Every service of the mesh with what stands behind it, from Services, ServiceEntries and registrations (Istio, protocol selection).
struct ServiceCatalog {
  /// Sorted by host, then namespace; one entry a pair.
  private(set) var entries: [Entry]
  let byHost: [String: Range<Int>]
  private let byName: [WorkloadStore.ServiceName: [Int]]
  /// By the first label of the selector.
  private let bySelector: [WorkloadStore.LabelValue: [Int]]
  /// Services whose endpoints are the addresses of a name.
  private(set) var byResolvedName: [String: [ServiceID]]
  /// Services with written endpoints that may be workloads of the mesh, by address.
  private(set) var byMemberAddress: [String: [ServiceID]]
  /// Services that are another name for one of the mesh, by the host of that one.
  let aliases: [String: [Int]]
  /// Services whose workloads may stand behind another one as well.
  let sharing: Set<Int>

  /// - Parameter all: one entry a host and namespace, in any order.
  init(_ all: [Entry]) {
    let kept = all.sorted(by: Self.isBefore)
    entries = kept
    sharing = Self.sharing(kept)
    var ranges: [String: Range<Int>] = [:]
    ranges.reserveCapacity(kept.count)
    var start = 0
    while start < kept.count {
      let host = kept[start].service.host
      let end = kept[start...].firstIndex { $0.service.host != host } ?? kept.count
      ranges[host] = start..<end
      start = end
    }
    byHost = ranges
    var names: [WorkloadStore.ServiceName: [Int]] = [:]
    var selectors: [WorkloadStore.LabelValue: [Int]] = [:]
    for (index, entry) in kept.enumerated() {
      let namespace = entry.service.namespace
      if entry.service.origin != .serviceEntry {
        names[WorkloadStore.ServiceName(namespace: namespace, name: entry.service.name), default: []].append(index)
      }
      if let label = entry.selector.min(by: { $0.key < $1.key }) {
        let value = WorkloadStore.LabelValue(namespace: namespace, key: label.key, value: label.value)
        selectors[value, default: []].append(index)
      }
    }
    byName = names
    bySelector = selectors
    var resolved: [String: [ServiceID]] = [:]
    var members: [String: [ServiceID]] = [:]
    var aliases: [String: [Int]] = [:]
    for (index, entry) in kept.enumerated() {
      if case .alias(let host) = entry.source, ranges[host] != nil {
        aliases[host, default: []].append(index)
        continue
      }
      for name in entry.resolvedNames { resolved[name, default: []].append(entry.id) }
      for address in entry.memberAddresses { members[address, default: []].append(entry.id) }
    }
    byMemberAddress = members
    byResolvedName = resolved
    self.aliases = aliases
  }

  /// Puts an entry in the place of one that differs only in its endpoints.
  mutating func replace(_ entry: Entry) {
    guard let index = index(of: entry.id) else { return }
    let old = entries[index]
    entries[index] = entry
    if isAlias(index) { return }
    func move(from before: Set<String>, to now: Set<String>, in table: inout [String: [ServiceID]]) {
      for key in now.subtracting(before) { table[key, default: []].append(entry.id) }
      for key in before.subtracting(now) {
        table[key]?.removeAll { $0 == entry.id }
        if table[key]?.isEmpty == true { table[key] = nil }
      }
    }
    move(from: old.resolvedNames, to: entry.resolvedNames, in: &byResolvedName)
    move(from: old.memberAddresses, to: entry.memberAddresses, in: &byMemberAddress)
  }

  /// Services that may have the endpoints of a group.
  func services(for group: ConfiguredEndpoints.Group) -> [Int] {
    switch group {
    case .service(let name): byName[name] ?? []
    case .label(let label): bySelector[label] ?? []
    }
  }

  /// Whether an entry is only another name for a service of the mesh.
  func isAlias(_ index: Int) -> Bool {
    guard case .alias(let host) = entries[index].source else { return false }
    return byHost[host] != nil
  }

  /// Other names for the service of a host that a client in `namespace` may use.
  func aliases(ofHost host: String, seenFrom namespace: String, depth: Int = 0) -> [Service] {
    guard depth < Self.aliasDepthMax, let found = aliases[host] else { return [] }
    return found.filter { isVisible($0, from: namespace) }.flatMap { index in
      let alias = entries[index].service
      return [alias] + aliases(ofHost: alias.host, seenFrom: namespace, depth: depth + 1)
    }
  }

  /// A name may stand for one that stands for another; how far that is followed (Istio).
  private static let aliasDepthMax = 10

  /// Services that a workload stands behind, in their order.
  func services(of record: WorkloadRecord) -> [Int] {
    var found: Set<Int> = []
    if let name = record.service {
      let named = byName[WorkloadStore.ServiceName(namespace: record.namespace, name: name)] ?? []
      for index in named where EndpointCompiler.selects(entries[index], record) { found.insert(index) }
    }
    for (key, value) in record.labels {
      let label = WorkloadStore.LabelValue(namespace: record.namespace, key: key, value: value)
      for index in bySelector[label] ?? [] where EndpointCompiler.selects(entries[index], record) { found.insert(index) }
    }
    return found.sorted()
  }

  /// By host, then namespace.
  static func isBefore(_ a: Entry, _ b: Entry) -> Bool {
    if a.service.host != b.service.host { return a.service.host.utf8.lexicographicallyPrecedes(b.service.host.utf8) }
    return a.service.namespace < b.service.namespace
  }

  /// The service that a client in `namespace` means by `host`: its own namespace's, then by origin and age.
  func index(ofHost host: String, seenFrom namespace: String) -> Int? {
    var host = host
    for _ in 0..<Self.aliasDepthMax {
      guard let range = byHost[host] else { return nil }
      let found = range.lazy.filter { isVisible($0, from: namespace) }.min { a, b in
        let own = (entries[a].service.namespace == namespace, entries[b].service.namespace == namespace)
        if own.0 != own.1 { return own.0 }
        let left = (entries[a].service.origin.rank, entries[a].created, a)
        return left < (entries[b].service.origin.rank, entries[b].created, b)
      }
      guard let found, isAlias(found), case .alias(let target) = entries[found].source else { return found }
      host = target
    }
    return nil
  }

  /// One service for each host that a client in `namespace` sees, in the order of hosts.
  func visible(from namespace: String) -> [Int] {
    var result: [Int] = []
    var start = 0
    while start < entries.count {
      let host = entries[start].service.host
      // What an alias stands for is met under its own name.
      if let index = index(ofHost: host, seenFrom: namespace), entries[index].service.host == host { result.append(index) }
      start = byHost[host]?.upperBound ?? entries.count
    }
    return result
  }

  /// The entry of a service of just this host and namespace.
  func index(of id: ServiceID) -> Int? { byHost[id.host]?.first { entries[$0].service.namespace == id.namespace } }

  private func isVisible(_ index: Int, from namespace: String) -> Bool { Visibility.allows(entries[index].exportTo, namespace) }
}

extension Service.Origin {
  /// Which definition of one host name wins.
  var rank: Int {
    switch self {
    case .kubernetesService: 0
    case .serviceEntry: 1
    case .registration: 2
    }
  }
}
