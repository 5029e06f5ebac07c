import Primitives
import SnapshotModel

/// Finds unresolved references between objects. `apply`, `analyze` and `top` all use these rules.
struct References {
  struct Problem {
    var severity: Finding.Severity
    let code: String
    let path: FieldPath
    let reason: String
    let hint: String?
    /// Whether the problem affects all callers rather than only some.
    var isEvident: Bool = false
    var isOfDestination: Bool = false

    func finding(of key: ObjectKey, in source: String = "", _ document: YAMLNode? = nil) -> Finding {
      Finding(
        severity: severity, code: code, source: source, position: document?.position(of: path), object: key.description,
        path: path, reason: reason, hint: hint)
    }
  }

  let settings: ReferenceRules.Settings
  let index: ConfigurationIndex
  let resolver: ReferenceResolver
  private let tenants: TenantRules?
  /// Registered hosts, grouped by the domain after their first label. Built only when a hint is needed.
  private lazy var registered: [Substring: [String]] = Dictionary(
    grouping: settings.registeredHosts, by: References.parentDomain)
  /// Registered hosts, grouped by their first label.
  private lazy var namesakes: [Substring: [String]] = Dictionary(grouping: settings.registeredHosts) { $0.prefix { $0 != "." } }
  /// The scope of the object being checked, if it belongs to a team.
  private var team: TeamScope?

  init(_ settings: ReferenceRules.Settings, _ index: ConfigurationIndex, directory: ServiceDirectory? = nil) {
    self.settings = settings
    self.index = index
    resolver = ReferenceResolver(index, settings, directory: directory ?? ServiceDirectory(index, settings))
    tenants = settings.isolatesTenants ? TenantRules(index, settings: settings) : nil
  }

  mutating func problems(of object: MeshObject) -> [Problem] {
    team = TeamScope(object.key.namespace, among: settings.teams, domain: settings.domain)
    let foreign = (tenants?.foreignHosts(of: object, in: index) ?? []).map { item in
      Problem(
        severity: .error, code: Finding.Code.foreignHost, path: item.path,
        reason: "\(item.host) is a host of namespace \(item.owner), and tenants are isolated",
        hint: "write it in namespace \(item.owner), or for this namespace's clients alone: exportTo: ['.']")
    }
    let assumed = SidecarAssumptions(index: index, rootNamespace: resolver.directory.rootNamespace).problems(of: object)
    return foreign + references(of: object) + stoppedDestinations(of: object) + assumed
  }

  private mutating func references(of object: MeshObject) -> [Problem] {
    let namespace = object.key.namespace
    switch object.spec {
    case .virtualService(let service):
      return unresolved(of: object) + OutsideHosts(directory: resolver.directory).problems(of: service, in: namespace)
    case .ingress(let ingress):
      if let foreign = foreignClass(of: object, at: .spec / "ingressClassName") { return [foreign] }
      return unserved(ingress) + unresolved(of: object)
    case .httpRoute, .grpcRoute, .connectionRoute:
      let parents = GatewayAPI.Topology.route(StoredObject(object, created: 0))?.common.parents ?? []
      return problems(ofParents: parents, namespace) + refusedParts(of: object, parents) + unresolved(of: object)
    case .destinationRule(let rule):
      let host = HostName.resolve(rule.host, namespace: namespace, domain: settings.domain)
      if let problem = resolver.directory.problem(ofRuleFor: host, in: namespace, exportTo: rule.exportTo) {
        return [warning(problem)]
      }
      return mutualTLSOutside(of: rule, for: host) + missingCredentials(of: rule, in: namespace)
    case .gateway(let gateway):
      let taken = gateway.servers.enumerated().compactMap { position, server -> Problem? in
        guard server.bind == nil || NodePorts.isEveryAddress(server.bind) else { return nil }
        return self.taken(server.port, at: (.spec / "servers")[position] / "port" / "number")
      }
      return taken + sharedPorts(of: gateway, object.key) + problems(of: gateway, object.key)
    case .kubernetesGateway(let gateway):
      let foreign = foreignClass(of: object, at: .spec / "gatewayClassName")
      return taken(by: gateway.listeners)
        + (foreign.map { [$0] } ?? missingParameters(of: object) + problems(of: gateway, object.key)
          + problems(of: gateway.listeners, object, []))
    case .gatewayClass: return missingParameters(of: object)
    case .listenerSet(let set):
      let parent = problem(ofParent: set.parent, namespace, .spec / "parentRef")
      return taken(by: set.listeners) + [parent].compactMap(\.self) + problems(of: set.listeners, object, [set.parent])
    case .backendTLSPolicy(let policy):
      return policy.authorities.compactMap { $0.key(from: namespace) }.filter { index[$0] == nil }.map {
        missing(
          .spec / "validation" / "caCertificateRefs", "there is no \($0)", hint: "until there is one, calls to its targets fail"
        )
      }
    case .ipAddressPool(let pool): return problems(of: pool)
    case .l2Advertisement(let advertisement): return problems(of: advertisement, object.key)
    case .backendTrafficPolicy(let policy): return problems(of: policy, object.key)
    case .configMap where object.key == MeshConfiguration.key:
      return settings.trustDomain.flatMap { index.mesh?.findings(underTrustDomain: $0) }?.map(Problem.init) ?? []
    default: return []
    }
  }

  // MARK: Ports

  private func taken(by listeners: [GatewayAPI.Listener]) -> [Problem] {
    listeners.enumerated().compactMap { position, listener in
      guard ["HTTP", "HTTPS", "TLS", "TCP", "UDP"].contains(listener.protocol) else { return nil }
      return taken(listener.port, at: (.spec / "listeners")[position] / "port")
    }
  }

  /// Reports a port that the nodes themselves use.
  private func taken(_ port: UInt16, at path: FieldPath) -> Problem? {
    settings.nodePorts?.owner(of: port).map { owner in
      Problem(
        severity: .error, code: Finding.Code.conflictingGateways, path: path, reason: "port \(port) is \(owner)",
        hint: "use another port")
    }
  }

  // MARK: Hosts

  private mutating func unresolved(of object: MeshObject) -> [Problem] {
    let found = resolver.problems(of: object)
    // If a destination's host is unknown, do not report its subset too.
    let destinationsWithoutHost = Set(
      found.compactMap { if case .unknownHost = $0.subject { $0.path.enclosing } else { nil } } as [FieldPath])
    return found.filter { problem in
      let followsFromHost: Bool = problem.subject == .subset && destinationsWithoutHost.contains(problem.path.enclosing)
      return !followsFromHost && !problem.isSuppressed(by: object)
    }.map { warning($0, status: object.key.kind.group == GatewayAPI.group ? 500 : 503) }
  }

  /// Reports destinations that have lost their last workload. Their calls fail, but the route is valid, so this is only information.
  private func stoppedDestinations(of object: MeshObject) -> [Problem] {
    if settings.stoppedHosts.isEmpty { return [] }
    return WrittenDestination.all(of: object, domain: settings.domain).compactMap { destination in
      let host = HostName.resolve(destination.name, namespace: object.key.namespace, domain: settings.domain)
      guard settings.stoppedHosts.contains(host), mayDescribe(host) else { return nil }
      // An object may define the host by now.
      guard resolver.directory.services(named: host).allSatisfy({ $0.origin == .registration }) else { return nil }
      return Problem(
        severity: .info, code: Finding.Code.stoppedService, path: destination.hostPath,
        reason: "\(host) has no workload any more", hint: "until one starts, calls to it fail")
    }
  }

  /// Converts the problem to a warning. For an unknown host, adds hints based on the running mesh.
  mutating func warning(_ problem: UnresolvedReference, status: Int = 503) -> Problem {
    var hint = problem.hint
    if hint == nil, case .unknownHost(let host) = problem.subject {
      hint =
        MissingGateway.definition(ofHost: host, settings, index).map { "it is a gateway's; \(MissingGateway.advice($0))" }
        ?? suggestion(for: host) + "it may be registered later; until then requests get \(status)"
    }
    return Problem(
      severity: .warning, code: problem.code, path: problem.path, reason: problem.reason, hint: hint,
      isEvident: problem.isEvident, isOfDestination: true)
  }

  /// `did you mean 'reviews.shop.svc.cluster.local'? `, or nothing.
  mutating func suggestion(for host: String) -> String {
    (nearest(to: host) ?? namesake(of: host)).flatMap { mayDescribe($0) ? "did you mean '\($0)'? " : nil } ?? ""
  }

  /// Hints for a team may mention only its own services.
  private func mayDescribe(_ host: String) -> Bool { team?.owns(host) ?? true }

  /// The service of the same name in another namespace.
  private mutating func namesake(of host: String) -> String? {
    let end = ".svc.\(settings.domain)"
    guard host.hasSuffix(end) else { return nil }
    let name = host.prefix { $0 != "." }
    let defined = index.definitions(of: .serviceName(String(name))).map { "\($0.name).\($0.namespace)\(end)" }
    return (defined + (namesakes[name] ?? [])).min()
  }

  private static func parentDomain(_ host: String) -> Substring { host.drop { $0 != "." } }

  /// The known host that differs least in its first label.
  private mutating func nearest(to host: String) -> String? {
    let rest = Self.parentDomain(host)
    let known: [String] = registered[rest] ?? []
    guard index.count(of: .domain(rest)) + known.count <= ConfigLimits.hintCandidatesMax else { return nil }
    let hosts = index.definitions(of: .domain(rest)).flatMap { key -> [String] in
      if case .serviceEntry(let entry)? = index[key]?.object.spec { return entry.hosts.map { $0.lowercased() } }
      return ["\(key.name)\(rest)"]
    }
    let labels = Set((hosts + known).filter { Self.parentDomain($0) == rest }.map { String($0.prefix { $0 != "." }) })
    return Spelling.nearest(to: String(host.prefix { $0 != "." }), among: labels.sorted()).map { $0 + rest }
  }

}

extension References.Problem {
  init(_ finding: Finding) {
    self.init(severity: finding.severity, code: finding.code, path: finding.path, reason: finding.reason, hint: finding.hint)
  }
}
