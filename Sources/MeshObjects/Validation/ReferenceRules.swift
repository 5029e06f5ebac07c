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
          (self.name, self.servicePort, self.port, self.protocol) = (name, servicePort, port, spoken)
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
  private let tenants: TenantRules?
  /// First labels of hosts by the rest of the name, once somebody asks for a hint.
  private var registered: [Substring: [String]]?
  /// Registered hosts by their first label, likewise.
  private var namesakes: [Substring: [String]]?
  private var subsetsByHost: [String: [String]] = [:]
  /// Of the object at hand, if it is a team's.
  private var team: TeamReach?

  init(_ settings: ReferenceRules.Settings, _ index: ConfigurationIndex) {
    self.settings = settings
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
    case .virtualService(let service): return problems(of: service, namespace, index)
    case .ingress(let ingress):
      return foreignClass(of: object, at: .spec / "ingressClassName", index).map { [$0] }
        ?? unserved(ingress) + problems(of: ingress, namespace, index)
    case .httpRoute(let route): return problems(of: route.common, route.rules.map(\.backends), object, index)
    case .grpcRoute(let route): return problems(of: route.common, route.rules.map(\.backends), object, index)
    case .connectionRoute(let route): return problems(of: route.common, route.rules.map(\.backends), object, index)
    case .destinationRule(let rule):
      let host = HostName.resolve(rule.host, namespace: namespace, domain: settings.domain)
      guard isKnown(host, index) else { return [unknown(host, Finding.Code.unknownRuleHost, .spec / "host", index)] }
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

  /// Ports of a host's service; nil when nobody says.
  private func ports(of host: String, _ index: ConfigurationIndex) -> Set<UInt16>? {
    var found: Set<UInt16> = []
    for key in index.definitions(of: .host(host)) {
      switch index[key]?.object.spec {
      case .service(let service): found.formUnion(service.ports.map(\.port))
      case .serviceEntry(let entry): found.formUnion(entry.ports.map(\.number))
      default: break
      }
    }
    guard found.isEmpty else { return found }
    let own: Set<UInt16>? = ExportedService.ownHost(of: host, domain: settings.domain).flatMap {
      $0 == host ? nil : ports(of: $0, index)
    }
    return settings.registeredPorts[host]?.union(own ?? []) ?? own
  }

  // MARK: Hosts

  func isKnown(_ host: String, _ index: ConfigurationIndex) -> Bool {
    if settings.registeredHosts.contains(host) { return true }
    if index.definitions(ofHost: host).contains(where: { [.service, .serviceEntry, .serviceExport].contains($0.kind) }) {
      return true
    }
    return host.utf8.first == 0x2A && settings.registeredHosts.contains { HostName.covers(host, $0) }
  }

  private mutating func unknown(
    _ host: String, _ code: String, _ path: FieldPath, _ index: ConfigurationIndex, status: Int = 503
  ) -> Problem {
    Problem(
      severity: .warning, code: code, path: path, reason: "no service is known as \(host)",
      hint: (MissingGateway.definition(ofHost: host, settings, index).map { "it is a gateway's; \(MissingGateway.advice($0))" })
        ?? suggestion(for: host, index) + "it may be registered later; until then requests get \(status)")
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

  private static func listed(_ names: [String]) -> String {
    let more = names.count - ConfigLimits.hintNamesMax
    return names.prefix(ConfigLimits.hintNamesMax).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
  }

  /// Subsets that rules define for a host, sorted.
  private mutating func subsets(of host: String, _ index: ConfigurationIndex) -> [String] {
    if let known = subsetsByHost[host] { return known }
    var names: Set<String> = []
    for key in index.definitions(ofHost: host) where key.kind == .destinationRule {
      if case .destinationRule(let rule)? = index[key]?.object.spec { names.formUnion(rule.subsets.map(\.name)) }
    }
    let sorted = names.sorted()
    subsetsByHost[host] = sorted
    return sorted
  }

  // MARK: Rules

  private mutating func problems(of service: VirtualService, _ namespace: String, _ index: ConfigurationIndex) -> [Problem] {
    var found: [Problem] = []
    func exists(_ kind: ObjectKind, _ name: String) -> Bool {
      let parts = name.split(separator: "/", maxSplits: 1).map(String.init)
      return parts.count == 2 && index[ObjectKey(kind: kind, namespace: parts[0], name: parts[1])] != nil
    }
    for (position, name) in service.gateways.enumerated() {
      let gateway = GatewayName.resolve(name, namespace: namespace)
      if gateway == GatewayName.mesh || exists(.gateway, gateway) || exists(.kubernetesGateway, gateway) { continue }
      found.append(
        Problem(
          severity: .warning, code: Finding.Code.referenceNotFound, path: (.spec / "gateways")[position],
          reason: "the Gateway \(gateway) is not found", hint: nil))
    }
    for (position, route) in service.http.enumerated() {
      let path = (FieldPath.spec / "http")[position]
      if let delegate = route.delegate { found += problem(of: delegate, namespace, path / "delegate", index) }
      for (item, destination) in route.route.enumerated() {
        found += problems(of: destination.destination, namespace, (path / "route")[item] / "destination", index)
      }
      for (item, mirror) in route.mirrors.enumerated() {
        found += problems(of: mirror.destination, namespace, (path / "mirrors")[item] / "destination", index)
      }
    }
    for (name, routes) in [("tls", service.tls.map(\.route)), ("tcp", service.tcp.map(\.route))] {
      for (position, route) in routes.enumerated() {
        let path = (FieldPath.spec / name)[position] / "route"
        for (item, destination) in route.enumerated() {
          found += problems(of: destination.destination, namespace, path[item] / "destination", index)
        }
      }
    }
    return found
  }

  private func problem(
    of delegate: VirtualService.Delegate, _ namespace: String, _ path: FieldPath, _ index: ConfigurationIndex
  ) -> [Problem] {
    let owner = delegate.namespace.isEmpty ? namespace : delegate.namespace
    let key = ObjectKey(kind: .virtualService, namespace: owner, name: delegate.name)
    if case .virtualService(let target)? = index[key]?.object.spec, target.hosts.isEmpty { return [] }
    return [
      Problem(
        severity: .warning, code: Finding.Code.referenceNotFound, path: path,
        reason: "the delegate \(owner)/\(delegate.name) is not found, so this route is left out", hint: nil)
    ]
  }

  private mutating func problems(
    of destination: VirtualService.Destination, _ namespace: String, _ path: FieldPath, _ index: ConfigurationIndex
  ) -> [Problem] {
    let host = HostName.resolve(destination.host, namespace: namespace, domain: settings.domain)
    guard isKnown(host, index) else { return [unknown(host, Finding.Code.referenceNotFound, path / "host", index)] }
    guard let subset = destination.subset else { return [] }
    if subsets(of: host, index).contains(subset) { return [] }
    let defined = mayDescribe(host) ? subsets(of: host, index) : []
    let candidates = defined.count <= ConfigLimits.hintCandidatesMax ? defined : []
    let nearest = Spelling.nearest(to: subset, among: candidates).map { "did you mean '\($0)'? " }
    let others = defined.isEmpty ? "" : "its subsets are \(Self.listed(defined)); "
    return [
      Problem(
        severity: .warning, code: Finding.Code.referenceNotFound, path: path / "subset",
        reason: "no DestinationRule for \(host) defines the subset '\(subset)'",
        hint: (nearest ?? others) + "until one does, requests get 503")
    ]
  }

  /// Parents and backends of a route of the Gateway API.
  private mutating func problems(
    of route: GatewayAPI.RouteParents, _ rules: [[GatewayAPI.Backend]], _ object: MeshObject, _ index: ConfigurationIndex
  ) -> [Problem] {
    let namespace = object.key.namespace
    var found =
      problems(ofParents: route.parents, namespace, index) + UnattachedRoute.problems(of: object, route.parents, index)
    for (rule, backends) in rules.enumerated() {
      for (position, backend) in backends.enumerated() {
        guard let host = backend.reference.host(from: namespace, domain: settings.domain) else { continue }
        let path = ((.spec / "rules")[rule] / "backendRefs")[position]
        guard isKnown(host, index) else {
          found.append(unknown(host, Finding.Code.referenceNotFound, path / "name", index, status: 500))
          continue
        }
        guard let port = backend.reference.port else { continue }
        found +=
          object.key.kind == .udpRoute
          ? missing(udpPort: port, of: host, path / "port", index) : missing(port, of: host, path / "port", index, status: 500)
      }
    }
    return found
  }

  private func missing(
    _ port: UInt16, of host: String, _ path: FieldPath, _ index: ConfigurationIndex, status: Int = 503
  ) -> [Problem] {
    guard let ports = ports(of: host, index), !ports.contains(port) else { return [] }
    let all = Self.listed(ports.sorted().map(String.init))
    return [
      Problem(
        severity: .warning, code: Finding.Code.referenceNotFound, path: path, reason: "\(host) has no port \(port)",
        hint: (mayDescribe(host) ? "its ports are \(all); " : "") + "requests get \(status)")
    ]
  }

  private mutating func problems(of ingress: Ingress, _ namespace: String, _ index: ConfigurationIndex) -> [Problem] {
    var backends: [(Ingress.Backend, FieldPath)] = []
    if let backend = ingress.defaultBackend { backends.append((backend, .spec / "defaultBackend")) }
    for (position, rule) in ingress.rules.enumerated() {
      let paths = (.spec / "rules")[position] / "http" / "paths"
      for (item, path) in rule.paths.enumerated() {
        if let backend = path.backend { backends.append((backend, paths[item] / "backend")) }
      }
    }
    var found: [Problem] = []
    for (backend, path) in backends {
      let host = "\(backend.service).\(namespace).svc.\(settings.domain)"
      if !isKnown(host, index) {
        found.append(unknown(host, Finding.Code.referenceNotFound, path / "service" / "name", index))
      } else if case .number(let port) = backend.port {
        found += missing(port, of: host, path / "service" / "port" / "number", index, status: 404)
      }
    }
    return found
  }
}
