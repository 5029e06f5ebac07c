import MeshObjects
import SnapshotModel

/// Decides which workloads a security policy applies to (Istio, general rules).
///
/// A policy that targets a Service, a ServiceEntry or the waypoint GatewayClass applies to calls to services. Istio enforces
/// such policies at a waypoint proxy. Here they are enforced at the workloads behind the service, or at the caller's node if
/// the call leaves the mesh.
struct PolicySelection {
  /// The root namespace, whose policies apply to workloads in all namespaces.
  let rootNamespace: String
  var isolatesTenants = false
  var teams: Set<String> = []
  var guardsOfAllHosts: Set<ObjectKey> = []

  /// Whether a namespace's objects are barred from weakening the root namespace's policies and filters.
  func isolates(_ namespace: String) -> Bool { isolatesTenants || teams.contains(namespace) }

  /// A Gateway API Gateway that a request passes through. Policies cannot target Istio Gateways by reference.
  struct PassedGateway: Equatable {
    var key: ObjectKey
    var className: String
    var podLabels: [String: String] = [:]
  }

  /// Whether a policy in `namespace` applies to a workload, or to the traffic through a Gateway that it serves.
  func applies(
    _ target: PolicyTarget, of namespace: String, to labels: [String: String], in workloadNamespace: String,
    passing gateway: PassedGateway? = nil
  ) -> Bool {
    guard target.references.isEmpty else {
      guard let gateway else { return false }
      return target.references.contains { reference in
        reference.key(in: namespace) == gateway.key || names(reference, of: namespace, class: gateway.className)
      }
    }
    if let gateway, namespace == gateway.key.namespace || namespace == rootNamespace {
      if target.selectedGateway == gateway.key.name { return true }
      // A selector may also match the labels that the Gateway's pods would have. But if it matches the default gateway too, the
      // policy remains a guest there (see `isGuest`), so that it cannot widen that gateway's ALLOW policies.
      var isGuest: Bool { !isolates(namespace) && GatewayLabels.isDefault(labels) && target.selects(labels) }
      if target.singlesOut(gateway.podLabels), !isGuest { return true }
    }
    return (namespace == workloadNamespace || namespace == rootNamespace) && target.selects(labels)
  }

  /// Whether the workload is a node's default gateway, which replaces the gateways that namespaces have in Istio.
  func isShared(_ record: WorkloadRecord) -> Bool { record.isGateway && GatewayLabels.isDefault(record.labels) }

  /// Whether an object selects a shared gateway with these labels as a *guest*, which guards only the traffic of its own
  /// namespace's Gateways.
  func isGuest(_ target: PolicyTarget, of namespace: String, at labels: [String: String]) -> Bool {
    !teams.contains(namespace) && target.singlesOut(labels)
  }

  /// Whether an object applies to all traffic of a workload, by a selector or as one of a whole namespace.
  func selects(_ target: PolicyTarget, of key: ObjectKey, _ record: WorkloadRecord) -> Bool {
    if applies(target, of: key.namespace, to: record.labels, in: record.namespace) { return true }
    return isShared(record) && guardsOfAllHosts.contains(key) && isGuest(target, of: key.namespace, at: record.labels)
  }

  /// Whether a policy applies to calls to a service.
  ///
  /// - Parameter names: the objects that define the service, and its waypoint.
  func concerns(_ target: PolicyTarget, of namespace: String, callsTo names: [ObjectKey]) -> Bool {
    target.references.contains { reference in
      reference.key(in: namespace).map(names.contains) ?? false
        || self.names(reference, of: namespace, class: Self.waypointClass)
    }
  }

  private static let waypointClass = "istio-waypoint"

  private func names(_ reference: PolicyTarget.Reference, of namespace: String, class name: String) -> Bool {
    reference.kind == "GatewayClass" && reference.name == name && namespace == rootNamespace
  }
}

extension PolicySelection {
  init(_ settings: MeshSettings) {
    self.init(
      rootNamespace: settings.rootNamespace, isolatesTenants: settings.isolatesTenants, teams: settings.teams,
      guardsOfAllHosts: settings.isolatesTenants ? [] : settings.guardsOfAllHosts)
  }
}

extension GatewayListener {
  /// The Gateway API Gateways among `gateways`, in the same order.
  var passedGateways: [PolicySelection.PassedGateway] {
    zip(gateways, zip(classes, podLabels)).compactMap { name, facts in
      let parts = name.split(separator: "/").map(String.init)
      guard parts.count == 2 else { return nil }
      let key = ObjectKey(kind: .kubernetesGateway, namespace: parts[0], name: parts[1])
      return PolicySelection.PassedGateway(key: key, className: facts.0, podLabels: facts.1)
    }
  }
}

extension PolicyTarget.Reference {
  /// The key of the object referenced from `namespace`. Nil for a GatewayClass, which has no namespace.
  func key(in namespace: String) -> ObjectKey? {
    switch kind {
    case "Service": ObjectKey(kind: .service, namespace: namespace, name: name)
    case "ServiceEntry": ObjectKey(kind: .serviceEntry, namespace: namespace, name: name)
    case "Gateway": ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: name)
    default: nil
    }
  }
}
