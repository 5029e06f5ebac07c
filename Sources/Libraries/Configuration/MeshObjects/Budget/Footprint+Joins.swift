import Primitives

/// Estimates the cost of objects that select others by label, or that refer to Secrets and ConfigMaps which must be parsed.
extension Footprint.Draft {
  private static func scope(_ key: ObjectKey) -> String { "\(key.kind.rawValue)/\(key.namespace)/\(key.name)" }

  private static func secret(_ name: String, in namespace: String) -> String {
    scope(ObjectKey(kind: .secret, namespace: namespace, name: name))
  }

  // MARK: Secrets and ConfigMaps

  mutating func add(_ secret: Secret, _ key: ObjectKey) {
    addAuthorities(bytes: (secret.authorities ?? secret.revocationLists).count, key)
    count(.certificates, in: Self.scope(key), (secret.certificateChain?.count ?? 0) + (secret.privateKey?.count ?? 0))
    let users: Int = secret.data[".htpasswd"]?.count { $0 == ASCII.newline } ?? 0
    count(.credentials, in: Self.scope(key), secret.data.values.sum(\.count) + (secret.data.count + users) * BudgetLimits.text)
  }

  mutating func add(parameters map: ConfigMap, _ key: ObjectKey) {
    count(.parameters, in: Self.scope(key), map.data.values.sum(\.utf8.count))
  }

  mutating func addCertificates(_ names: [String], in namespace: String) {
    for (name, uses) in Dictionary(grouping: names, by: \.self) {
      size(.certificates, in: Self.secret(name, in: namespace), uses.count)
    }
  }

  mutating func addCertificates(_ references: [GatewayAPI.ObjectReference], from own: String) {
    for (namespace, named) in Dictionary(grouping: references, by: { $0.namespace ?? own }) {
      addCertificates(named.map(\.name), in: namespace)
    }
  }

  // MARK: Gateways and routes

  /// Charges for an Istio Gateway's Secrets. They are in the gateway workload's namespace, which for a team is its own.
  mutating func addJoins(of gateway: Gateway, _ key: ObjectKey) {
    let secure: [Gateway.TLS] = gateway.servers.compactMap(\.tls)
    addCertificates(secure.flatMap { $0.credentialNames + [$0.credentialName].compactMap(\.self) }, in: key.namespace)
    let verifying: [String] = secure.filter { $0.mode == .mutual || $0.mode == .optionalMutual }.compactMap {
      $0.caCredentialName ?? $0.credentialName ?? $0.credentialNames.first
    }
    for (name, uses) in Dictionary(grouping: verifying, by: \.self) {
      for name in [name, "\(name)-cacert"] { size(.authorities, in: Self.secret(name, in: key.namespace), uses.count) }
    }
    addTarget(key, gateways: 1)
  }

  /// Charges for a Gateway's references. Its CA certificates are copied to each HTTPS listener of its ListenerSets.
  mutating func addJoins(of gateway: GatewayAPI.Gateway, _ key: ObjectKey) {
    addCertificates([gateway.backendCertificate].compactMap(\.self), from: key.namespace)
    if let parameters = gateway.parametersKey(in: key.namespace) {
      size(.parameters, in: Self.scope(parameters), BudgetLimits.parsedByte)
    }
    count(.addresses, gateway.addresses.count)
    addTarget(key, gateways: 1)
    for reference in ([gateway.frontend.byDefault] + gateway.frontend.ports.values).flatMap({ $0?.authorities ?? [] }) {
      let source: String = "\(reference.kind)/\(reference.namespace ?? key.namespace)/\(reference.name)"
      inclusions.append(Footprint.Inclusion(parts: [.authorities(of: source)]))
    }
    guard !inclusions.isEmpty else { return }
    terms.append(Term(kind: .listenerSets, factor: .count, scopes: [Self.scope(key)], amount: Amount(units: 1)))
  }

  mutating func addJoins(of set: GatewayAPI.ListenerSet, _ key: ObjectKey) {
    let parent = set.parentKey(from: key.namespace)
    size(.listenerSets, in: Self.scope(parent), set.listeners.count { $0.protocol == "HTTPS" })
  }

  /// Charges for a VirtualService's Gateway bindings. Its delegates' routes are served on the same Gateways.
  mutating func addJoins(of service: VirtualService, _ key: ObjectKey) {
    let gateways: Int = service.gateways.count { $0 != GatewayName.mesh }
    addTarget(key, gateways: gateways)
    let delegates: [String] = service.http.compactMap(\.delegate).map {
      Self.scope(
        ObjectKey(kind: .virtualService, namespace: $0.namespace.isEmpty ? key.namespace : $0.namespace, name: $0.name))
    }.removingRepeats()
    guard gateways > 0, !delegates.isEmpty else { return }
    own.fixed += saturatingProduct(gateways, delegates.count, BudgetLimits.pair)
    terms.append(Term(kind: .ancestors, factor: .count, scopes: delegates, amount: Amount(fixed: gateways)))
  }

  /// Counts a route or Gateway as a possible target of policies.
  mutating func addTarget(_ key: ObjectKey, gateways: Int) {
    count(.selections, in: "\(key.kind.rawValue)/\(key.namespace)", 1)
    count(.ancestors, in: Self.scope(key), gateways)
  }

  // MARK: Policies

  mutating func add(_ policy: BackendTrafficPolicy, _ key: ObjectKey) {
    for (kind, selectors) in Dictionary(grouping: policy.selectors, by: \.kind) {
      size(.selections, in: "\(kind.rawValue)/\(key.namespace)", BudgetLimits.pair + selectors.sum(\.labels.comparedBytes))
    }
  }

  mutating func add(_ policy: LoginPolicy, _ key: ObjectKey) {
    for secret in policy.secrets.removingRepeats() {
      size(.credentials, in: Self.scope(secret.key(seenFrom: key.namespace)), 1)
    }
    for target in policy.targets {
      let named = ObjectKey(kind: target.kind, namespace: key.namespace, name: target.name)
      size(.ancestors, in: Self.scope(named), BudgetLimits.ancestor)
    }
  }

  mutating func add(_ policy: GatewayAPI.BackendTLSPolicy, _ key: ObjectKey) {
    addReferences(to: policy.authorities, from: key.namespace, copies: 2)
    for target in policy.targets where target.kind == "ServiceEntry" {
      size(.entryRoutes, in: "\(key.namespace)/\(target.name)", BudgetLimits.text)
    }
  }

  // MARK: Addresses, certificates and exports

  mutating func add(_ pool: IPAddressPool) {
    let selectors: [GatewayAPI.Selector] = pool.allocation.namespaceSelectors + pool.allocation.gatewaySelectors
    let items: Int = pool.ranges.count + pool.allocation.namespaces.count
    size(.addresses, items * BudgetLimits.comparison + selectors.sum(\.comparedBytes))
  }

  mutating func add(_ advertisement: L2Advertisement) {
    let selectors: [GatewayAPI.Selector] =
      advertisement.poolSelectors + advertisement.nodeSelectors + advertisement.gatewaySelectors
    let items: Int = advertisement.pools.count + advertisement.interfaces.count
    size(.addresses, BudgetLimits.text + items * BudgetLimits.comparison + selectors.sum(\.comparedBytes))
  }

  mutating func add(_ issuer: CertManager.Issuer, _ key: ObjectKey) {
    let selectors: [CertManager.Selector] = issuer.acme?.solvers.map(\.selector) ?? []
    let items: Int = selectors.sum { 1 + $0.labels.count + $0.names.count + $0.zones.count }
    size(.solvers, in: Self.scope(key), items * BudgetLimits.comparison)
  }

  mutating func addOrders(of object: MeshObject) {
    for certificate in object.askedCertificates {
      count(.solvers, in: Self.scope(certificate.issuer.key(from: object.key.namespace)), certificate.names.count)
    }
  }

  /// An export duplicates its Service under the cross-site name.
  mutating func addExport(_ key: ObjectKey, _ domain: String) {
    let names: [String] = ["\(key.name).\(key.namespace).svc.\(domain)"]
    own.fixed += BudgetLimits.port
    terms += [
      Term(kind: .subsets, factor: .size, names: names, amount: Amount(fixed: 1)),
      Term(kind: .routes, factor: .size, names: names, amount: Amount(fixed: BudgetLimits.port)),
    ]
  }
}

extension GatewayAPI.Selector {
  /// The budget cost of matching this selector against one object.
  var comparedBytes: Int { (1 + labels.count + expressions.count) * BudgetLimits.comparison + expressions.sum(\.values.count) }
}
