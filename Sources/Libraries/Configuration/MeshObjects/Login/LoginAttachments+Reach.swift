import Primitives
import SnapshotModel

// Determines the services, hosts and paths that each login policy protects.
extension LoginAttachments {
  /// One route object that names a Gateway, with the policies that may guard its requests.
  private struct BoundRoute {
    let root: ObjectKey
    /// The root route and the VirtualServices to which it delegates.
    let routes: [ObjectKey]
    let gateways: [ObjectKey]
    /// The indices in `logins` of the policies that target one of `routes`.
    let routeLogins: Set<Int>
  }

  private var boundRoutes: [BoundRoute] {
    var byObject: [GatewayLogins.Target: Set<Int>] = [:]
    for (target, index) in targets where !logins[index].isOpen {
      var whole: GatewayLogins.Target = target
      whole.rule = nil
      byObject[whole, default: []].insert(index)
    }
    return parents.keys.sorted().compactMap { root in
      let gateways: [ObjectKey] = (parents[root] ?? []).filter { routes[$0]?.contains(GatewayLogins.Target(root)) == true }
      if gateways.isEmpty { return nil }
      let family: [ObjectKey] = [root] + delegates(of: root).removingRepeats()
      let routeLogins: Set<Int> = Set(family.flatMap { byObject[GatewayLogins.Target($0)] ?? [] })
      return BoundRoute(root: root, routes: family, gateways: gateways.sorted(), routeLogins: routeLogins)
    }
  }

  private var loginsOfGateways: [ObjectKey: Set<Int>] {
    places.reduce(into: [:]) { found, place in
      if !logins[place.value].isOpen { found[gateway(of: place.key.owner), default: []].insert(place.value) }
    }
  }

  /// Returns the backend service hosts behind each login policy that may set identity headers.
  package func services(domain: String) -> [Int: Set<String>] {
    let identifyingLogins: Set<Int> = Set(
      logins.indices.filter { logins[$0].oidc != nil || !logins[$0].identityHeaders.isEmpty })
    if identifyingLogins.isEmpty { return [:] }
    let gatewayLogins: [ObjectKey: Set<Int>] = loginsOfGateways
    var found: [Int: Set<String>] = [:]
    var servicesByRoute: [ObjectKey: [String]] = [:]
    var visitedRoutes: [Int: Set<ObjectKey>] = [:]
    for boundRoute in boundRoutes {
      for index in boundRoute.routeLogins.union(boundRoute.gateways.flatMap { gatewayLogins[$0] ?? [] }) {
        guard identifyingLogins.contains(index) else { continue }
        for route in boundRoute.routes {
          guard visitedRoutes[index, default: []].insert(route).inserted else { continue }
          if servicesByRoute[route] == nil { servicesByRoute[route] = services(of: route, domain: domain) }
          found[index, default: []].formUnion(servicesByRoute[route] ?? [])
        }
      }
    }
    return found
  }

  private func services(of key: ObjectKey, domain: String) -> [String] {
    if case .virtualService(let service)? = objects[key]?.spec {
      return service.http.flatMap(\.route).map {
        HostName.resolve($0.destination.host, namespace: key.namespace, domain: domain)
      }
    }
    return (route(key)?.rules ?? []).flatMap(\.backends).map(\.reference).map {
      $0.kind == "Service" ? HostName.resolve($0.name, namespace: $0.namespace ?? key.namespace, domain: domain) : $0.name
    }
  }

  private func route(_ key: ObjectKey) -> GatewayAPI.Topology.Route? {
    objects[key].flatMap { GatewayAPI.Topology.route(StoredObject($0, created: 0)) }
  }

  // MARK: The safe start

  /// Returns the protected hosts and paths that depend on a missing object, and could fall through to an unprotected route.
  ///
  /// - Parameter guardedGateways: the Gateways that have access controls other than logins.
  package func places(needing missing: Set<ObjectKey>, guardedGateways: Set<ObjectKey>, teams: Set<String>)
    -> [GatewayLogins.ClosedPlace]
  {
    let gatewayLogins: [ObjectKey: Set<Int>] = loginsOfGateways
    let brokenGateways: Set<ObjectKey> = Set(
      routes.keys.filter { parts(ofGateway: $0, missing).contains(where: missing.contains) })
    var found: [GatewayLogins.ClosedPlace] = []
    for boundRoute in boundRoutes {
      let missingRoutes: [ObjectKey] = boundRoute.routes.filter(missing.contains)
      let ruleGuardedPaths: [[UInt8]] = missingRoutes.isEmpty ? [] : guardedPaths(of: boundRoute)
      for gateway in boundRoute.gateways where !missingRoutes.isEmpty || brokenGateways.contains(gateway) {
        let loginIndices: Set<Int> = boundRoute.routeLogins.union(gatewayLogins[gateway] ?? [])
        // A login or a policy of the Gateway closes all paths of the route. Otherwise only the paths of guarded rules close.
        let guardsAllPaths: Bool = !loginIndices.isEmpty || guardedGateways.contains(gateway)
        if !guardsAllPaths, ruleGuardedPaths.isEmpty { continue }
        let missingObjects: [ObjectKey] = missingRoutes + (brokenGateways.contains(gateway) ? [gateway] : [])
        let causes: Set<String> = Set(missingObjects.map(\.namespace))
        let isOneLoginAlone: Bool = loginIndices.count == 1 && !guardedGateways.contains(gateway) && ruleGuardedPaths.isEmpty
        let policy: Int? = isOneLoginAlone ? loginIndices.first : nil
        let (routeHosts, routePrefixes) = requests(of: boundRoute.root)
        let prefixes: [[UInt8]] = guardsAllPaths ? routePrefixes : ruleGuardedPaths
        let servedHosts: [String] = hosts(of: gateway).flatMap { listenerHost in
          routeHosts.compactMap { HostName.narrower($0, listenerHost) }
        }
        for host in servedHosts {
          for cause in causes.sorted() {
            found.append(
              GatewayLogins.ClosedPlace(
                host: host, prefixes: prefixes, policy: policy.map { logins[$0].policy },
                namespace: teams.contains(cause) ? cause : nil))
          }
        }
      }
    }
    return found.removingRepeats()
  }

  /// The path prefixes that the route's rules deny or send to an external authorizer.
  private func guardedPaths(of boundRoute: BoundRoute) -> [[UInt8]] {
    let paths: [String] = boundRoute.routes.flatMap { key -> [String] in
      guard case .virtualService(let service)? = objects[key]?.spec else {
        return (route(key)?.rules ?? []).filter(\.asksAuthorizer).flatMap(\.prefixes)
      }
      return service.http.flatMap { rule -> [String] in
        guard let restriction = rule.restriction else { return [] }
        // A final catch-all 404 is not an access control: it hides nothing that another rule would serve.
        return rule.prefixes.filter { restriction == .denial || $0.utf8.count > 1 }
      }
    }
    return paths.removingRepeats().map { Array($0.lowercased().utf8) }
  }

  private func listenerSets(of gateway: ObjectKey) -> [(key: ObjectKey, listeners: [GatewayAPI.Listener])] {
    objects.compactMap { key, object in
      guard case .listenerSet(let set) = object.spec, set.parentKey(from: key.namespace) == gateway else { return nil }
      return (key, set.listeners)
    }
  }

  private func listeners(of gateway: ObjectKey) -> [GatewayAPI.Listener] {
    guard case .kubernetesGateway(let own)? = objects[gateway]?.spec else { return [] }
    return own.listeners + listenerSets(of: gateway).flatMap(\.listeners)
  }

  /// Returns the objects that a Gateway needs in order to open all of its listeners: itself, its ListenerSets, and those
  /// of the `missing` Secrets and ReferenceGrants that its certificates may depend on.
  private func parts(ofGateway key: ObjectKey, _ missing: Set<ObjectKey>) -> [ObjectKey] {
    if let gateway = objects[key], key.kind == .gateway {
      let names: [String] = gateway.secretNames
      return [key] + missing.filter { $0.kind == .secret && names.contains($0.name) }
    }
    let certificates: [GatewayAPI.ObjectReference] = listeners(of: key).flatMap { $0.tls?.certificates ?? [] }
    return [key] + listenerSets(of: key).map(\.key)
      + missing.filter { other in
        certificates.contains { certificate in
          guard (certificate.namespace ?? key.namespace) == other.namespace else { return false }
          let isItsSecret = other.kind == .secret && other.name == certificate.name
          let mayGrantIt = other.kind == .referenceGrant && other.namespace != key.namespace
          return isItsSecret || mayGrantIt
        }
      }
  }

  private func hosts(of gateway: ObjectKey) -> [String] {
    guard case .gateway(let own)? = objects[gateway]?.spec else { return listeners(of: gateway).map { $0.hostname ?? "*" } }
    return own.servers.flatMap(\.hosts).map { String($0.split(separator: "/").last ?? "*").lowercased() }
  }

  /// Returns a route's hosts and literal path prefixes. Regexes are not compiled, as one may have crashed the node.
  private func requests(of root: ObjectKey) -> (hosts: [String], prefixes: [[UInt8]]) {
    var hosts: [String] = []
    var paths: [String] = []
    if case .virtualService(let service)? = objects[root]?.spec {
      hosts = service.hosts.map { $0.lowercased() }
      paths = service.http.flatMap(\.prefixes)
    } else if let route = route(root) {
      hosts = route.common.hostnames
      paths = route.rules.flatMap(\.prefixes)
    }
    return (hosts.isEmpty ? ["*"] : hosts, paths.removingRepeats().map { Array($0.lowercased().utf8) })
  }
}

extension VirtualService.HTTPRoute {
  /// Path prefixes that together cover every path that this rule matches.
  var prefixes: [String] { match.isEmpty ? [""] : match.map { $0.uri?.literal ?? "" } }
}

extension GatewayAPI.HTTPRule {
  fileprivate var prefixes: [String] {
    matches.map { match in
      switch match.path {
      case .exact(let text), .prefix(let text): text.hasSuffix("/") ? String(text.dropLast()) : text
      case .regex: ""
      }
    }
  }
}

extension VirtualService.TextMatch {
  /// The literal prefix of every matching string, or nil for a regular expression.
  var literal: String? {
    switch self {
    case .exact(let text), .prefix(let text): text
    case .regex, .present: nil
    }
  }
}
