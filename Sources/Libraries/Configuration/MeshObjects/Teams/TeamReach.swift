import Primitives
import SnapshotModel

/// How far the objects of a team's namespace may reach. Validation tells their author, and the compiler enforces the same, since
/// other objects may change later. Each answer depends on one object alone.
package struct TeamReach {
  let namespace: String
  private let domain: String

  /// Nil for a namespace that is no team's.
  package init?(_ namespace: String, among teams: Set<String>, domain: String) {
    guard teams.contains(namespace) else { return nil }
    self.namespace = namespace
    self.domain = domain
  }

  private func resolved(_ host: String) -> String { HostName.resolve(host, namespace: namespace, domain: domain) }

  /// Whether a host, as a rule writes it, names only services of the namespace.
  package func owns(_ host: String) -> Bool { resolved(host).hasSuffix(".\(namespace).svc.\(domain)") }

  /// Whether a host of a ServiceEntry lies among the service names of another namespace.
  package func trespasses(_ host: String) -> Bool { host.lowercased().hasSuffix(".svc.\(domain)") && !owns(host) }

  /// A ServiceEntry as it holds: for the namespace alone, and without the names of other namespaces.
  package func confined(_ written: ServiceEntry) -> ServiceEntry {
    var entry = written
    entry.hosts.removeAll(where: trespasses)
    if entry.exportTo != ["~"] { entry.exportTo = ["."] }
    return entry
  }

  /// Whether the rules take only calls that are meant for the namespace's services.
  package func takesOnlyOwnCalls(_ rules: VirtualService) -> Bool {
    let secure = rules.tls.flatMap(\.match)
    return (rules.hosts + secure.flatMap(\.sniHosts)).allSatisfy(owns)
      && (rules.tcp.flatMap(\.match) + secure.map(\.conditions)).allSatisfy(\.destinationSubnets.isEmpty)
  }

  /// A destination outside the namespace. Another's caller, or a shared gateway, would call it under its own identity.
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

  /// The parts of a team's wildcard at a shared gateway that stay with others, since the port names them more specifically.
  package static func withheld(from grant: String, by others: [String]) -> [String] {
    others.filter { $0 != grant && HostName.covers(grant, $0) }
  }

  /// Whether only the team may see a Service. An alias would lead others elsewhere; a headless one takes calls to its hosts' addresses.
  package func keepsPrivate(_ service: KubernetesService) -> Bool {
    service.isHeadless || service.externalName.map { !$0.utf8.contains(ASCII.dot) || !owns($0) } ?? false
  }
}

extension DestinationRule {
  /// A gateway looks the name up in its own namespace, so a shared one would show its certificate where a team says.
  package var namesCredentials: Bool { allBlocks.contains { $0.tls?.credentialName != nil } }
}

extension Sidecar {
  /// Without the ports that it opens on the host and the other ports that it leads to: those may be another namespace's.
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

  /// Whether it admits a namespace by its name. All who share a listener can take each other's paths, so a team needs that.
  func names(_ namespace: String) -> Bool {
    guard case .selector(let selector) = self else { return false }
    return selector.labels[Self.nameLabel] == namespace
      || selector.expressions.contains { $0.key == Self.nameLabel && $0.operation == .isIn && $0.values.contains(namespace) }
  }
}

extension GatewayAPI.Listener {
  /// The hostnames that a team's route gets here, among the other listeners of the Gateway.
  func hostnames(forTeam route: GatewayAPI.Topology.Route, among all: [GatewayAPI.Listener]) -> [String] {
    let others = all.filter { $0.port == port && !$0.allowedNamespaces.names(route.key.namespace) }
    let withheld = TeamReach.withheld(from: hostname ?? "*", by: others.compactMap(\.hostname))
    return GatewayAPI.Topology.shared(hostname, route.common.hostnames).filter { host in
      !withheld.contains { HostName.covers($0, host) }
    }
  }
}

extension GatewayAPI.Topology.Route {
  /// Other kinds of backends stand for any host, past the ReferenceGrants.
  var callsOnlyServices: Bool { references.allSatisfy { $0.group.isEmpty && $0.kind == "Service" } }

  package var callsOnlyOwnServices: Bool {
    callsOnlyServices && references.allSatisfy { $0.namespace ?? key.namespace == key.namespace }
  }
}
