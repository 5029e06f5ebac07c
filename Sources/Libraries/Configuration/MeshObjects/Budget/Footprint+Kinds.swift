import SnapshotModel

/// Estimates the compiled size of services and policies. Objects that compile to about their own size are not charged.
extension Footprint.Draft {
  typealias Term = Footprint.Term
  typealias Amount = Footprint.Amount

  init(_ object: MeshObject, domain: String) {
    self.init()
    guard object.key.kind.traits.cost != .ownSize else { return }
    let key = object.key
    let patterns = object.patternInstructions * BudgetLimits.patternInstruction
    switch object.spec {
    case .virtualService(let service):
      add(service, key, domain)
      addJoins(of: service, key)
    case .gateway(let gateway):
      add(gateway, key)
      addJoins(of: gateway, key)
    case .kubernetesGateway(let gateway):
      add(gateway.listeners, key, frontend: gateway.frontend)
      addJoins(of: gateway, key)
    case .listenerSet(let set):
      add(set.listeners, key, frontend: nil)
      addJoins(of: set, key)
    case .httpRoute(let route):
      add(route.common, bytes: route.rules.sum(\.compiledBytes), key, domain)
      addTarget(key, gateways: route.common.parents.count)
    case .grpcRoute(let route):
      add(route.common, bytes: route.rules.sum(\.compiledBytes), key, domain)
      addTarget(key, gateways: route.common.parents.count)
    case .connectionRoute(let route):
      add(route.common, bytes: route.rules.sum { BudgetLimits.match + $0.backends.sum(\.compiledBytes) }, key, domain)
    case .ingress(let ingress):
      add(ingress)
      addCertificates(ingress.tls.compactMap(\.secretName), in: key.namespace)
    case .service(let service): add(service, key, domain)
    case .serviceEntry(let entry): add(entry, key)
    case .serviceExport: addExport(key, domain)
    case .workloadEntry(let entry):
      provided = entry.labels.map { (.labelled(namespace: key.namespace, key: $0.key, value: $0.value), Self.endpoints(1)) }
    case .endpoints(let written):
      let name = key.kind == .endpoints ? key.name : object.meta.labels["kubernetes.io/service-name"] ?? ""
      provided = [(.endpoints(namespace: key.namespace, service: name), Self.endpoints(written.groups.sum(\.addresses.count)))]
    case .destinationRule(let rule): add(rule, key, domain)
    case .sidecar(let sidecar): add(sidecar, key)
    case .authorizationPolicy(let policy): add(policy, key)
    case .securityPolicy(let policy):
      own.fixed = patterns
      add(policy, key)
    case .backendTrafficPolicy(let policy):
      own.fixed = patterns
      add(policy, key)
    case .telemetry(let policy):
      // A Telemetry entry without providers inherits all those that were named before it.
      let lists = policy.accessLogging.map(\.providers) + policy.metrics.map(\.providers)
      own.fixed = saturatingProduct(lists.count, lists.sum(\.count), MemoryLayout<String>.stride) + patterns
    case .envoyFilter(let filter): own.fixed = patterns + filter.patches.count * BudgetLimits.patch
    case .proxyExtension: own.fixed = patterns + BudgetLimits.patch
    case .backendTLSPolicy(let policy): add(policy, key)
    case .ipAddressPool(let pool): add(pool)
    case .l2Advertisement(let advertisement): add(advertisement)
    case .issuer(let issuer): add(issuer, key)
    case .secret(let secret): add(secret, key)
    case .configMap(let map): add(map, object)
    // A Certificate's names are charged below.
    case .certificate: break
    case .workloadGroup, .proxyConfig, .peerAuthentication, .requestAuthentication, .canary, .gatewayClass, .referenceGrant,
      .serviceAccount, .namespace, .ingressClass:
      break
    }
    if key.kind.traits.uses.contains(.certificates) { addOrders(of: object) }
  }

  /// `count` and `size` each add a fixed amount to that factor of a product.
  mutating func count(_ kind: Footprint.Product.Kind, in scope: String = "", _ count: Int, group: String? = nil) {
    if count > 0 { terms.append(Term(kind: kind, factor: .count, scopes: [scope], group: group, amount: Amount(fixed: count))) }
  }

  mutating func size(_ kind: Footprint.Product.Kind, in scope: String = "", _ bytes: Int, group: String? = nil) {
    if bytes > 0 { terms.append(Term(kind: kind, factor: .size, scopes: [scope], group: group, amount: Amount(fixed: bytes))) }
  }

  // MARK: Services

  private static func endpoints(_ count: Int) -> Footprint.Size { Footprint.Size(bytes: count * BudgetLimits.endpoint) }

  private mutating func add(_ service: KubernetesService, _ key: ObjectKey, _ domain: String) {
    if service.externalName != nil {
      let names = 4 * BudgetLimits.text
      own.fixed += names * BudgetLimits.usualPorts
      size(.aliases, names)
    }
    inclusions.append(Footprint.Inclusion(parts: [.endpoints(namespace: key.namespace, service: key.name)]))
    let host = "\(key.name).\(key.namespace).svc.\(domain)"
    addService([host], ports: service.ports.count, addresses: service.clusterIPs.count, service.selector, key)
  }

  private mutating func add(_ entry: ServiceEntry, _ key: ObjectKey) {
    unit = Self.endpoints(max(entry.endpoints.count, entry.addresses.count)).bytes
    let hosts = entry.hosts.map { Footprint.name($0.lowercased()) }
    addService(hosts, ports: entry.ports.count, addresses: entry.addresses.count, entry.workloadSelector ?? [:], key)
    count(.entryRoutes, in: "\(key.namespace)/\(key.name)", hosts.count * entry.ports.count)
  }

  /// Charges for a service, with the size of one upstream cluster as the `unit`.
  private mutating func addService(
    _ hosts: [String], ports: Int, addresses: Int, _ selector: [String: String], _ key: ObjectKey
  ) {
    let ports = max(1, ports)
    unit += BudgetLimits.cluster
    if !selector.isEmpty {
      inclusions.append(
        Footprint.Inclusion(parts: selector.map { .labelled(namespace: key.namespace, key: $0.key, value: $0.value) }))
    }
    own.fixed += saturatingProduct(hosts.count, ports, BudgetLimits.port + 3 * addresses * BudgetLimits.text)
    own.units = hosts.count * ports
    // VirtualServices already pay for one port of each host that they name, since the host may have no Service object.
    let further = key.kind == .service ? ports - 1 : ports
    if further > 0 {
      terms.append(Term(kind: .routes, factor: .count, names: hosts, group: key.namespace, amount: Amount(fixed: further)))
    }
    terms += [
      Term(kind: .routes, factor: .count, names: hosts, isForWildcardsAbove: true, amount: Amount(fixed: ports)),
      Term(kind: .subsets, factor: .count, names: hosts, group: key.namespace, amount: Amount(units: ports)),
      Term(kind: .subsets, factor: .count, names: hosts, isForWildcardsAbove: true, amount: Amount(units: ports)),
    ]
    count(.listenerPorts, hosts.count * ports)
    count(.aliases, ports - BudgetLimits.usualPorts, group: key.description)
  }

  private mutating func add(_ rule: DestinationRule, _ key: ObjectKey, _ domain: String) {
    let host = HostName.resolve(rule.host, namespace: key.namespace, domain: domain)
    let inherited = rule.trafficPolicy?.hashTableBytes ?? 0
    let tables = inherited + rule.subsets.sum { max(inherited, $0.trafficPolicy?.hashTableBytes ?? 0) }
    own.fixed = saturatingProduct(Self.unseenServices(host, domain), rule.subsets.count * BudgetLimits.cluster + tables)
    let names = [Footprint.name(host)]
    terms = [
      Term(kind: .subsets, factor: .size, names: names, group: key.namespace, amount: Amount(fixed: rule.subsets.count)),
      Term(kind: .routes, factor: .size, names: names, amount: Amount(fixed: tables)),
    ].filter { $0.amount.fixed > 0 }
  }

  /// Returns the number of services without a Service object that this host or wildcard is assumed to match.
  static func unseenServices(_ host: String, _ domain: String) -> Int {
    guard host.hasPrefix("*") else { return 1 }
    return HostName.overlap(host, "*.svc.\(domain)") ? BudgetLimits.impliedServices : 1
  }

  /// Each dedicated Sidecar listener counts as another client, with tables for everything that it sees.
  private mutating func add(_ sidecar: Sidecar, _ key: ObjectKey) {
    let listeners = sidecar.egress.filter { $0.port != nil && ($0.bind != nil || $0.captureMode == .none) }
    own.fixed = listeners.count * BudgetLimits.listener
    let perPort = listeners.sum { $0.hosts.contains { $0.name.hasPrefix("*") } ? BudgetLimits.cluster : BudgetLimits.text }
    size(.listenerPorts, perPort, group: key.description)
    size(.listenerRoutes, listeners.count, group: key.description)
  }

  // MARK: Policies

  /// Charges for a policy's values. Principals and trust domains are compiled once more for each alias of the trust domain.
  private mutating func add(_ policy: AuthorizationPolicy, _ key: ObjectKey) {
    let sources = policy.rules.flatMap(\.from)
    let conditions = policy.rules.flatMap(\.when)
    let identities =
      sources.flatMap { [$0.principals, $0.trustDomains] }
      + conditions.filter { $0.key == "source.principal" || $0.key == "source.trustDomain" }.map(\.values)
    let all =
      sources.flatMap {
        [$0.principals, $0.requestPrincipals, $0.namespaces, $0.serviceAccounts, $0.ipBlocks, $0.remoteIPBlocks]
      }
      + policy.rules.flatMap(\.to).flatMap { [$0.hosts, $0.ports, $0.methods, $0.paths] } + conditions.map(\.values)
    func bytes(_ values: AuthorizationPolicy.Values) -> Int { values.any.compiledBytes + values.none.compiledBytes }
    let whole = policy.rules.count * BudgetLimits.match + all.sum(bytes)
    own.fixed = whole
    size(.principals, identities.sum(bytes))
    // A gateway's policies are joined with those of each service behind it.
    let kinds = policy.target.references.map(\.kind)
    let services = kinds.count { $0 == "Service" || $0 == "ServiceEntry" }
    for (kind, scope) in [("Gateway", key.namespace), ("GatewayClass", "")] {
      count(.targets, in: scope, services)
      if kinds.contains(kind) { size(.targets, in: scope, whole) }
    }
  }

  private mutating func add(_ map: ConfigMap, _ object: MeshObject) {
    guard object.key != MeshConfiguration.key else {
      count(.principals, MeshConfiguration.of(object)?.trustDomainAliases.count ?? 0)
      return
    }
    own.fixed = RateLimitConfiguration.compiledBytes(of: map)
    addAuthorities(bytes: map.authorities?.count ?? 0, object.key)
    add(parameters: map, object.key)
  }

  mutating func addAuthorities(bytes: Int, _ key: ObjectKey) {
    guard bytes > 0 else { return }
    let source = "\(key.kind.rawValue)/\(key.namespace)/\(key.name)"
    count(.authorities, in: source, bytes)
    provided.append((.authorities(of: source), Footprint.Size(bytes: bytes)))
  }

  mutating func addReferences(to authorities: [GatewayAPI.ObjectReference], from namespace: String, copies: Int) {
    for reference in authorities {
      size(.authorities, in: "\(reference.kind)/\(reference.namespace ?? namespace)/\(reference.name)", copies)
    }
  }
}

extension DestinationRule.TrafficPolicy {
  /// The hash table cost per cluster. Tables are usually built only for called clusters, but with a warm-up for all at once.
  fileprivate var hashTableBytes: Int {
    ([blocks] + portLevelSettings.map(\.blocks)).map { blocks in
      let isEager = blocks.loadBalancer?.warmup != nil
      let bytes =
        switch blocks.loadBalancer?.consistentHash?.table {
        case .ring(let size): isEager ? BudgetLimits.ringMax : min(BudgetLimits.ringMax, size * 16)
        case .maglev(let size): size * 4
        case nil: 0
        }
      return isEager || bytes > BudgetLimits.usualHashTable ? bytes : 0
    }.max() ?? 0
  }
}

extension Sequence {
  func sum(_ value: (Element) -> Int) -> Int { reduce(0) { $0 + value($1) } }
}
