import Primitives
import SnapshotModel

/// Indexes objects by key and by the names that link them, so that finding the objects related to a change needs no scan, however
/// large the configuration is.
public struct ConfigurationIndex: Sendable {
  /// An index key that links related objects.
  enum Name: Hashable, Sendable {
    /// A host, or a wildcard for hosts, in lower case.
    case host(String)
    /// A host name without its first label.
    case domain(Substring)
    /// The name of a Service, whatever its namespace.
    case serviceName(String)
    /// An object that other objects reference.
    case object(ObjectKey)
    /// A port that a Gateway listens on, and a certificate that an Istio Gateway presents.
    case port(UInt16)
    case certificate(String)
    /// A Secret that a gateway reads for TLS, whatever its namespace.
    case secret(String)
    /// A domain of rate limits.
    case rateLimits(String)
    /// A filter or cluster that an EnvoyFilter adds.
    case patched(String)
    /// The namespace-wide objects of one kind in one namespace.
    case scope(ObjectKind, String)
    /// All CUSTOM policies. They are related because one may apply to the external authorizer of another.
    case customPolicies
    /// The policies of a namespace, and the namespaces in which Istio would enforce none.
    case policies(String)
    case withoutSidecars
    /// The SecurityPolicies that target an HTTPRoute or GRPCRoute, or all others.
    case logins(ofRoutes: Bool)
    /// All ServiceExports.
    case exports
    /// The service account that Istio gives a waypoint.
    case waypoint(namespace: String, account: String)
  }

  /// The domain suffix of service names.
  let domain: String
  private(set) var objects: [ObjectKey: StoredObject] = [:]
  /// The access-control objects, other than logins, whose protection a change to another object can weaken.
  private(set) var dependentGuards: Set<ObjectKey> = []
  /// For each name, the objects that define or configure it, and the objects that refer to it.
  private var definers: [Name: Set<ObjectKey>] = [:]
  private var users: [Name: Set<ObjectKey>] = [:]
  private var byNamespace: [String: Set<ObjectKey>] = [:]
  private(set) var discovered = DiscoveredNamespaces()
  private(set) var mesh: MeshConfiguration?
  private(set) var budget: CompileBudget

  public init(_ objects: [StoredObject] = [], domain: String = "cluster.local") {
    self.domain = domain
    budget = CompileBudget(domain: domain)
    for object in objects { put(object) }
  }

  /// Creates a read-only index, which needs no size budget.
  init(reading objects: [StoredObject], domain: String) {
    self.init(domain: domain)
    for object in objects { link(object) }
  }

  public subscript(key: ObjectKey) -> StoredObject? { objects[key] }
  public var keys: [ObjectKey] { objects.keys.sorted() }
  /// All objects, sorted by key.
  public var all: [StoredObject] { keys.compactMap { objects[$0] } }

  /// All objects of a kind, unordered.
  func all(_ kind: ObjectKind) -> [StoredObject] { objects.values.filter { $0.key.kind == kind } }
  package func all(of kinds: Set<ObjectKind>) -> [StoredObject] { objects.values.filter { kinds.contains($0.key.kind) } }
  func all(in namespace: String) -> [StoredObject] { (byNamespace[namespace] ?? []).compactMap { objects[$0] } }
  var namespaces: [String] { Array(byNamespace.keys) }

  public mutating func put(_ object: StoredObject) {
    link(object)
    budget.put(object)
  }

  public mutating func remove(_ key: ObjectKey) {
    unlink(key)
    budget.remove(key)
  }

  /// Errors for the objects that would not fit the budget after a change.
  mutating func excess(of changeSet: ChangeSet) -> [Finding] {
    budget.findings(applying: changeSet) { [objects] in objects[$0]?.created }
  }

  private mutating func link(_ object: StoredObject) {
    unlink(object.key)
    objects[object.key] = object
    byNamespace[object.key.namespace, default: []].insert(object.key)
    discovered.use(object.object, at: object.key)
    if object.key == MeshConfiguration.key { mesh = MeshConfiguration.of(object.object) }
    if object.object.isDependentGuard { dependentGuards.insert(object.key) }
    for name in defined(by: object.object) { definers[name, default: []].insert(object.key) }
    for name in used(by: object.object) { users[name, default: []].insert(object.key) }
  }

  private mutating func unlink(_ key: ObjectKey) {
    guard let old = objects.removeValue(forKey: key) else { return }
    Self.take(key, from: &byNamespace[key.namespace])
    discovered.use(nil, at: key)
    if key == MeshConfiguration.key { mesh = nil }
    dependentGuards.remove(key)
    for name in defined(by: old.object) { Self.take(key, from: &definers[name]) }
    for name in used(by: old.object) { Self.take(key, from: &users[name]) }
  }

  private static func take(_ key: ObjectKey, from keys: inout Set<ObjectKey>?) {
    keys?.remove(key)
    if keys?.isEmpty == true { keys = nil }
  }

  /// Applies the changes temporarily, runs `body` on the result, and rolls them back.
  mutating func trying<Result>(
    _ put: [MeshObject], without keys: [ObjectKey] = [], _ body: (ConfigurationIndex) -> Result
  ) -> Result {
    let before = (put.map(\.key) + keys).map { ($0, objects[$0]) }
    for key in keys { unlink(key) }
    for object in put { link(StoredObject(object, created: objects[object.key]?.created ?? .max)) }
    let result = body(self)
    for (key, old) in before { if let old { link(old) } else { unlink(key) } }
    return result
  }

  // MARK: Looking

  /// The objects that define the name, sorted by key.
  func definitions(of name: Name) -> [ObjectKey] { (definers[name] ?? []).sorted() }
  func users(of name: Name) -> [ObjectKey] { (users[name] ?? []).sorted() }
  func count(of name: Name) -> Int { definers[name]?.count ?? 0 }

  /// The SecurityPolicies whose findings may depend on objects of these kinds. No HTTPRoute bears on the login of a Gateway.
  package func logins(dependingOn kinds: Set<ObjectKind>) -> [ObjectKey] {
    let relevantKinds = kinds.intersection(LoginAttachments.kinds)
    if relevantKinds.isEmpty { return [] }
    let areOnlyRoutes: Bool = relevantKinds.isSubset(of: [.httpRoute, .grpcRoute])
    return definitions(of: .logins(ofRoutes: true)) + (areOnlyRoutes ? [] : definitions(of: .logins(ofRoutes: false)))
  }

  /// The objects that configure a host by name or by a covering wildcard. For a wildcard, also those of the hosts it covers.
  func definitions(ofHost host: String) -> [ObjectKey] {
    var search: HostSearch?
    return definitions(ofHost: host, &search).sorted()
  }

  /// - Parameter search: the defined hosts, which the first wildcard lists for those after it.
  private func definitions(ofHost host: String, _ search: inout HostSearch?) -> Set<ObjectKey> {
    var found = definers[.host(host)] ?? []
    for pattern in HostName.wildcards(covering: host) { found.formUnion(definers[.host(pattern)] ?? []) }
    found.formUnion(Self.keys(under: host, in: definers, &search))
    return found
  }

  var definedHosts: [String] { Self.hosts(in: definers) }

  private static func hosts(in table: [Name: Set<ObjectKey>]) -> [String] {
    table.keys.compactMap { if case .host(let host) = $0 { host } else { nil } }
  }

  /// The objects that a table lists for the hosts under a wildcard; none for a plain host.
  private static func keys(under host: String, in table: [Name: Set<ObjectKey>], _ search: inout HostSearch?) -> [ObjectKey] {
    guard host.utf8.first == ASCII.asterisk else { return [] }
    if search == nil { search = HostSearch(hosts(in: table)) }
    return (search?.hosts(coveredBy: host) ?? []).flatMap { table[.host($0)] ?? [] }
  }

  /// The objects that reference a name that this object defines, or that define the same name.
  func concerned(by object: MeshObject) -> Set<ObjectKey> {
    var found: Set<ObjectKey> = []
    var search: HostSearch?
    for name in defined(by: object) {
      found.formUnion(users[name] ?? [])
      guard case .host(let host) = name else { continue }
      if object.key.kind == .serviceEntry {
        found.formUnion(HostName.wildcards(covering: host).flatMap { users[.host($0)] ?? [] })
      }
      found.formUnion(Self.keys(under: host, in: users, &search))
    }
    return found
  }

  /// The objects that this object references, and those that share an index key with it.
  func related(to object: MeshObject) -> Set<ObjectKey> {
    var found: Set<ObjectKey> = []
    var search: HostSearch?
    for name in defined(by: object) + used(by: object) {
      switch name {
      case .host(let host): found.formUnion(definitions(ofHost: host, &search))
      case .domain, .serviceName, .policies, .withoutSidecars, .waypoint, .exports, .logins: break
      default: found.formUnion(definers[name] ?? [])
      }
    }
    if !object.key.namespace.isEmpty {
      found.insert(ObjectKey(kind: .namespace, namespace: "", name: object.key.namespace))
    }
    return found.filter { objects[$0] != nil }
  }

  /// The hosts that an object defines or routes to, including wildcards.
  func hosts(of object: MeshObject) -> Set<String> {
    Set((defined(by: object) + used(by: object)).compactMap { if case .host(let host) = $0 { host } else { nil } })
  }

  // MARK: Names

  private func resolve(_ host: String, _ key: ObjectKey) -> String {
    HostName.resolve(host, namespace: key.namespace, domain: domain)
  }

  /// The names under which `definers` lists an object.
  private func defined(by object: MeshObject) -> [Name] {
    let key = object.key
    let named = object.serviceHosts(domain: domain).flatMap { [Name.host($0), .domain($0.drop { $0 != "." })] }
    switch object.spec {
    case .service: return named + [.serviceName(key.name)]
    case .serviceExport: return named + [.exports]
    case .serviceEntry: return named
    case .destinationRule(let rule): return [.host(resolve(rule.host, key))]
    case .virtualService(let service):
      // Any number of gateway-only VirtualServices may share a host.
      let isForMesh = service.gateways.isEmpty || service.gateways.contains(GatewayName.mesh)
      return [.object(key)] + (isForMesh ? service.hosts.map { .host(resolve($0, key)) } : [])
    case .gateway(let gateway):
      let credentials = gateway.servers.compactMap { $0.tls?.credentialName ?? $0.tls?.serverCertificate }
      return [.object(key)] + gateway.servers.map { .port($0.port) } + credentials.map { .certificate($0) }
    case .kubernetesGateway where object.isWaypoint:
      return [.object(key), .waypoint(namespace: key.namespace, account: key.name)]
    case .kubernetesGateway, .listenerSet: return [.object(key)] + object.spec.listeners.map { .port($0.port) }
    case .gatewayClass, .httpRoute, .grpcRoute: return [.object(key)]
    case .telemetry, .sidecar, .referenceGrant: return [.scope(key.kind, key.namespace)]
    case .authorizationPolicy(let policy) where policy.action == .custom: return [.customPolicies, .policies(key.namespace)]
    case .authorizationPolicy, .peerAuthentication, .requestAuthentication: return [.policies(key.namespace)]
    case .securityPolicy(let policy):
      return [.logins(ofRoutes: policy.targets.contains { [.httpRoute, .grpcRoute].contains($0.kind) })]
    case .namespace where object.refusesSidecars: return [.withoutSidecars]
    case .envoyFilter(let filter): return filter.patches.flatMap(\.providedNames).map { .patched($0) }
    case .configMap(let map): return [.object(key)] + RateLimitConfiguration.domains(in: map).map { .rateLimits($0.name) }
    default: return []
    }
  }

  /// The names under which `users` lists an object.
  private func used(by object: MeshObject) -> [Name] {
    let opensPorts: Bool = [.gateway, .kubernetesGateway, .listenerSet, .ingress].contains(object.key.kind)
    let secrets: [String] = opensPorts ? object.secretNames : []
    return hostsAndObjects(usedBy: object) + secrets.map(Name.secret)
  }

  private func hostsAndObjects(usedBy object: MeshObject) -> [Name] {
    let key = object.key
    switch object.spec {
    case .service(let service): return service.externalName.map { [.host($0)] } ?? []
    case .serviceExport: return [.host(resolve(key.name, key))]
    case .virtualService(let service):
      let connections = service.tls.flatMap(\.route) + service.tcp.flatMap(\.route)
      let destinations =
        service.http.flatMap { $0.route.map(\.destination) + $0.mirrors.map(\.destination) } + connections.map(\.destination)
      let gateways = GatewayName.resolve(service.gateways, namespace: key.namespace).flatMap(GatewayName.keys).map(Name.object)
      let delegates = service.http.compactMap(\.delegate).map { Name.object($0.key(from: key.namespace)) }
      return destinations.map { .host(resolve($0.host, key)) } + gateways + delegates
    case .destinationRule(let rule): return [.host(resolve(rule.host, key))]
    case .kubernetesGateway(let gateway):
      return [.object(ObjectKey(kind: .gatewayClass, namespace: "", name: gateway.className))]
        + (gateway.parametersKey(in: key.namespace).map { [.object($0)] } ?? [])
    case .gatewayClass: return object.parametersKey.map { [.object($0)] } ?? []
    case .listenerSet(let set):
      return [.object(set.parentKey(from: key.namespace))]
    case .httpRoute, .grpcRoute, .connectionRoute:
      return GatewayAPI.Topology.route(StoredObject(object, created: 0)).map { used(by: $0) } ?? []
    case .backendTrafficPolicy(let policy): return policy.references(from: key.namespace).map { .object($0) }
    case .backendTLSPolicy(let policy): return policy.authorities.compactMap { $0.key(from: key.namespace).map(Name.object) }
    case .ingress(let ingress):
      let backends = [ingress.defaultBackend] + ingress.rules.flatMap(\.paths).map(\.backend)
      return backends.compactMap { $0 }.map { .host("\($0.service).\(key.namespace).svc.\(domain)") }
    case .envoyFilter(let filter):
      let domains = filter.patches.compactMap { $0.effects[RateLimitPolicy.self]?.filter.domain }
      return domains.map { .rateLimits($0) } + filter.askedServices.map { .host($0.host) }
        + filter.patches.compactMap { $0.routedCluster.map { Name.host($0.host) } }
        + filter.patches.flatMap(\.neededNames).map { .patched($0) }
    case .authorizationPolicy(let policy):
      return policy.namedAccounts.map { .waypoint(namespace: $0.namespace, account: $0.account) }
    case .configMap:
      guard let mesh = MeshConfiguration.of(object) else { return [] }
      return (mesh.authorizers.values.map(\.service) + mesh.telemetry.services).map { .host($0.host) }
    default: return []
    }
  }

  private func used(by route: GatewayAPI.Topology.Route) -> [Name] {
    let key = route.key
    let gateways = route.common.parents.compactMap { $0.key(from: key.namespace).map(Name.object) }
    return gateways + route.references.compactMap { $0.host(from: key.namespace, domain: domain).map { .host($0) } }
  }
}

extension MeshObject {
  /// The hosts of the services that the object defines.
  func serviceHosts(domain: String) -> [String] {
    switch spec {
    case .service: ["\(key.name).\(key.namespace).svc.\(domain)"]
    case .serviceExport: [ExportedService.host(key.name, in: key.namespace)]
    case .serviceEntry(let entry): entry.hosts.map { $0.lowercased() }
    default: []
    }
  }
}
