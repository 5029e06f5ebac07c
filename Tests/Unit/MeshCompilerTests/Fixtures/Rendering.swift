import Primitives

@testable import SnapshotModel

/// A snapshot in words that do not depend on indices.
struct Rendering {
  private(set) var lines: [String] = []

  init(_ snapshot: MeshSnapshot) {
    lines += snapshot.servicesInOrder.map { index in
      "service \(snapshot.services[index]) \(snapshot.sharing.contains(index)) \(snapshot.addressless.contains(index))"
    }
    lines += snapshot.leaving.map { "leaving \(Self.name($0.key, snapshot)) \(Self.text($0.value))" }.sorted()
    lines += snapshot.workloads.map {
      "workload \($0.key) \($0.principal) \($0.canonicalService) \($0.labels.sorted { $0.key < $1.key })"
    }.sorted()
    lines += snapshot.clusters.map { Self.text($0, snapshot) }.sorted()
    for local in snapshot.localWorkloads {
      let services = local.services.map { Self.name($0, snapshot) }
      lines.append(
        "local \(snapshot.workloads[local.workload].key) \(local.ports) \(services) \(local.health) \(local.listeners)")
      lines += local.accessByService.map { "as \(Self.name($0.key, snapshot)) \(Self.text($0.value))" }.sorted()
      lines += (local.patches?.localLimits ?? []).map { "  \($0)" }
      lines.append("access \(Self.text(local.access))")
      lines += Self.text(snapshot.outbound[local.outbound], snapshot)
    }
    for table in snapshot.outbound { lines += ["table \(table.fallback)"] + Self.text(table, snapshot) }
    for table in snapshot.tcp { lines += ["connections"] + Self.text(table, snapshot) }
    for gateway in snapshot.gateways {
      lines += Self.text(gateway.role, snapshot)
      lines.append("gateway \(gateway.port) \(gateway.localWorkload) \(gateway.gateways) \(gateway.httpsRedirectHosts)")
      lines.append("access \(([gateway.access] + gateway.accessByGateway).map(Self.text)) \(gateway.owners)")
      lines += Self.text(gateway.table, snapshot)
    }
    for workload in snapshot.workloads.indices {
      let key = snapshot.workloads[workload].key
      if snapshot.workloads.index(ofKey: Array(key.utf8)) != workload { lines.append("\(key) is not found by its key") }
    }
  }

  private static func name(_ service: Int?, _ snapshot: MeshSnapshot) -> String {
    guard let service, service != AccessPolicies.otherServices else { return "-" }
    return "\(snapshot.services[service].namespace)/\(snapshot.services[service].host)"
  }

  /// Each name with the owner that a lookup finds.
  private static func text(_ names: NameIndex, owner: (Int) -> String) -> [String] {
    names.pairs.map { "  \(String(decoding: $0.key, as: UTF8.self)) → \(names[$0.key].map(owner) ?? "lost")" }.sorted()
  }

  static func text(_ access: AccessPolicies) -> String {
    let rules = [access.requests, access.connections].map { policies in
      "\(policies.external.map { ($0.provider, $0.rules.rules) }) \(policies.deny?.rules ?? []) "
        + "\(policies.allow.map { "\($0.rules)" } ?? "all")"
    }
    return "\(access.mutualTLS.isStrict) \(access.mutualTLS.exceptions.sorted()) \(access.tokens) \(rules)"
  }

  static func text(_ cluster: Cluster) -> String {
    "\(cluster.name) \(cluster.service ?? -1) \(cluster.protocol) \(cluster.discovery) \(cluster.destinationRule ?? "-") "
      + "\(cluster.outlierDetection?.consecutive5xx ?? 0) \(cluster.tls) "
      + cluster.endpoints.map { "\($0.key):\($0.address):\($0.port):\($0.priority):\($0.health):\($0.workload ?? -1)" }.joined(
        separator: ",")
  }

  static func text(_ cluster: Cluster, _ snapshot: MeshSnapshot) -> String {
    let endpoints = cluster.endpoints.map { endpoint in
      let workload = endpoint.workload.map { snapshot.workloads[$0].key } ?? "external"
      return "\(endpoint.key) \(endpoint.address):\(endpoint.port) \(endpoint.priority) \(endpoint.health) \(workload) "
        + "\(endpoint.isLocal) \(endpoint.mesh?.serverName ?? "") \(endpoint.locality)"
    }
    return "cluster \(cluster.name) \(name(cluster.service, snapshot)) \(cluster.protocol) \(cluster.discovery) "
      + "\(cluster.destinationRule ?? "-") \(cluster.outlierDetection?.consecutive5xx ?? 0) \(cluster.tls) \(endpoints)"
  }

  private static func text(_ table: TCPRouteTable, _ snapshot: MeshSnapshot) -> [String] {
    table.ports.flatMap { port -> [String] in
      let services = port.services.map { service in
        "  tcp \(port.port) \(service.host) \(service.protocol) \(service.address) \(service.allAddresses) \(service.blocks)"
          + text(service.content.peek.routes, snapshot)
      }
      let blocks = (0..<3 as Range<UInt8>).compactMap { net in
        port.service(host: [], address: [10, net, 0, 1]).map { "  10.\(net).0.1 → \(port.services[$0].host)" }
      }
      let serverNames = port.serverNames.map { "  \($0.pattern.text)" + text([$0.route], snapshot) }
      return services.sorted() + blocks + serverNames + text(port.hosts) { port.services[$0].host }
    }
  }

  private static func text(_ role: GatewayListener.Role, _ snapshot: MeshSnapshot) -> [String] {
    switch role {
    case .tcp(let routes), .udp(let routes): ["  tcp" + text(routes, snapshot)]
    case .tls(let tls, let routes): ["  \(tls)" + text(routes, snapshot)]
    case .passthrough(let names): names.map { "  \($0.pattern.text)" + text([$0.route], snapshot) }
    case .autoPassthrough(let clusters): clusters.map { "  \($0.key) \(snapshot.clusters[$0.value].name)" }.sorted()
    case .https(let tls): ["  \(tls)"]
    case .http: []
    }
  }

  private static func text(_ routes: [TCPRoute], _ snapshot: MeshSnapshot) -> String {
    routes.map { route in
      " \(route.origin.map(\.description) ?? "-") \(route.subnets)" + route.destinations.map { text($0, snapshot) }.joined()
    }.joined()
  }

  private static func text(_ destination: WeightedDestination, _ snapshot: MeshSnapshot) -> String {
    let leads = destination.cluster.map {
      "\(snapshot.clusters.name($0)) \(snapshot.clusters.peek($0).destinationRule ?? "-")"
    }
    return " \(destination.clusterName)=\(destination.weight) → \(leads ?? "nothing")"
  }

  private static func text(_ table: RouteTable, _ snapshot: MeshSnapshot) -> [String] {
    table.portsOfClients.flatMap { port -> [String] in
      let hosts = port.virtualHosts.sorted { $0.name < $1.name }.flatMap { host -> [String] in
        let domains = port.domains(of: host)
        if domains.isEmpty { return [] }
        let found = domains.allSatisfy { domain in
          domain.hasPrefix("*") || port.exact[Array(domain.utf8)].map { port.virtualHosts[$0].name == host.name } ?? false
        }
        return ["  \(port.port) \(host.name) \(domains) \(found)"]
          + host.routes.map { route in
            var text =
              "    \(route.name) \(route.timeout as Any) \(route.origin.map(\.description) ?? "-") \(route.matches.count) \(route.matches.map { "\($0.path as Any)" })"
            if case .forward(let destinations) = route.action {
              for destination in destinations { text += Self.text(destination, snapshot) }
            }
            return text
          }
      }
      let wildcards = port.wildcards.map { wildcard in
        let name = [0x78] + wildcard.suffix
        let found = port.suffixes.value(for: name.span).map { port.virtualHosts[$0].name }
        return
          "  *\(String(decoding: wildcard.suffix, as: UTF8.self)) → \(port.virtualHosts[wildcard.virtualHost].name) \(found ?? "lost")"
      }
      return ["  port \(port.port)"] + hosts + wildcards + text(port.exact) { port.virtualHosts[$0].name }
    }
  }
}
