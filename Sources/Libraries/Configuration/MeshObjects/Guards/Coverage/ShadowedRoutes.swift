import Primitives

/// Finds an older route that shadows a protected route, so that requests bypass the latter's access control.
final class ShadowedRoutes {
  /// The most older routes to check with the same match or host. A few is typical, and each is joined with the listeners.
  private static let rivalsMax: Int = 16

  /// The most rules compared for each VirtualService, as in `RuleReachability`.
  private static let comparedMax: Int = 256

  private let targets: PolicyTargets
  /// The routes of the Gateway API by parent and match, and the VirtualServices by Gateway and host.
  /// Each list is ordered oldest first.
  private lazy var byMatch: [Place: [StoredObject]] = index([.httpRoute, .grpcRoute]) { places(of: $0) }
  private lazy var byHost: [String: [StoredObject]] = index([.virtualService]) { hosts(of: $0) }

  private struct Place: Hashable {
    let parent: String
    let match: GatewayAPI.HTTPMatch
  }

  init(_ targets: PolicyTargets) { self.targets = targets }

  /// Returns a gap in the access control `owner` if an older route takes requests from the route `key`.
  ///
  /// - Parameters:
  ///   - rule: the name of the protected rule, or nil if all rules are protected.
  ///   - guarded: the routes that the same access control protects. They do not count as shadowing.
  func gap(of owner: ObjectKey, on key: ObjectKey, rule: String? = nil, guarded: Set<ObjectKey>, code: String) -> GuardGap? {
    guard let protectedRoute = targets.stored(key) else { return nil }
    func olderUnguarded(_ all: [StoredObject]?) -> [StoredObject] {
      (all ?? []).filter { StoredObject.isOlder($0, protectedRoute) && !guarded.contains($0.key) }
    }
    let winner: StoredObject?
    if key.kind == .virtualService {
      winner = hosts(of: protectedRoute).flatMap { olderUnguarded(byHost[$0]) }.first {
        Self.takesRequests($0, of: protectedRoute)
      }
    } else {
      var seen: Set<ObjectKey> = []
      let candidates: [StoredObject] = places(of: protectedRoute, rule: rule).flatMap { olderUnguarded(byMatch[$0]) }
      winner = candidates.filter { seen.insert($0.key).inserted }.prefix(Self.rivalsMax).first {
        sharesHost($0, with: protectedRoute)
      }
    }
    guard let winner else { return nil }
    // A team must not learn the names of routes in other namespaces.
    let mayNameWinner: Bool = winner.key.namespace == key.namespace || !targets.settings.teams.contains(key.namespace)
    return GuardGap(
      .unattached, of: owner, code: code, at: .spec,
      "\(mayNameWinner ? "the older \(winner.key)" : "an older route") takes requests that the \(key) matches, so this access control does not check them",
      hint: "protect that route too, or remove its rule")
  }

  private func index<Key: Hashable>(_ kinds: [ObjectKind], by keys: (StoredObject) -> [Key]) -> [Key: [StoredObject]] {
    var found: [Key: [StoredObject]] = [:]
    for stored in kinds.flatMap(targets.all).sorted(by: StoredObject.isOlder) {
      for key in Set(keys(stored)) where found[key, default: []].count < Self.rivalsMax {
        found[key, default: []].append(stored)
      }
    }
    return found
  }

  // MARK: The Gateway API, where the more specific match wins

  private func places(of stored: StoredObject, rule: String? = nil) -> [Place] {
    guard let route = GatewayAPI.Topology.route(stored) else { return [] }
    let matches: [GatewayAPI.HTTPMatch] = route.rules.filter { rule == nil || $0.name == rule }.flatMap(\.matches)
    return route.common.parents.filter { $0.kind != "Service" }.flatMap { parent in
      matches.map { Place(parent: "\(parent.namespace ?? stored.key.namespace)/\(parent.name)", match: $0) }
    }
  }

  /// Whether both routes are attached to the same listener under the same host name.
  private func sharesHost(_ rival: StoredObject, with protectedRoute: StoredObject) -> Bool {
    let names: [String] = hostnames(of: protectedRoute)
    let rivalNames: [String] = hostnames(of: rival)
    let mayOverlap =
      names.isEmpty || rivalNames.isEmpty || names.contains { name in rivalNames.contains { HostName.overlap(name, $0) } }
    guard mayOverlap else { return false }
    let parents: [ObjectKey] = (GatewayAPI.Topology.route(protectedRoute)?.common.parents ?? []).compactMap {
      $0.key(from: protectedRoute.key.namespace)
    }
    let topology: GatewayAPI.Topology = targets.topology(of: parents + [rival.key, protectedRoute.key])
    func listenerHosts(of key: ObjectKey) -> Set<String> {
      Set(
        topology.attachments.filter { topology.routes[$0.route].key == key }.flatMap { attachment in
          attachment.hostnames.map { "\(attachment.listener) \($0)" }
        })
    }
    return !listenerHosts(of: rival.key).isDisjoint(with: listenerHosts(of: protectedRoute.key))
  }

  private func hostnames(of stored: StoredObject) -> [String] { GatewayAPI.Topology.route(stored)?.common.hostnames ?? [] }

  // MARK: Istio, where the older VirtualService's routes come first, except its catch-all routes

  /// Returns a key `GATEWAY HOST` for each pair of Gateway and host that a VirtualService serves.
  private func hosts(of stored: StoredObject) -> [String] {
    guard case .virtualService(let service) = stored.object.spec else { return [] }
    return GatewayName.resolve(service.gateways, namespace: stored.key.namespace).filter { $0 != GatewayName.mesh }
      .flatMap { gateway in service.hosts.map { "\(gateway) \($0.lowercased())" } }
  }

  /// Returns the path prefixes that a route matches, where `/` means all paths.
  ///
  /// - Parameter unconditional: only the prefixes of matches that ask for nothing else.
  private static func prefixes(of stored: StoredObject, unconditional: Bool) -> [String] {
    guard case .virtualService(let service) = stored.object.spec else { return [] }
    return service.http.flatMap { rule -> [String] in
      if rule.match.isEmpty { return ["/"] }
      return rule.match.compactMap { match in
        guard unconditional else { return match.uri?.literal }
        guard case .prefix(let prefix)? = match.uri, match.asksOnlyForPath else { return nil }
        return prefix
      }
    }
  }

  /// Whether a prefix of the older `rival` covers a path of the protected route. The rival's catch-all rule comes after all
  /// specific rules, so it takes requests only from another catch-all rule.
  private static func takesRequests(_ rival: StoredObject, of protectedRoute: StoredObject) -> Bool {
    let rivalPrefixes: [String] = Array(prefixes(of: rival, unconditional: true).prefix(comparedMax))
    let protectsCatchAll = prefixes(of: protectedRoute, unconditional: true).contains("/")
    let protectedPaths = prefixes(of: protectedRoute, unconditional: false)
    if protectsCatchAll && rivalPrefixes.contains("/") { return true }
    return protectedPaths.prefix(comparedMax).contains { path in rivalPrefixes.contains { $0 != "/" && path.hasPrefix($0) } }
  }
}
