import MeshObjects
import Primitives
import SnapshotModel

/// The services that policies refer to, each with the names by which they do.
struct TargetedServices: Sendable {
  /// By index into the catalog's entries.
  private(set) var names: [Int: [ObjectKey]] = [:]
  /// References that lead to nothing.
  private(set) var findings: [Finding] = []
  /// Policies that have references, oldest first, and what these name.
  private var referring: [SecurityPolicy] = []
  private var wanted: Set<ObjectKey> = []

  init() {}

  init(_ policies: some Collection<SecurityPolicy>, _ catalog: ServiceCatalog, _ objects: ConfigStore, rootNamespace: String) {
    referring = policies.filter { !$0.target.references.isEmpty }.sorted(by: SecurityPolicy.isOlder)
    wanted = Set(referring.flatMap { policy in policy.target.references.compactMap { $0.key(in: policy.namespace) } })
    update(catalog.entries.indices, catalog, objects, rootNamespace: rootNamespace)
  }

  /// - Parameter indices: of the catalog, that have another entry or none any more.
  mutating func update(_ indices: some Sequence<Int>, _ catalog: ServiceCatalog, _ objects: ConfigStore, rootNamespace: String)
  {
    if referring.isEmpty { return }
    for index in indices {
      let own = index < catalog.entries.count ? Self.names(of: catalog.entries[index], withWaypointIn: objects) : []
      let found = own.filter(wanted.contains)
      names[index] = found.isEmpty ? nil : found
    }
    let unknown = wanted.subtracting(names.values.joined())
    findings = []
    for policy in referring {
      for (index, reference) in policy.target.references.enumerated() {
        guard let problem = Self.problem(of: reference, in: policy.namespace, unknown, objects, rootNamespace) else { continue }
        findings.append(
          Finding(
            severity: .warning, code: Finding.Code.referenceNotFound, object: policy.source.stored.key.description,
            path: (.spec / "targetRefs")[index], reason: problem))
      }
    }
  }

  /// Of the objects that define a service; one that registrations imply is taken for a Service.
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
      guard let name = labels["istio.io/use-waypoint"] else { continue }
      let place = labels["istio.io/use-waypoint-namespace"] ?? namespace
      return name == "none" ? nil : ObjectKey(kind: .kubernetesGateway, namespace: place, name: name)
    }
    return nil
  }

  private static func problem(
    of reference: PolicyTarget.Reference, in namespace: String, _ unknown: Set<ObjectKey>, _ objects: ConfigStore,
    _ rootNamespace: String
  ) -> String? {
    guard let key = reference.key(in: namespace) else {
      return namespace == rootNamespace
        ? nil : "the policy has no effect: only those of the namespace \(rootNamespace) can target a GatewayClass"
    }
    return unknown.contains(key) && objects[key] == nil ? "there is no \(key), so the policy says nothing of it" : nil
  }
}
