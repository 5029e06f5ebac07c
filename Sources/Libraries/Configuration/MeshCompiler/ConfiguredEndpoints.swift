import MeshObjects
import Primitives
import SnapshotModel

/// A service endpoint declared by a WorkloadEntry, Endpoints or EndpointSlice object.
struct ConfiguredEndpoint: Sendable, Hashable {
  let address: String
  /// The endpoint's port numbers, keyed by the name of the service port.
  let ports: [String: UInt16]
  /// Whether a service port that is missing from `ports` falls back to the service's `targetPort`.
  let usesTargetPorts: Bool
  let labels: [String: String]
  let locality: Locality
  let weight: UInt32
  let isReady: Bool
  /// The WorkloadEntry's service account, or empty if it has none.
  var serviceAccount = ""
  /// The endpoint's DNS label under a headless Service, or empty if it has none.
  var hostname = ""

  /// Returns the endpoint's port for a service port, or nil if it has none.
  func port(named name: String, target: UInt16) -> UInt16? { ports[name] ?? (usesTargetPorts ? target : nil) }
}

/// Indexes the WorkloadEntry, Endpoints and EndpointSlice objects by the services that they back.
struct ConfiguredEndpoints {
  /// The key by which services find an object: a Service's name, or a label of a WorkloadEntry.
  enum Group: Hashable {
    case service(WorkloadStore.ServiceName)
    case label(WorkloadStore.LabelValue)
  }

  private struct Source {
    let object: VersionedObject
    let groups: [Group]
    var labels: [String: String] = [:]
    let endpoints: [ConfiguredEndpoint]
  }

  var teams: Set<String> = []
  private var sources: [ObjectKey: Source] = [:]
  private var members: [Group: Set<ObjectKey>] = [:]

  /// Updates an object, or removes it if nil. Returns the index groups that it belonged to before or belongs to now.
  mutating func update(_ key: ObjectKey, to object: VersionedObject?) -> [Group] {
    let before = sources[key]?.groups ?? []
    for group in before {
      members[group]?.remove(key)
      if members[group]?.isEmpty == true { members[group] = nil }
    }
    sources[key] = object.flatMap(Self.source)
    let now = sources[key]?.groups ?? []
    for group in now { members[group, default: []].insert(key) }
    return before + now
  }

  private static func source(_ held: VersionedObject) -> Source? {
    let key = held.stored.key
    switch held.stored.object.spec {
    case .workloadEntry(let entry) where !entry.address.isEmpty:
      return Source(
        object: held, groups: groups(entry.labels, in: key.namespace), labels: entry.labels, endpoints: [endpoint(entry)])
    case .endpoints(let written):
      let labels = held.stored.object.meta.labels
      guard let name = key.kind == .endpoints ? key.name : labels["kubernetes.io/service-name"] else { return nil }
      let service = WorkloadStore.ServiceName(namespace: key.namespace, name: name)
      return Source(object: held, groups: [.service(service)], endpoints: endpoints(written))
    default: return nil
    }
  }

  private static func groups(_ labels: [String: String], in namespace: String) -> [Group] {
    labels.map { .label(WorkloadStore.LabelValue(namespace: namespace, key: $0.key, value: $0.value)) }
  }

  private func oldestFirst(_ keys: Set<ObjectKey>?) -> [Source] {
    (keys ?? []).compactMap { sources[$0] }.sorted { VersionedObject.isOlder($0.object, $1.object) }
  }

  private static func endpoint(_ entry: WorkloadEntry) -> ConfiguredEndpoint {
    var ports: [String: UInt16] = [:]
    for port in entry.ports { ports[port.key] = UInt16(clamping: port.value) }
    return ConfiguredEndpoint(
      address: entry.address, ports: ports, usesTargetPorts: true, labels: entry.endpointLabels,
      locality: Locality(parsing: entry.locality), weight: UInt32(clamping: max(1, entry.weight)), isReady: true,
      serviceAccount: entry.serviceAccount)
  }

  private static func endpoints(_ written: KubernetesEndpoints) -> [ConfiguredEndpoint] {
    written.groups.flatMap { group in
      let ports = Dictionary(group.ports.filter { $0.port > 0 }.map { ($0.name, $0.port) }) { first, _ in first }
      return group.addresses.map { address in
        ConfiguredEndpoint(
          address: address.address, ports: ports, usesTargetPorts: false, labels: [:],
          locality: Locality(parsing: address.zone.isEmpty ? "" : "/\(address.zone)"), weight: 1, isReady: address.isReady,
          hostname: address.hostname)
      }
    }
  }

  /// Returns a copy of the entry with its configured endpoints, or the entry itself if it has none.
  func adding(to entry: ServiceCatalog.Entry) -> ServiceCatalog.Entry {
    if sources.isEmpty || entry.span != nil { return entry }
    let service = entry.service
    // A team may not choose endpoint addresses for callers in other namespaces.
    if teams.contains(service.namespace), !entry.exportTo.isSubset(of: [service.namespace]) { return entry }
    let selector = entry.selector
    // A WorkloadEntry must have every label of the selector, so it suffices to search the smallest of their groups.
    let candidates = Self.groups(selector, in: service.namespace).map { members[$0] ?? [] }.min { $0.count < $1.count }
    var found = oldestFirst(candidates).filter { Labels.match(selector, $0.labels) }.flatMap(\.endpoints)
    if service.origin == .kubernetesService {
      let name = WorkloadStore.ServiceName(namespace: service.namespace, name: service.name)
      found += oldestFirst(members[.service(name)]).flatMap(\.endpoints)
    }
    if found.isEmpty { return entry }
    return ServiceCatalog.Entry(entry, written: found)
  }
}

extension EndpointCompiler {
  /// Returns a service port's endpoints from WorkloadEntry, Endpoints and EndpointSlice objects.
  func configuredEndpoints(_ entry: ServiceCatalog.Entry, port index: Int) -> [Labelled] {
    guard index < (entry.span?.localPorts ?? .max) else { return [] }
    let port = entry.service.ports[index]
    let target = Self.targetPort(of: entry, port: index)
    return entry.written.flatMap { item -> [Labelled] in
      guard let number = item.port(named: port.name, target: target) else { return [] }
      var found = endpoints(
        at: item.address, number, of: entry, labels: item.labels, locality: item.locality, weight: item.weight,
        serviceAccount: item.serviceAccount)
      if !item.isReady { for index in found.indices { found[index].endpoint.health = .unhealthy } }
      return found
    }
  }
}
