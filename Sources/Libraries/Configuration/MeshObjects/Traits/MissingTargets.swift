import SnapshotModel

/// The objects excluded during crash recovery (a safe start) to which policies or routes may be attached.
package struct MissingTargets {
  private var keys: Set<ObjectKey> = []
  /// The labels by which policies select each missing Gateway.
  private var gateways: [ObjectKey: [String: String]] = [:]
  /// The route names of the missing VirtualServices.
  private var routeNames: Set<String> = []

  /// - Parameter served: the objects in force, including earlier versions that stand in for objects that were left out.
  package init(leftOut: [MeshObject], served: [StoredObject]) {
    let present: [ObjectKey: MeshObject] = Dictionary(served.map { ($0.key, $0.object) }) { first, _ in first }
    let absent: [MeshObject] = leftOut.filter { present[$0.key] == nil }
    keys = Set(absent.map(\.key))
    for case .virtualService(let service) in absent.map(\.spec) { routeNames.formUnion(service.http.map(\.name)) }
    // A Gateway is also affected if its GatewayClass or one of its ListenerSets is missing.
    var incomplete: [MeshObject] = present.values.filter { $0.classKey.map(keys.contains) == true }
    for object in absent {
      guard case .listenerSet(let set) = object.spec else { continue }
      if let parent = present[set.parentKey(from: object.key.namespace)] { incomplete.append(parent) }
    }
    for object in absent + incomplete {
      guard case .kubernetesGateway(let gateway) = object.spec else { continue }
      keys.insert(object.key)
      gateways[object.key] = GatewayAPI.Placement(gateway, object.key, of: object) { present[$0] }.podLabels
    }
  }

  /// Whether a route of this name belongs to a missing object.
  /// A delegate's routes are named `root-delegate`, and those of the Gateway API `namespace.name.number`.
  private func isMissing(route name: String?) -> Bool {
    guard let name, !name.isEmpty else { return false }
    return routeNames.contains { !$0.isEmpty && (name == $0 || name.hasPrefix("\($0)-") || name.hasSuffix("-\($0)")) }
      || keys.contains { [.httpRoute, .grpcRoute].contains($0.kind) && name.hasPrefix("\($0.namespace).\($0.name).") }
  }

  /// Whether a policy or route is attached to one of the missing objects.
  package func concern(_ object: MeshObject) -> Bool {
    let namespace: String = object.key.namespace
    func isMissing(group: String, kind: String, in namespace: String, name: String) -> Bool {
      guard let kind = ObjectKind(group: group == "core" ? "" : group, documentKind: kind) else { return false }
      return keys.contains(ObjectKey(kind: kind, namespace: kind.isNamespaced ? namespace : "", name: name))
    }
    if case .envoyFilter(let filter) = object.spec,
      filter.patches.contains(where: { self.isMissing(route: $0.match.routes.route) })
    {
      return true
    }
    guard let target = object.guardTarget else {
      // The object is no access policy. If it is a route of the Gateway API, it is attached to its parents.
      let parents = GatewayAPI.Topology.route(StoredObject(object, created: 0))?.common.parents ?? []
      return parents.contains { isMissing(group: $0.group, kind: $0.kind, in: $0.namespace ?? namespace, name: $0.name) }
    }
    // An access policy is attached by a reference, or by a selector that picks a Gateway of its namespace.
    let refersToMissing: Bool = target.references.contains {
      isMissing(group: $0.group, kind: $0.kind, in: namespace, name: $0.name)
    }
    if refersToMissing { return true }
    return gateways.contains { key, labels in
      key.namespace == namespace && (target.selectedGateway == key.name || target.singlesOut(labels))
    }
  }
}
