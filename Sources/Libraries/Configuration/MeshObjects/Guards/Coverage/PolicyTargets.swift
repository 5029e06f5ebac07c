import Primitives
import SnapshotModel

/// The objects and workloads that access controls can target. Each list is built on first use.
final class PolicyTargets {
  typealias Workload = ReferenceRules.Settings.Workload

  let settings: ReferenceRules.Settings
  /// Whether this is the complete configuration, so that a missing object really does not exist.
  let isWhole: Bool
  private let objects: [ObjectKey: StoredObject]

  private(set) lazy var mesh: MeshConfiguration? = MeshConfiguration.of(self[MeshConfiguration.key])
  private lazy var byKind: [ObjectKind: [StoredObject]] = Dictionary(grouping: objects.values, by: \.key.kind)
  private lazy var servicesByNamespace: [String: [StoredObject]] = Dictionary(grouping: all(.service), by: \.key.namespace)
  private lazy var workloadsByNamespace: [String: [Workload]] = Dictionary(grouping: settings.workloads ?? [], by: \.namespace)
  /// The placements of the Gateways whose class the mesh serves.
  private(set) lazy var placements: [GatewayAPI.Placement] = all(.kubernetesGateway).compactMap { stored in
    guard case .kubernetesGateway(let gateway) = stored.object.spec, stored.object.foreignClass(among: { self[$0] }) == nil
    else { return nil }
    var placement = GatewayAPI.Placement(gateway, stored.key, of: stored.object) { self[$0] }
    placement.isOfTeam = settings.teams.contains(stored.key.namespace)
    return placement
  }

  /// - Parameter isWhole: whether `objects` is the complete configuration. If nil, it is assumed to be when `settings` lists the workloads.
  init(_ objects: [ObjectKey: StoredObject], _ settings: ReferenceRules.Settings, isWhole: Bool? = nil) {
    self.objects = objects
    self.settings = settings
    self.isWhole = isWhole ?? (settings.workloads != nil)
  }

  var rootNamespace: String { mesh?.rootNamespace ?? settings.rootNamespace }

  subscript(key: ObjectKey) -> MeshObject? { objects[key]?.object }
  func stored(_ key: ObjectKey) -> StoredObject? { objects[key] }
  /// Returns all objects of a kind, in unspecified order.
  func all(_ kind: ObjectKind) -> [StoredObject] { byKind[kind] ?? [] }
  func services(in namespace: String) -> [StoredObject] { servicesByNamespace[namespace] ?? [] }

  // MARK: Selectors

  /// The workloads that a policy in this namespace can select, excluding gateways.
  func workloads(seenFrom namespace: String) -> [Workload] {
    namespace == rootNamespace ? Array(settings.workloads ?? []) : workloadsByNamespace[namespace] ?? []
  }

  func gateways(selectedBy target: PolicyTarget, of namespace: String) -> [Workload] {
    let mayBeGuest: Bool = !settings.teams.contains(namespace)
    return settings.gateways.filter { gateway in
      if !isGuest(namespace, at: gateway) && target.selects(gateway.labels) { return true }
      return mayBeGuest && GatewayLabels.isDefault(gateway.labels) && target.singlesOut(gateway.labels)
    }
  }

  /// Whether the namespace's objects guard only its own Gateways at this gateway, if they select it at all.
  func isGuest(_ namespace: String, at gateway: Workload) -> Bool {
    namespace != rootNamespace && gateway.namespace != namespace
  }

  func hasGateways(in namespace: String) -> Bool {
    [ObjectKind.gateway, .kubernetesGateway, .ingress].contains { all($0).contains { $0.key.namespace == namespace } }
  }

  /// The Gateways whose Pods the selector would select in Istio.
  func placements(selectedBy target: PolicyTarget, of namespace: String) -> [GatewayAPI.Placement] {
    placements.filter { placement in
      (namespace == rootNamespace || placement.gateway.namespace == namespace)
        && (target.selectedGateway == placement.gateway.name || target.singlesOut(placement.podLabels))
    }
  }

  /// The Services whose selectors indicate that workloads with these labels are expected.
  func services(expecting labels: [String: String], in namespace: String) -> [StoredObject] {
    services(in: namespace).filter { stored in
      guard case .service(let service) = stored.object.spec, service.selector["istio"] == nil else { return false }
      return Labels.match(labels, service.selector.isEmpty ? ["app": stored.key.name] : service.selector)
    }
  }

  // MARK: Gateway API

  /// The topology of only these objects, plus the classes and parameters that they need to be accepted.
  func topology(of keys: [ObjectKey]) -> GatewayAPI.Topology {
    var needed: Set<ObjectKey> = Set(keys + keys.map { ObjectKey(kind: .namespace, namespace: "", name: $0.namespace) })
    for key in keys {
      guard case .listenerSet(let set)? = self[key]?.spec else { continue }
      needed.insert(set.parentKey(from: key.namespace))
    }
    needed.formUnion(needed.compactMap { self[$0]?.classKey } + [AdoptedClasses.key])
    needed.formUnion(needed.compactMap { self[$0]?.parametersKey })
    return GatewayAPI.Topology(
      objects: needed.compactMap(stored).sorted(by: StoredObject.isOlder), services: ChunkedArray(), domain: settings.domain,
      teams: settings.teams)
  }
}
