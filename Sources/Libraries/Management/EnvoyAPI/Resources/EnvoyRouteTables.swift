import Primitives
import SnapshotModel

/// Route configurations of Envoy sidecars and gateways.
struct EnvoyRouteTables {
  let translation: Translation

  static let outboundName = "outbound"
  /// The cluster for the workload's outbound port on its node, which handles calls that the Envoy sidecar cannot.
  static let nodeCluster = "mesh-node"

  private var snapshot: MeshSnapshot { translation.snapshot }

  /// Tunnels, unknown hosts and hosts that need the node's own proxy are passed to the node.
  func outbound(_ table: RouteTable) -> V3.RouteConfiguration {
    var tunnel = V3.Route(V3.RouteMatch { $0.connectMatcher = .init() }, to: Self.nodeCluster)
    tunnel.route.upgradeConfigs = [V3.RouteUpgradeConfig { $0.upgradeType = "CONNECT" }]
    let toNode = [tunnel, V3.Route(.everything, to: Self.nodeCluster)]
    var hosts: [V3.VirtualHost] = []
    // Calls to undeclared ports go to the node, like those to unknown hosts.
    for port in table.portsOfClients where port.port != OtherPorts.number {
      for (host, names) in zip(port.virtualHosts, Self.domains(of: port)) where !names.isEmpty {
        let domains = names.map { "\($0):\(port.port)" } + (port.port == 80 ? names.filter { $0 != "*" } : [])
        let hostRoutes = host.compiled.routes
        let routes = hostRoutes.contains(where: needsNode) ? toNode : [tunnel] + messages(hostRoutes, port: port.port)
        hosts.append(virtualHost(host.name, domains, routes))
      }
    }
    return Self.configuration(Self.outboundName, hosts + [V3.VirtualHost("other", domains: ["*"], routes: toNode)])
  }

  /// Whether the route uses something that only the node's proxy can do: authorizers, sessions, original destinations, egress
  /// policies, or TLS origination to a service of the mesh.
  private func needsNode(_ route: Route) -> Bool {
    if route.hasAuthorizers || route.session != nil { return true }
    return (route.destinations.compactMap(\.cluster) + route.mirrors.compactMap(\.cluster)).contains { index in
      let cluster = snapshot.clusters[index]
      let isExternal = cluster.service.map { snapshot.services[$0].isExternal } ?? true
      return cluster.discovery == .originalDestination
        || (isExternal ? snapshot.guardsEgress(of: cluster) : cluster.tls.isOrigination)
    }
  }

  /// - Parameter neighbours: the server names of the other TLS servers on the port.
  func gateway(_ listener: GatewayListener, named name: String, neighbours: [ServerNamePattern]) -> V3.RouteConfiguration {
    let first = listener.role.isHTTPS ? Self.misdirected(listener.serverNames, neighbours) : httpsRedirects(listener)
    var hosts: [V3.VirtualHost] = []
    for port in listener.table.ports {
      for (host, names) in zip(port.virtualHosts, Self.domains(of: port)) where !names.isEmpty {
        let routes = messages(host.compiled.routes, port: listener.port, isHTTPS: listener.role.isHTTPS)
        hosts.append(virtualHost(host.name, names, first + routes))
      }
    }
    if !hosts.contains(where: { $0.domains.contains("*") }) { hosts.append(virtualHost("other", ["*"], first)) }
    var configuration = Self.configuration(name, hosts)
    configuration.ignorePortInHostMatching = true
    return configuration
  }

  private func httpsRedirects(_ listener: GatewayListener) -> [V3.Route] {
    listener.httpsRedirectHosts.map { host in
      var route = V3.Route()
      route.match = .everything
      route.match.headers = [Self.hostMatcher(host)]
      route.redirect.httpsRedirect = true
      if listener.port != 80 { route.redirect.portRedirect = 443 }
      return route
    }
  }

  /// Returns 421 for hosts that another server matches more specifically, since they must use that server's TLS handshake.
  private static func misdirected(_ own: [ServerNamePattern], _ neighbours: [ServerNamePattern]) -> [V3.Route] {
    neighbours.map { other in
      let exceptions = own.filter { !ServerNamePattern.isMoreSpecific(other, $0) }.map {
        hostMatcher($0.text, isInverted: true)
      }
      var route = V3.Route(answering: 421)
      route.match.headers = [hostMatcher(other.text)] + exceptions
      return route
    }
  }

  private static func hostMatcher(_ pattern: String, isInverted: Bool = false) -> V3.HeaderMatcher {
    let name = pattern.hasPrefix("*") ? ".+" + Pattern.quoted(String(pattern.dropFirst())) : Pattern.quoted(pattern)
    var matcher = V3.HeaderMatcher(":authority", value: V3.StringMatcher(matching: "(?i)\(name)(:.*)?"))
    matcher.invertMatch = isInverted
    return matcher
  }

  private func messages(_ routes: [Route], port: UInt16, isHTTPS: Bool = false) -> [V3.Route] {
    routes.flatMap { EnvoyRoute(route: $0, port: port, isHTTPS: isHTTPS, translation: translation).messages }
  }

  private func virtualHost(_ name: String, _ domains: [String], _ routes: [V3.Route]) -> V3.VirtualHost {
    var host = V3.VirtualHost(name, domains: domains, routes: routes)
    host.includeRequestAttemptCount = !snapshot.settings.proxy.headers.leavesOutAttemptCount
    return host
  }

  /// The domains of each virtual host, taken from the lookup tables, where each name has one owner as Envoy requires.
  private static func domains(of table: RouteTable.PortTable) -> [[String]] {
    let exact = table.exact.pairs.map { (bracketed($0.key.decoded), $0.value) }
    let wildcards = table.wildcards.map { ("*" + $0.suffix.decoded, $0.virtualHost) }
    var domains = [[String]](repeating: [], count: table.virtualHosts.count)
    var seen: Set<String> = []
    for (name, host) in exact + wildcards where seen.insert(name).inserted { domains[host].append(name) }
    return domains.map { $0.sorted() }
  }

  private static func configuration(_ name: String, _ hosts: [V3.VirtualHost]) -> V3.RouteConfiguration {
    V3.RouteConfiguration {
      $0.name = name
      $0.mostSpecificHeaderMutationsWins = true
      $0.maxDirectResponseBodySizeBytes = XDSLimits.directResponseBytesMax
      $0.virtualHosts = hosts
    }
  }
}
