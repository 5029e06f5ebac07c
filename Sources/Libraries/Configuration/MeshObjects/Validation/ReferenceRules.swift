import Primitives
import SnapshotModel

/// Rules between objects: what a route names must exist (Istio, validation).
public enum ReferenceRules {
  /// What checks need to know of the mesh.
  public struct Settings: Hashable, Sendable {
    public var domain: String
    public var rootNamespace: String
    /// Fully qualified hosts that exist by registration, in lower case.
    public var registeredHosts: Set<String>
    /// Their ports, as far as they are known.
    public var registeredPorts: [String: Set<UInt16>] = [:]
    /// Other sites export services to this one.
    public var hasImports: Bool = false
    /// Objects may not direct what other namespaces send to hosts that are not their own namespace's.
    public var isolatesTenants = false
    /// Namespaces whose objects reach no further than `TeamRules` lets them.
    public var teams: Set<String> = []
    /// Ports that no Gateway may open; nil: nobody says.
    public var nodePorts: NodePorts?
    /// The names of the nodes by their addresses.
    public var nodeAddresses: [String: String] = [:]
    /// Workloads that open the ports of Gateways, each kind once; empty: none is known yet.
    public var gateways: [Workload] = []
    /// The same on each node, as Gateways of the Gateway API choose among them.
    public var gatewaySites: [GatewaySite] = []
    /// All other workloads; nil: nobody says.
    public var workloads: Set<Workload>?

    public struct Workload: Hashable, Sendable, Codable {
      public var namespace: String
      public var labels: [String: String]
      /// As they were registered.
      public var service: String = ""
      public var ports: [Port] = []

      public struct Port: Hashable, Sendable, Codable {
        let name: String
        let servicePort: UInt16?
        let port: UInt16
        let `protocol`: PortProtocol

        public init(name: String, servicePort: UInt16?, port: UInt16, protocol spoken: PortProtocol) {
          self.name = name
          self.servicePort = servicePort
          self.port = port
          self.protocol = spoken
        }
      }

      public init(namespace: String, labels: [String: String]) {
        self.namespace = namespace
        self.labels = labels
      }
    }

    public init(domain: String = "cluster.local", rootNamespace: String = "istio-system", registeredHosts: Set<String> = []) {
      self.domain = domain
      self.rootNamespace = rootNamespace
      self.registeredHosts = registeredHosts
    }
  }

  /// Objects of a state that direct other namespaces' traffic, which isolation of tenants forbids.
  public static func foreignHosts(in objects: [MeshObject], settings: Settings) -> [Finding] {
    var settings = settings
    settings.isolatesTenants = true
    let index = ConfigurationIndex(objects.map { StoredObject($0, created: 0) }, domain: settings.domain)
    return problems(of: index.keys, in: index, settings).filter { $0.code == Finding.Code.foreignHost }
  }

  /// Checks the objects of a change set against the state it leads to.
  static func check(_ changeSet: ChangeSet, in index: ConfigurationIndex, settings: Settings) -> [Finding] {
    var references = References(settings, index)
    let scene = GuardScene(index.objects, settings)
    let coverage = GuardCoverage(scene)
    return changeSet.objects.flatMap { object -> [Finding] in
      let place = changeSet.places[object.key]
      let assumed = SidecarAssumptions(index: index, rootNamespace: scene.rootNamespace).problems(of: object)
      let gaps = coverage.gaps(of: object).map { $0.finding(in: place?.source ?? "", place?.document) }
      return (references.problems(of: object, in: index) + assumed).map { problem in
        Finding(
          severity: problem.severity, code: problem.code, source: place?.source ?? "",
          position: place?.document.position(of: problem.path), object: object.key.description,
          path: problem.path, reason: problem.reason, hint: problem.hint)
      } + gaps
    }
  }

  /// Checks objects of a state, as after a deletion.
  static func problems(of keys: [ObjectKey], in index: ConfigurationIndex, _ settings: Settings) -> [Finding] {
    var references = References(settings, index)
    return keys.compactMap { index[$0]?.object }.flatMap { object in
      references.problems(of: object, in: index).map { problem in
        Finding(
          severity: problem.severity, code: problem.code, object: object.key.description, path: problem.path,
          reason: problem.reason, hint: problem.hint)
      }
    }
  }
}

/// What objects of a configuration name in vain.
struct References {
  struct Problem {
    let severity: Finding.Severity
    let code: String
    let path: FieldPath
    let reason: String
    let hint: String?
  }

  let settings: ReferenceRules.Settings
  let resolver: ReferenceResolver
  private let tenants: TenantRules?
  /// First labels of hosts by the rest of the name, once somebody asks for a hint.
  private var registered: [Substring: [String]]?
  /// Registered hosts by their first label, likewise.
  private var namesakes: [Substring: [String]]?
  /// Of the object at hand, if it is a team's.
  private var team: TeamReach?

  init(_ settings: ReferenceRules.Settings, _ index: ConfigurationIndex) {
    self.settings = settings
    resolver = ReferenceResolver(index, settings, directory: ServiceDirectory(index, settings))
    tenants = settings.isolatesTenants ? TenantRules(index, settings: settings) : nil
  }

  mutating func problems(of object: MeshObject, in index: ConfigurationIndex) -> [Problem] {
    team = TeamReach(object.key.namespace, among: settings.teams, domain: settings.domain)
    let foreign = (tenants?.foreignHosts(of: object, in: index) ?? []).map { item in
      Problem(
        severity: .error, code: Finding.Code.foreignHost, path: item.path,
        reason: "\(item.host) is a host of namespace \(item.owner), and tenants are isolated",
        hint: "write it in namespace \(item.owner), or for this namespace's clients alone: exportTo: ['.']")
    }
    return foreign + references(of: object, in: index)
  }

  private mutating func references(of object: MeshObject, in index: ConfigurationIndex) -> [Problem] {
    let namespace = object.key.namespace
    switch object.spec {
    case .virtualService: return unresolved(of: object, index)
    case .ingress(let ingress):
      if let foreign = foreignClass(of: object, at: .spec / "ingressClassName", index) { return [foreign] }
      return unserved(ingress) + unresolved(of: object, index)
    case .httpRoute, .grpcRoute, .connectionRoute:
      let parents = GatewayAPI.Topology.route(StoredObject(object, created: 0))?.common.parents ?? []
      let ofParents = problems(ofParents: parents, namespace, index) + UnattachedRoute.problems(of: object, parents, index)
      return ofParents + unresolved(of: object, index)
    case .destinationRule(let rule):
      let host = HostName.resolve(rule.host, namespace: namespace, domain: settings.domain)
      if let problem = resolver.directory.problem(ofRuleFor: host, in: namespace, exportTo: rule.exportTo) {
        return [warning(problem, index)]
      }
      return OutsideMutualTLS(index: index).problems(of: rule, for: host)
    case .serviceEntry(let entry): return OutsideMutualTLS(index: index).problems(of: entry)
    case .gateway(let gateway):
      let taken = gateway.servers.enumerated().compactMap { position, server -> Problem? in
        guard server.bind == nil || NodePorts.isEveryAddress(server.bind) else { return nil }
        return self.taken(server.port, at: (.spec / "servers")[position] / "port" / "number")
      }
      return taken + sharedPorts(of: gateway, object.key, index) + problems(of: gateway, object.key, index)
    case .kubernetesGateway(let gateway):
      let foreign = foreignClass(of: object, at: .spec / "gatewayClassName", index)
      return taken(by: gateway.listeners)
        + (foreign.map { [$0] } ?? missingParameters(of: object, index) + problems(of: gateway, object.key, index))
    case .gatewayClass: return missingParameters(of: object, index)
    case .listenerSet(let set): return taken(by: set.listeners)
    case .ipAddressPool(let pool): return problems(of: pool)
    case .l2Advertisement(let advertisement): return problems(of: advertisement, object.key, index)
    case .backendTrafficPolicy(let policy): return problems(of: policy, object.key, index)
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

  private func taken(_ port: UInt16, at path: FieldPath) -> Problem? {
    settings.nodePorts?.owner(of: port).map { owner in
      Problem(
        severity: .error, code: Finding.Code.conflictingGateways, path: path, reason: "port \(port) is \(owner)",
        hint: "use another port")
    }
  }

  // MARK: Hosts

  private mutating func unresolved(of object: MeshObject, _ index: ConfigurationIndex) -> [Problem] {
    let found = resolver.problems(of: object)
    // Of a host that nobody knows there is no more to say.
    let lost = Set(found.compactMap { if case .unknownHost = $0.subject { $0.path.enclosing } else { nil } } as [FieldPath])
    return found.filter { problem in
      (problem.subject != .subset || !lost.contains(problem.path.enclosing))
        && !problem.isSuppressed(by: object)
    }.map { warning($0, index, status: object.key.kind.group == GatewayAPI.group ? 500 : 503) }
  }

  /// Adds what only a running mesh can suggest for a host that it does not know.
  private mutating func warning(_ problem: UnresolvedReference, _ index: ConfigurationIndex, status: Int = 503) -> Problem {
    var hint = problem.hint
    if hint == nil, case .unknownHost(let host) = problem.subject {
      hint =
        MissingGateway.definition(ofHost: host, settings, index).map { "it is a gateway's; \(MissingGateway.advice($0))" }
        ?? suggestion(for: host, index) + "it may be registered later; until then requests get \(status)"
    }
    return Problem(severity: .warning, code: problem.code.rawValue, path: problem.path, reason: problem.reason, hint: hint)
  }

  /// `did you mean 'reviews.shop.svc.cluster.local'? `, or nothing.
  mutating func suggestion(for host: String, _ index: ConfigurationIndex) -> String {
    (nearest(to: host, index) ?? namesake(of: host, index)).flatMap { mayDescribe($0) ? "did you mean '\($0)'? " : nil } ?? ""
  }

  /// Hints tell a team only of its own services.
  private func mayDescribe(_ host: String) -> Bool { team?.owns(host) ?? true }

  /// The service of the same name in another namespace.
  private mutating func namesake(of host: String, _ index: ConfigurationIndex) -> String? {
    let end = ".svc.\(settings.domain)"
    guard host.hasSuffix(end) else { return nil }
    let name = host.prefix { $0 != "." }
    let known = namesakes ?? Dictionary(grouping: settings.registeredHosts) { $0.prefix { $0 != "." } }
    namesakes = known
    let defined = index.definitions(of: .serviceName(String(name))).map { "\($0.name).\($0.namespace)\(end)" }
    return (defined + (known[name] ?? [])).min()
  }

  private static func rest(_ host: String) -> Substring { host.drop { $0 != "." } }

  /// The known host that differs least in its first label.
  private mutating func nearest(to host: String, _ index: ConfigurationIndex) -> String? {
    let rest = Self.rest(host)
    let known = registered ?? Dictionary(grouping: settings.registeredHosts, by: Self.rest)
    registered = known
    guard index.count(of: .domain(rest)) + (known[rest]?.count ?? 0) <= ConfigLimits.hintCandidatesMax else { return nil }
    let hosts = index.definitions(of: .domain(rest)).flatMap { key -> [String] in
      if case .serviceEntry(let entry)? = index[key]?.object.spec { return entry.hosts.map { $0.lowercased() } }
      return ["\(key.name)\(rest)"]
    }
    let labels = Set((hosts + (known[rest] ?? [])).filter { Self.rest($0) == rest }.map { String($0.prefix { $0 != "." }) })
    return Spelling.nearest(to: String(host.prefix { $0 != "." }), among: labels.sorted()).map { $0 + rest }
  }

}
