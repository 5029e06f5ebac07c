import SnapshotModel

/// A team controls the gateways in its namespace. On other gateways, it may use only the hosts that the Gateway explicitly grants
/// to its namespace.
extension TeamRules {
  func problems(of gateway: Gateway) -> [Problem] {
    let sites = settings.gatewaySites.filter { Labels.match(gateway.selector, $0.labels) }
    let isBound = gateway.servers.contains { $0.bind != nil && !NodePorts.isEveryAddress($0.bind) }
    return problems(at: sites, ports: gateway.servers.map(\.port), .spec / "selector", adding: "NAME")
      + (isBound ? [refusal(.spec / "servers", "choose addresses of a host", hint: "leave out bind")] : [])
  }

  func problems(of gateway: GatewayAPI.Gateway, _ key: ObjectKey) -> [Problem] {
    let placement = GatewayAPI.Placement(gateway, key, in: index, teams: settings.teams)
    let sites = placement.serving(among: settings.gatewaySites)
    // A team may use any port on a VIP that an address pool grants to it.
    let listensOnlyAtVIPs: Bool = !placement.vips.isEmpty && placement.vips == placement.addresses
    let ports = listensOnlyAtVIPs ? [] : gateway.listeners.map(\.port)
    return problems(at: sites, ports: ports, .spec, adding: "--for \(key.name)")
  }

  func problems(of set: GatewayAPI.ListenerSet) -> [Problem] {
    guard set.parentKey(from: namespace).namespace != namespace else { return [] }
    return [refusal(.spec / "parentRef", "add listeners to a shared gateway", hint: "have its owner add \(listenerAdvice)")]
  }

  /// Checks the gateway workloads that would serve a team's Gateway. They must be the team's own, and one that listens at its
  /// node's addresses may open only the ports that an administrator gave it.
  ///
  /// - Parameter operand: the operand of the `gateway add` command in the hint.
  private func problems(at sites: [GatewaySite], ports: [UInt16], _ path: FieldPath, adding operand: String) -> [Problem] {
    let teamSites = sites.filter { $0.namespace == namespace }
    let hint = "an administrator gives it one: mesh-node gateway add \(operand) -n \(namespace) --address ADDRESS"
    var found: [Problem] = []
    if let other = sites.first(where: { $0.namespace != namespace }) {
      found.append(
        teamSites.isEmpty
          ? refusal(path, "configure the gateway \(other.namespace)/\(other.name) in place of its own", hint: hint)
          : narrowed(path, "Gateways", hint: nil))
    }
    for site in teamSites where GatewayLabels.addresses(site.labels).isEmpty && XDSRole(labels: site.labels) == nil {
      guard let port = ports.first(where: { site.targetPorts[$0] == nil }) else { continue }
      return found + [refusal(.spec, "open port \(port) of a node without an address or port of its own", hint: hint)]
    }
    return found
  }

  /// Refuses a selector that is meant for the shared gateway. If it also selects a gateway of the team, this is only a warning.
  func problems(of target: PolicyTarget, at path: FieldPath = .spec / "selector") -> [Problem] {
    let shared = settings.gateways.map(\.labels).filter(GatewayLabels.isDefault) + [GatewayDefinition.nodeDefault.labels]
    guard shared.contains(where: target.singlesOut) else { return [] }
    if settings.gateways.contains(where: { $0.namespace == namespace && target.selects($0.labels) }) {
      return [narrowed(path, "selectors", hint: nil)]
    }
    let hint = "select the team's workloads, or have an administrator write it in \(GatewayDefinition.defaultNamespace)"
    return [refusal(path, "select the shared gateway", hint: hint)]
  }

  /// Refuses the first of the hosts that another namespace's Gateway has not granted to this team.
  ///
  /// - Parameter name: that Gateway, as `namespace/name`.
  func ungranted(_ hosts: [String], at name: String) -> [Problem] {
    let parts = name.split(separator: "/", maxSplits: 1).map(String.init)
    guard parts.count == 2,
      case .gateway(let gateway)? = index[ObjectKey(kind: .gateway, namespace: parts[0], name: parts[1])]?.object.spec
    else { return [] }
    let prefix = "\(namespace)/"
    // A server grants a host by listing `NAMESPACE/HOST`. A wildcard excludes the more specific hosts of others on the port.
    let granted = gateway.servers.flatMap { server in
      let grants: [String] = server.hosts.map { $0.lowercased() }.filter { $0.hasPrefix(prefix) }
      return grants.map { written -> (host: String, withheld: [String]) in
        let host = String(written.dropFirst(prefix.count))
        guard host.hasPrefix("*") else { return (host, []) }
        return (host, TeamScope.withheld(from: host, by: otherHosts(at: server.port, beside: gateway)))
      }
    }
    func isGranted(_ host: String) -> Bool {
      granted.contains { HostName.overlap($0.host, host) && !$0.withheld.contains { HostName.covers($0, host) } }
    }
    return hosts.map { HostName.resolve($0, namespace: namespace, domain: settings.domain) }
      .filter { !isGranted($0) }.prefix(1).map { host in
        refusal(
          .spec / "hosts", "route \(host) at the Gateway \(name)",
          hint: "the Gateway's owner gives it the host by '\(prefix)\(host)' among the hosts of a server")
      }
  }

  /// The hosts on a port that do not belong to the team, across all Gateways served by the same gateway workload.
  private func otherHosts(at port: UInt16, beside gateway: Gateway) -> [String] {
    let sites = settings.gatewaySites.filter { Labels.match(gateway.selector, $0.labels) }
    return index.keys.filter { $0.kind == .gateway && !settings.teams.contains($0.namespace) }.flatMap { key -> [String] in
      guard case .gateway(let other)? = index[key]?.object.spec,
        other.selector == gateway.selector || sites.contains(where: { Labels.match(other.selector, $0.labels) })
      else { return [] }
      let written = other.servers.filter { $0.port == port }.flatMap(\.hosts).map { $0.lowercased() }
      return written.filter { !$0.hasPrefix("\(namespace)/") }.map { String($0.split(separator: "/").last ?? "") }
    }
  }

  private var listenerAdvice: String {
    "a listener with the team's hostname and allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: "
      + "{\(GatewayAPI.NamespaceSelection.nameLabel): \(namespace)}}}}"
  }

  /// Checks each parent of a team's route. At another namespace's Gateway, the route may lead only to Services, and needs a
  /// listener that names the team and leaves it a host.
  func problems(of route: GatewayAPI.Topology.Route) -> [Problem] {
    route.common.parents.enumerated().compactMap { position, parent in
      let path = (FieldPath.spec / "parentRefs")[position]
      let place = parent.namespace ?? namespace
      guard place != namespace else {
        guard parent.kind == "Service", !route.callsOnlyOwnServices else { return nil }
        return narrowed(path, "routes to other namespaces", hint: nil)
      }
      guard let listeners = listeners(of: parent) else { return nil }
      guard route.callsOnlyServices else {
        return refusal(path, "lead a shared gateway to backends other than Services", hint: "name a Service")
      }
      let isGranted = listeners.contains {
        $0.allowedNamespaces.names(namespace) && (parent.sectionName == nil || parent.sectionName == $0.name)
          && !$0.hostnames(forTeam: route, among: listeners).isEmpty
      }
      return isGranted ? nil : refusal(path, "take these hosts of \(place)/\(parent.name)", hint: "it needs \(listenerAdvice)")
    }
  }

  private func listeners(of parent: GatewayAPI.ObjectReference) -> [GatewayAPI.Listener]? {
    let spec = parent.key(from: namespace).flatMap { index[$0]?.object.spec }
    if case .kubernetesGateway(let gateway)? = spec { return gateway.listeners }
    if case .listenerSet(let set)? = spec { return set.listeners }
    return nil
  }
}
