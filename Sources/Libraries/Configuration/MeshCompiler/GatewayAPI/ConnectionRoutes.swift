import MeshObjects
import SnapshotModel

extension GatewayAPI.Topology {
  /// Compiles a TCPRoute or TLSRoute, with one route for each rule that has a backend of non-zero weight.
  func connectionRoutes(
    _ route: Route, at parent: GatewayAPI.ReferenceTable.Parent, _ destination: GatewayAPI.HTTPRouteCompiler.Destination
  ) -> [TCPRoute] {
    route.connectionRules.enumerated().compactMap { index, rule in
      let origin = RouteOrigin(route.key, rule: index, list: route.key.kind == .udpRoute ? "udp" : "http")
      let weighted = rule.backends.filter { $0.weight > 0 }
      guard !weighted.isEmpty else { return nil }
      return TCPRoute(
        origin: origin,
        destinations: weighted.map { backend in
          let target = try? references.backend(backend.reference, of: route.key, at: parent)
          let found = target.map(destination)
          return WeightedDestination(
            cluster: found?.cluster, clusterName: found?.name ?? backend.reference.name,
            weight: UInt32(clamping: backend.weight))
        })
    }
  }

  /// Routes attached to a port of a service, as a client in a namespace sees them: those of its own namespace come before
  /// those of the service's; other namespaces' routes are for their own clients only (Gateway API, GAMMA).
  func attached(host: String, namespace: String, port: UInt16, seenFrom client: String, _ isMeant: (Route) -> Bool) -> [Route] {
    guard let attached = meshAttachments[host] else { return [] }
    let onPort = attached.filter { $0.port == nil || $0.port == port }.map { routes[$0.route] }.filter(isMeant)
    let consumerRoutes = onPort.filter { $0.key.namespace == client && $0.key.namespace != namespace }
    if !consumerRoutes.isEmpty { return consumerRoutes }
    // A team's routes apply to other namespaces' clients only if they lead to the team's own services.
    let isOfOtherTeam = client != namespace && teams.contains(namespace)
    return onPort.filter { $0.key.namespace == namespace && (!isOfOtherTeam || $0.callsOnlyOwnServices) }
  }
}

extension GatewayAPI {
  /// Compiles a service's mesh TCPRoutes and TLSRoutes for one client.
  struct MeshConnectionCompiler {
    let topology: Topology
    let clientNamespace: String

    /// nil when no route is attached to the service's port. The oldest TCPRoute has all of its connections.
    func rules(
      host: String, namespace: String, port: UInt16, _ destination: HTTPRouteCompiler.Destination
    ) -> (routes: [TCPRoute], serverNames: [ServerNameRoute])? {
      let found = topology.attached(host: host, namespace: namespace, port: port, seenFrom: clientNamespace) {
        $0.key.kind == .tcpRoute || $0.key.kind == .tlsRoute
      }
      if found.isEmpty { return nil }
      var routes: [TCPRoute] = []
      if let first = found.first(where: { $0.key.kind == .tcpRoute }) {
        routes = topology.connectionRoutes(first, at: .mesh, destination)
        // If the route has no usable backend, refuse its connections.
        if routes.isEmpty { routes = [Self.nowhere(first)] }
      }
      var serverNames: [ServerNameRoute] = []
      for route in found where route.key.kind == .tlsRoute {
        let rule = topology.connectionRoutes(route, at: .mesh, destination).first ?? Self.nowhere(route)
        let names = route.common.hostnames.isEmpty ? ["*"] : route.common.hostnames
        serverNames += names.map { ServerNameRoute(pattern: ServerNamePattern($0), route: rule) }
      }
      return (routes, serverNames)
    }

    private static func nowhere(_ route: Topology.Route) -> TCPRoute {
      let origin = RouteOrigin(route.key, rule: 0)
      return TCPRoute(
        origin: origin, destinations: [WeightedDestination(cluster: nil, clusterName: route.key.description, weight: 1)])
    }
  }
}
