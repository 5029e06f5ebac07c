import MeshObjects
import SnapshotModel

/// The services that policies target by reference, each with the object keys under which it is targeted.
struct TargetedServices: Sendable {
  /// By index into the catalog's entries.
  private(set) var names: [Int: [ObjectKey]] = [:]
  /// The keys of all objects that policies target by reference.
  private var wanted: Set<ObjectKey> = []

  init() {}

  init(_ policies: some Collection<SecurityPolicy>, _ catalog: ServiceCatalog, _ objects: ConfigStore) {
    wanted = Set(policies.flatMap { policy in policy.target.references.compactMap { $0.key(in: policy.namespace) } })
    update(catalog.entries.indices, catalog, objects)
  }

  /// - Parameter indices: the catalog indices whose entry has changed or been removed.
  mutating func update(_ indices: some Sequence<Int>, _ catalog: ServiceCatalog, _ objects: ConfigStore) {
    if wanted.isEmpty { return }
    for index in indices {
      let own = index < catalog.entries.count ? Self.names(of: catalog.entries[index], withWaypointIn: objects) : []
      let found = own.filter(wanted.contains)
      names[index] = found.isEmpty ? nil : found
    }
  }

  /// The keys of the objects that define a service. One implied by registered workloads counts as a Service.
  static func names(of entry: ServiceCatalog.Entry) -> [ObjectKey] {
    (entry.parts.isEmpty ? [entry] : entry.parts).map { part in
      part.definition ?? ObjectKey(kind: .service, namespace: part.service.namespace, name: part.service.name)
    }
  }

  static func names(of entry: ServiceCatalog.Entry, withWaypointIn objects: ConfigStore) -> [ObjectKey] {
    names(of: entry) + [waypoint(of: entry, objects)].compactMap { $0 }
  }

  /// The waypoint that a service is enrolled in, by itself or with its namespace (Istio, `istio.io/use-waypoint`).
  private static func waypoint(of entry: ServiceCatalog.Entry, _ objects: ConfigStore) -> ObjectKey? {
    let namespace = entry.service.namespace
    let places = [entry.definition ?? names(of: entry).first, ObjectKey(kind: .namespace, namespace: "", name: namespace)]
    for labels in places.compactMap({ $0.flatMap { objects[$0]?.stored.object.meta.labels } }) {
      guard let name = labels[IstioKey.waypoint.name] else { continue }
      let place = labels[IstioKey.waypointNamespace.name] ?? namespace
      return name == "none" ? nil : ObjectKey(kind: .kubernetesGateway, namespace: place, name: name)
    }
    return nil
  }
}
