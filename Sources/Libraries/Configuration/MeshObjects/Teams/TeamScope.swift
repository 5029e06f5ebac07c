import Primitives

/// Limits what the objects in a team's namespace may affect. Validation reports violations, and the compiler also enforces the
/// limits, since other objects may change later. Each check depends on a single object.
package struct TeamScope {
  let namespace: String
  private let domain: String

  /// Returns nil if the namespace does not belong to a team.
  package init?(_ namespace: String, among teams: Set<String>, domain: String) {
    guard teams.contains(namespace) else { return nil }
    self.namespace = namespace
    self.domain = domain
  }

  private func resolved(_ host: String) -> String { HostName.resolve(host, namespace: namespace, domain: domain) }

  /// Whether a host, as a rule writes it, names only services of the namespace.
  package func owns(_ host: String) -> Bool { resolved(host).hasSuffix(".\(namespace).svc.\(domain)") }

  /// Whether a ServiceEntry host is in the service domain of another namespace.
  package func trespasses(_ host: String) -> Bool { host.lowercased().hasSuffix(".svc.\(domain)") && !owns(host) }

  /// The effective ServiceEntry: visible only in its namespace, and without other namespaces' host names.
  package func confined(_ written: ServiceEntry) -> ServiceEntry {
    var entry = written
    entry.hosts.removeAll(where: trespasses)
    if entry.exportTo != ["~"] { entry.exportTo = ["."] }
    return entry
  }

  /// Whether the VirtualService captures only traffic addressed to this namespace's services.
  package func takesOnlyOwnCalls(_ rules: VirtualService) -> Bool {
    let secure = rules.tls.flatMap(\.match)
    return (rules.hosts + secure.flatMap(\.sniHosts)).allSatisfy(owns)
      && (rules.tcp.flatMap(\.match) + secure.map(\.conditions)).allSatisfy(\.destinationSubnets.isEmpty)
  }

  /// Finds a destination outside the namespace. Another namespace's client or a shared gateway would call it with its own
  /// identity.
  package func foreignDestination(of route: VirtualService.HTTPRoute) -> String? {
    if let delegate = route.delegate, !["", namespace].contains(delegate.namespace) {
      return "\(delegate.namespace)/\(delegate.name)"
    }
    return foreign(route.route.map(\.destination) + route.mirrors.map(\.destination))
  }

  package func foreignDestination(of rules: VirtualService) -> String? {
    rules.http.lazy.compactMap(foreignDestination).first
      ?? foreign((rules.tls.flatMap(\.route) + rules.tcp.flatMap(\.route)).map(\.destination))
  }

  private func foreign(_ destinations: [VirtualService.Destination]) -> String? {
    destinations.first { !owns($0.host) }.map { resolved($0.host) }
  }

  /// The hosts excluded from a team's wildcard at a shared gateway, because others have more specific hosts on the port.
  package static func withheld(from grant: String, by others: [String]) -> [String] {
    others.filter { $0 != grant && HostName.covers(grant, $0) }
  }

  /// Whether a Service must be hidden from other namespaces. An ExternalName Service could redirect their traffic, and a headless
  /// one would capture traffic to its hosts' addresses.
  package func keepsPrivate(_ service: KubernetesService) -> Bool {
    if service.isHeadless { return true }
    guard let target = service.externalName else { return false }
    // An `externalName` without a dot is not completed with the namespace, as the host of a rule would be.
    let namesOwnService: Bool = target.utf8.contains(ASCII.dot) && owns(target)
    return !namesOwnService
  }
}

extension DestinationRule {
  /// A gateway resolves `credentialName` in its own namespace, so a team could make a shared gateway present its certificate
  /// anywhere.
  package var namesCredentials: Bool { allBlocks.contains { $0.tls?.credentialName != nil } }
}

extension Sidecar {
  /// The Sidecar without the host ports that it opens or forwards to, since those may belong to another namespace.
  package var withoutHostPorts: Sidecar {
    var confined = self
    for index in egress.indices where egress[index].bind != nil || egress[index].captureMode == .none {
      confined.egress[index].bind = nil
      confined.egress[index].captureMode = .byDefault
    }
    confined.ingress.removeAll { item in
      let isOwnPort = item.defaultEndpoint.map { !$0.hasPrefix("unix:") && $0.hasSuffix(":\(item.port.number)") } ?? true
      return !isOwnPort || item.bind != nil || item.captureMode == .none || item.tls != nil
    }
    return confined
  }
}

extension GatewayAPI.NamespaceSelection {
  static let nameLabel = "kubernetes.io/metadata.name"

  /// Whether the listener allows the namespace by name, as teams require: routes can hijack each other's paths.
  func names(_ namespace: String) -> Bool {
    guard case .selector(let selector) = self else { return false }
    return selector.labels[Self.nameLabel] == namespace
      || selector.expressions.contains { $0.key == Self.nameLabel && $0.operation == .isIn && $0.values.contains(namespace) }
  }
}

extension GatewayAPI.Listener {
  /// The hostnames that a team's route may serve on this listener, given the Gateway's other listeners.
  func hostnames(forTeam route: GatewayAPI.Topology.Route, among all: [GatewayAPI.Listener]) -> [String] {
    let others = all.filter { $0.port == port && !$0.allowedNamespaces.names(route.key.namespace) }
    let withheld = TeamScope.withheld(from: hostname ?? "*", by: others.compactMap(\.hostname))
    return GatewayAPI.Topology.shared(hostname, route.common.hostnames).filter { host in
      !withheld.contains { HostName.covers($0, host) }
    }
  }
}

extension GatewayAPI.Topology.Route {
  /// Whether all backends are Services. Other kinds can refer to any host, which would bypass ReferenceGrants.
  var callsOnlyServices: Bool { references.allSatisfy { $0.group.isEmpty && $0.kind == "Service" } }

  package var callsOnlyOwnServices: Bool {
    callsOnlyServices && references.allSatisfy { ($0.namespace ?? key.namespace) == key.namespace }
  }
}
