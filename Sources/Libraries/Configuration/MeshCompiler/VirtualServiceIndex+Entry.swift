import MeshObjects
import Primitives
import SnapshotModel

extension VirtualServiceIndex {
  /// One VirtualService's rules. Entries are compared by identity, and recreated whenever their source changes.
  final class Entry: Sendable {
    let key: ObjectKey
    let created: UInt64
    /// Fully qualified, lower case, wildcards kept.
    let hosts: [String]
    /// `mesh` or `namespace/name`.
    let gateways: [String]
    let exportTo: Set<String>
    let isOfTeam: Bool
    /// False for a team's rules with a destination outside its namespace.
    let leadsOnlyHome: Bool
    /// False for a team's VirtualService whose mesh routes apply only to that team's own workloads.
    let isForOtherClients: Bool
    let http: [Rule]
    let costlyPatterns: Lazy<CompiledPatterns>?
    let tls: [VirtualService.TLSRoute]
    let tcp: [VirtualService.TCPRoute]
    let findings: [Finding]
    /// The delegate VirtualServices that this one refers to, including missing ones.
    let delegates: Set<ObjectKey>
    /// The client label keys that any match tests.
    let clientLabelKeys: Set<String>
    /// The client namespaces that any match tests.
    let sourceNamespaces: Set<String>
    /// Whether any match applies to mesh traffic on port 80 (`ruledPort`).
    private let matchesRuledPort: Bool

    /// The only port on which rules apply to a host that has no service on that port (Istio, VirtualService).
    static let ruledPort: UInt16 = 80

    init(
      _ stored: StoredObject, _ service: VirtualService, http: [Rule], findings: [Finding], delegates: Set<ObjectKey>,
      settings: MeshSettings
    ) {
      key = stored.key
      created = stored.created
      hosts = service.hosts.map { HostName.resolve($0, namespace: stored.key.namespace, domain: settings.domain) }
      gateways = GatewayName.resolve(service.gateways, namespace: stored.key.namespace)
      exportTo = Visibility.resolve(
        service.exportTo, own: stored.key.namespace, byDefault: settings.exportTo.virtualServices)
      let teamScope = settings.teamScope(of: stored.key.namespace)
      isOfTeam = teamScope != nil
      leadsOnlyHome =
        teamScope?.foreignDestination(of: service) == nil
        && http.allSatisfy { teamScope?.foreignDestination(of: $0.route) == nil }
      isForOtherClients = leadsOnlyHome && teamScope?.takesOnlyOwnCalls(service) != false
      tls = service.tls
      tcp = service.tcp
      let patterns = CompiledPatterns.ifCostly(http.lazy.map(\.route))
      costlyPatterns = patterns
      self.http =
        patterns == nil
        ? http : http.map { Rule(route: $0.route, namespace: $0.namespace, origin: $0.origin, patterns: patterns) }
      self.findings = findings
      self.delegates = delegates
      var keys: Set<String> = []
      var namespaces: Set<String> = []
      for rule in http {
        for match in rule.route.match {
          if !match.sourceLabels.isEmpty { keys.formUnion(match.sourceLabels.keys) }
          if !match.sourceNamespace.isEmpty { namespaces.insert(match.sourceNamespace) }
        }
      }
      for match in service.tcp.flatMap(\.match) + service.tls.flatMap(\.match).map(\.conditions) {
        keys.formUnion(match.sourceLabels.keys)
        if !match.sourceNamespace.isEmpty { namespaces.insert(match.sourceNamespace) }
      }
      clientLabelKeys = keys
      sourceNamespaces = namespaces
      matchesRuledPort = http.lazy.flatMap(\.route.match).contains { match in
        match.port == Self.ruledPort && (match.gateways.isEmpty || match.gateways.contains(GatewayName.mesh))
      }
    }

    /// Returns the service's ports that this VirtualService covers, adding port 80 if it matches that and the service lacks it.
    func ports(of service: Service) -> [Service.Port] {
      guard matchesRuledPort, !service.ports.contains(where: { $0.number == Self.ruledPort }) else {
        return service.routedPorts
      }
      return service.routedPorts + [Service.Port(number: Self.ruledPort, name: "http", protocol: .http)]
    }

    /// Returns the destination hosts of the routes. Empty unless the VirtualService is bound to `mesh`.
    func meshDestinations(domain: String) -> Set<String> {
      guard isForMesh else { return [] }
      var found: Set<String> = []
      func add(_ destination: VirtualService.Destination, in namespace: String) {
        found.insert(HostName.resolve(destination.host, namespace: namespace, domain: domain))
      }
      for rule in http {
        for item in rule.route.route { add(item.destination, in: rule.namespace) }
        for mirror in rule.route.mirrors { add(mirror.destination, in: rule.namespace) }
      }
      for item in tls.flatMap(\.route) + tcp.flatMap(\.route) { add(item.destination, in: key.namespace) }
      return found
    }

    /// Whether any match has a condition on the source workload.
    var dependsOnClient: Bool { !sourceNamespaces.isEmpty || !clientLabelKeys.isEmpty }
    var isForMesh: Bool { gateways.contains(GatewayName.mesh) }
    var isForGateways: Bool { gateways.contains { $0 != GatewayName.mesh } }
    /// Whether the VirtualService has `tcp` or `tls` routes.
    var routesConnections: Bool { !tls.isEmpty || !tcp.isEmpty }

    static func isOlder(_ a: Entry, _ b: Entry) -> Bool {
      (a.created, a.key.name, a.key.namespace) < (b.created, b.key.name, b.key.namespace)
    }
  }
  /// One route, with the namespace in which its short host names are resolved.
  struct Rule: Sendable {
    var route: VirtualService.HTTPRoute
    var namespace: String
    var origin: RouteOrigin
    var patterns: Lazy<CompiledPatterns>?
  }
  /// The mesh VirtualServices for one host.
  struct HostRules: Sendable {
    let host: String
    /// Oldest first; never empty.
    var entries: [Entry]
  }

  /// Builds a VirtualService's entry, replacing each `delegate` rule by the delegate's routes that lie within the rule's
  /// matches.
  func entry(_ stored: StoredObject, _ service: VirtualService, _ objects: ConfigStore) -> Entry {
    let key = stored.key
    var rules: [Rule] = []
    var findings: [Finding] = []
    var delegates: Set<ObjectKey> = []
    for (index, route) in service.http.enumerated() {
      guard let delegate = route.delegate else {
        rules.append(Rule(route: route, namespace: key.namespace, origin: RouteOrigin(key, rule: index)))
        continue
      }
      let name = delegate.key(from: key.namespace)
      delegates.insert(name)
      guard case .virtualService(let target)? = objects[name]?.stored.object.spec, target.hosts.isEmpty,
        Visibility.allows(
          Visibility.resolve(target.exportTo, own: name.namespace, byDefault: settings.exportTo.virtualServices), key.namespace)
      else {
        findings.append(
          Finding(
            severity: .warning, code: Finding.Code.referenceNotFound, object: key.description,
            path: (.spec / "http")[index] / "delegate",
            reason: "the delegate \(name.namespace)/\(name.name) is not found, so this route is left out"))
        continue
      }
      let teamScope = name.namespace == key.namespace ? nil : settings.teamScope(of: name.namespace)
      let merged = Self.merge(route, of: key, target, name)
      if merged.count < target.http.count {
        findings.append(
          Finding(
            severity: .warning, code: Finding.Code.unreachableRule, object: name.description, path: .spec / "http",
            reason: "\(target.http.count - merged.count) of its routes are left out below http[\(index)] of the \(key): "
              + "each of a route's matches has to lie within a match of that rule"))
      }
      rules += merged.filter { teamScope?.foreignDestination(of: $0.route) == nil }
    }
    return Entry(stored, service, http: rules, findings: findings, delegates: delegates, settings: settings)
  }

  private static func merge(
    _ root: VirtualService.HTTPRoute, of rootKey: ObjectKey, _ delegate: VirtualService, _ key: ObjectKey
  ) -> [Rule] {
    let isWhole = root.match.isEmpty || root.match.contains { $0.uri == .prefix("/") }
    return delegate.http.enumerated().compactMap { index, route in
      var origin = RouteOrigin(key, rule: index)
      origin.root = RouteOrigin.Root(namespace: rootKey.namespace, name: rootKey.name, delegatesAllPaths: isWhole)
      return Delegation.merge(root: root, delegate: route).map { Rule(route: $0, namespace: key.namespace, origin: origin) }
    }
  }
}
