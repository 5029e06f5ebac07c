import Primitives
import SnapshotModel

/// Finds the Gateways that a route names and whose listeners do not take it. Otherwise only the route's `status` would say so.
enum UnattachedRoute {
  private static let hints = [
    "NotAllowedByListeners": "see allowedRoutes and the protocol of its listeners",
    "NoMatchingListenerHostname": "see the hostname of its listeners",
  ]

  static func problems(of route: MeshObject, _ parents: [GatewayAPI.ObjectReference], _ index: ConfigurationIndex)
    -> [References.Problem]
  {
    let namespace = route.key.namespace
    let gateways = Set(
      parents.filter { $0.kind == "Gateway" }.map {
        ObjectKey(kind: .kubernetesGateway, namespace: $0.namespace ?? namespace, name: $0.name)
      })
    guard !gateways.isEmpty else { return [] }
    let classes = gateways.compactMap { index[$0]?.object.classKey }
    let keys = gateways.union(classes).union([
      route.key, AdoptedClasses.key, ObjectKey(kind: .namespace, namespace: "", name: namespace),
    ])
    let topology = GatewayAPI.Topology(
      objects: keys.sorted().compactMap { index[$0] }, services: ChunkedArray(), domain: index.domain)
    return topology.parents.compactMap { status in
      guard let hint = hints[status.accepted.reason], let position = parents.firstIndex(of: status.reference) else {
        return nil
      }
      return References.Problem(
        severity: .warning, code: Finding.Code.hostNotInGateway, path: (.spec / "parentRefs")[position],
        reason: "the route does nothing at the Gateway \(status.reference.name): \(status.accepted.message)", hint: hint)
    }
  }
}
