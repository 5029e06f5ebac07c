import SnapshotModel

/// The faults that objects of the Gateway API would show only in their `status`.
struct GatewayAttachments {
  private let topology: GatewayAPI.Topology
  /// The classes of the Gateways that are not served.
  private var unservedClasses: [ObjectKey: String] = [:]

  init(_ index: ConfigurationIndex) {
    let objects = index.all
    topology = GatewayAPI.Topology(objects: objects, services: ChunkedArray(), domain: index.domain)
    let served = Set(topology.gateways.map(\.key))
    for stored in objects where !served.contains(stored.key) {
      if case .kubernetesGateway(let gateway) = stored.object.spec { unservedClasses[stored.key] = gateway.className }
    }
  }

  /// The class of another controller that an object belongs to.
  func otherClass(of object: MeshObject) -> String? {
    unservedClass(of: object).flatMap { References.istioClasses.contains($0) ? nil : $0 }
  }

  /// The class that no gateway serves, if the object is that class, is a Gateway of it, or has only such Gateways as parents.
  private func unservedClass(of object: MeshObject) -> String? {
    let parents: [GatewayAPI.ObjectReference]
    switch object.spec {
    case .gatewayClass: return topology.classes[object.key] == nil ? object.key.name : nil
    case .kubernetesGateway: return unservedClasses[object.key]
    case .listenerSet(let set): parents = [set.parent]
    case .httpRoute(let route): parents = route.common.parents
    case .grpcRoute(let route): parents = route.common.parents
    case .connectionRoute(let route): parents = route.common.parents
    default: return nil
    }
    let classes = parents.filter { $0.kind == "Gateway" }.compactMap {
      unservedClasses[ObjectKey(kind: .kubernetesGateway, namespace: $0.namespace ?? object.key.namespace, name: $0.name)]
    }
    return classes.count == parents.count ? classes.first : nil
  }

  /// Returns the object's status problems, except unresolved references: Services and Secrets are often defined elsewhere.
  func findings(of object: MeshObject) -> [Finding] {
    // A waypoint's policies are enforced even though its Gateway is not served.
    if let name = unservedClass(of: object), !object.isWaypoint {
      return [
        Self.finding(
          GatewayAPI.Condition("Accepted", false, "NotServed", "no gateway has the class \(name)"), at: .root / "kind")
      ]
    }
    if let refusal = topology.refusals[object.key] { return [Self.finding(refusal, at: .root / "kind")] }
    let parents = topology.parents.filter { $0.route == object.key }
    let unknownKind = parents.first { $0.resolved.reason == "InvalidKind" }.map {
      [Self.finding($0.resolved, at: .spec / "rules")]
    }
    let attached = parents.filter { $0.reference.group == GatewayAPI.group }.map(\.accepted)
    return Self.findings(topology.listeners(of: object.key).map(\.accepted), at: .spec / "listeners")
      + Self.findings(attached, at: .spec / "parentRefs") + (unknownKind ?? [])
  }

  private static func findings(_ conditions: [GatewayAPI.Condition], at path: FieldPath) -> [Finding] {
    let failed = conditions.filter { !$0.isTrue && $0.reason != "NoValidCACertificate" }
    // A finding at `kind` says that the whole object has no effect.
    let hasAllFailed: Bool = failed.count == conditions.count
    return failed.map { finding($0, at: hasAllFailed ? .root / "kind" : path) }
  }

  private static func finding(_ condition: GatewayAPI.Condition, at path: FieldPath) -> Finding {
    Finding(severity: .warning, code: Finding.Code.notEnforced, path: path, reason: "\(condition.reason): \(condition.message)")
  }
}
