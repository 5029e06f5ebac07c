import MeshObjects
import Primitives
import SnapshotModel

/// Puts the routes that patches insert into the tables of one gateway.
struct RouteInserter {
  fileprivate struct Insertion: Sendable {
    let route: Route
    let place: InsertedRoute.Place
    let scope: PatchScope
  }

  /// Envoy's default route timeout. Istio disables it only in the routes that it generates.
  private static let timeout = Duration.seconds(15)

  private var insertions: [Insertion] = []
  private let servicePorts: [UInt16: [UInt16]]

  init(_ patches: WorkloadPatches, _ index: PatchIndex, client: ClientScope, _ pool: inout ClusterPool) {
    servicePorts = patches.servicePorts
    let entries = Dictionary(index.entries.map { ($0.name, (key: $0.key, position: $0.position)) }) { first, _ in first }
    for patch in patches.insertedRoutes {
      guard let written = patch.effects[InsertedRoute.self], let (key, position) = entries[patch.id] else { continue }
      let origin = RouteOrigin(
        kind: InsertedRoute.kind, namespace: key.namespace, name: key.name, rule: position, list: "configPatches")
      func route(_ action: RouteAction) -> Route {
        Route(name: written.name, origin: origin, matches: [written.match], action: action)
      }
      var inserted: Route
      switch written.action {
      case .respond(let status, let body): inserted = route(.directResponse(status: status, body: body))
      case .redirect(let redirect): inserted = route(.redirect(redirect))
      case .forward(let name, let prefix, let authority):
        inserted = route(.forward([WeightedDestination(cluster: pool.cluster(name, client), clusterName: name, weight: 1)]))
        inserted.timeout = Self.timeout
        if prefix != nil || authority != nil {
          inserted.rewrite = RewritePolicy(uri: prefix.map { .replace($0) }, authority: authority)
        }
      }
      insertions.append(Insertion(route: inserted, place: written.place, scope: patch.scope))
    }
  }

  func insert(into listener: inout GatewayListener) {
    var site = PatchSite(listener)
    site.servicePorts = servicePorts[site.port] ?? []
    let gateways = listener.gateways
    for port in listener.table.ports.indices {
      for (index, host) in listener.table.ports[port].virtualHosts.enumerated() {
        let hasOwnerPerRoute: Bool = listener.owners.indices.contains(index)
        let gatewaysOfHost = hasOwnerPerRoute ? gateways : listener.gateways(ofOwner: nil)
        let due = insertions.filter { insertion in
          let targetsOtherGateways: Bool = insertion.scope.gateways?.isDisjoint(with: gatewaysOfHost) ?? false
          return !targetsOtherGateways
            && insertion.scope.match.holds(forVirtualHostOf: RouteNames(insertion.route, match: nil, in: host), at: site)
        }
        if due.isEmpty { continue }
        var patched = host
        if hasOwnerPerRoute {
          // The owners must stay in step with the routes, so these cannot be compiled lazily.
          let result = Self.insert(due, into: host, at: site, owners: listener.owners[index], among: gateways)
          patched.content = Lazy(HostRoutes(result.routes, isGuarded: host.compiled.isGuarded))
          listener.owners[index] = result.owners
        } else {
          patched.content = Lazy { [site, spansNamespaces = listener.spansNamespaces] in
            // A host without routes has no owner, so it takes only the routes that are for all Gateways.
            let owners: [Int]? = spansNamespaces && !host.routes.isEmpty ? host.routes.map { Int($0.istioGateway) } : nil
            let admitted: [Insertion] = spansNamespaces && owners == nil ? due.filter { $0.scope.gateways == nil } : due
            var result = Self.insert(admitted, into: host, at: site, owners: owners, among: gatewaysOfHost)
            for (position, owner) in result.owners.enumerated() { result.routes[position].istioGateway = Int32(owner) }
            return HostRoutes(result.routes, isGuarded: host.compiled.isGuarded)
          }
        }
        listener.table.ports[port].virtualHosts.replace(at: index, with: patched)
      }
    }
  }

  /// - Parameter owners: each route's Gateway as an index into `gateways`, or nil unless Gateways share the listener. A new route
  ///   belongs to the first Gateway that its patch targets and that has a route on the host, and passes that Gateway's policies.
  private static func insert(
    _ due: [Insertion], into host: VirtualHost, at site: PatchSite, owners: [Int]?, among gateways: [String]
  ) -> (routes: [Route], owners: [Int]) {
    var routes = host.routes
    var owners = owners
    for insertion in due {
      let owner = owners?.first { insertion.scope.gateways?.contains(gateways[$0]) ?? true }
      guard owners == nil || owner != nil, let position = insertion.position(among: routes, of: host, at: site) else {
        continue
      }
      routes.insert(insertion.route, at: position)
      if let owner { owners?.insert(owner, at: position) }
    }
    return (routes, owners ?? [])
  }
}

extension RouteInserter.Insertion {
  /// Nil where the patch names a route that the host does not have.
  fileprivate func position(among routes: [Route], of host: VirtualHost, at site: PatchSite) -> Int? {
    if place == .last { return routes.count }
    guard scope.match.routes.namesRoute else { return 0 }
    let named = routes.firstIndex { route in
      (route.matches.isEmpty ? [nil] : route.matches.indices.map(Int?.some)).contains {
        scope.match.holds(for: RouteNames(route, match: $0, in: host), at: site)
      }
    }
    guard let named else { return nil }
    if place == .first { return 0 }
    return place == .before ? named : named + 1
  }
}

extension ClusterPool {
  /// - Parameter name: `outbound|port|subset|host`.
  fileprivate mutating func cluster(_ name: String, _ client: ClientScope) -> ClusterIndex? {
    guard let parts = ClusterName(name), let service = catalog.index(ofHost: parts.host, seenFrom: client.namespace),
      let port = UInt16(parts.port).flatMap(catalog.entries[service].service.port)
    else { return nil }
    return cluster(service: service, port: port, subset: parts.subset.isEmpty ? nil : parts.subset, client: client)
  }
}
