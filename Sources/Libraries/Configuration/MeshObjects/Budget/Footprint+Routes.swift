/// The footprints of routes and of the gateways that they are bound to.
extension Footprint.Draft {
  // MARK: Istio

  /// Charges for a VirtualService, with the size of all its routes, including delegated ones, as the `unit`.
  mutating func add(_ service: VirtualService, _ key: ObjectKey, _ domain: String) {
    let connections = service.tls.sum(\.compiledBytes) + service.tcp.sum(\.compiledBytes)
    unit = service.http.sum(\.compiledBytes) + connections
    let isDelegate: Bool = service.hosts.isEmpty
    if isDelegate {
      // A delegate's routes are charged to the VirtualServices that include them.
      let size = Footprint.Size(bytes: unit, items: service.http.sum { max(1, $0.match.count) })
      provided = [(.delegate(namespace: key.namespace, name: key.name), size)]
      return
    }
    inclusions = service.http.compactMap { route in
      guard let delegate = route.delegate else { return nil }
      let namespace = delegate.namespace.isEmpty ? key.namespace : delegate.namespace
      return Footprint.Inclusion(parts: [.delegate(namespace: namespace, name: delegate.name)], perItem: route.compiledBytes)
    }
    let hosts = service.hosts.map { HostName.resolve($0, namespace: key.namespace, domain: domain) }
    let gateways = Set(GatewayName.resolve(service.gateways, namespace: key.namespace))
    let bound = Array(gateways.subtracting([GatewayName.mesh]))
    own.units = 1
    if !bound.isEmpty {
      addRoutes(for: hosts, at: bound, Amount(units: 1), underWildcards: Amount(units: 1), at: bound)
      terms.append(Term(kind: .comparisons, factor: .size, scopes: bound, amount: Amount(fixed: hosts.count)))
    }
    guard gateways.contains(GatewayName.mesh) else { return }
    own.units = hosts.sum { Self.unseenServices($0, domain) }
    let tlsPorts: Int = Set(service.tls.flatMap(\.match).compactMap(\.conditions.port)).count
    own.fixed = saturatingProduct(tlsPorts, connections)
    terms.append(
      Term(kind: .routes, factor: .size, names: hosts.map(Footprint.name), group: key.namespace, amount: Amount(units: 1)))
    let asksClient = service.http.contains { route in
      route.delegate != nil || route.match.contains { !$0.sourceLabels.isEmpty || !$0.sourceNamespace.isEmpty }
    }
    if asksClient || connections > 0 {
      terms.append(Term(kind: .listenerRoutes, factor: .count, amount: Amount(units: hosts.count)))
    }
  }

  mutating func add(_ gateway: Gateway, _ key: ObjectKey) {
    let scope = "\(key.namespace)/\(key.name)"
    let hosts = gateway.servers.flatMap(\.hosts).map { String($0.lowercased().split(separator: "/").last ?? "") }
    own.fixed = gateway.servers.count * BudgetLimits.listener
    addServers(for: hosts, at: [scope])
    count(.comparisons, in: scope, hosts.count)
  }

  private mutating func addServers(for hosts: [String], at scopes: [String]) {
    terms.append(
      Term(kind: .servers, factor: .count, scopes: scopes, names: hosts.map(Footprint.name), amount: Amount(fixed: 1)))
    addHosts(hosts, at: scopes)
  }

  /// Each host gets a copy of the routes of every wildcard that covers it.
  private mutating func addHosts(_ hosts: [String], at scopes: [String]) {
    terms.append(
      Term(
        kind: .wildcardRoutes, factor: .count, scopes: scopes, names: hosts, isForWildcardsAbove: true, amount: Amount(fixed: 1)
      ))
  }

  /// Charges `amount` for each server in `scopes` that covers one of the hosts. The routes of a wildcard also cost `perHost`
  /// for each host under it in `wildcardScopes`.
  private mutating func addRoutes(
    for hosts: [String], at scopes: [String], _ amount: Amount, underWildcards perHost: Amount, at wildcardScopes: [String]
  ) {
    let names = hosts.map(Footprint.name)
    terms += [
      Term(kind: .servers, factor: .size, scopes: scopes, names: names, amount: amount),
      Term(kind: .servers, factor: .size, scopes: scopes, names: names, isForWildcardsAbove: true, amount: amount),
      Term(
        kind: .wildcardRoutes, factor: .size, scopes: wildcardScopes, names: names.filter { $0.hasPrefix("*") }, amount: perHost
      ),
    ].filter { !$0.names.isEmpty }
  }

  // MARK: Gateway API

  private static func scope(_ kind: String, _ namespace: String, _ name: String) -> String { "\(kind)/\(namespace)/\(name)" }

  mutating func add(_ listeners: [GatewayAPI.Listener], _ key: ObjectKey, frontend: GatewayAPI.FrontendTLS?) {
    let scope = Self.scope(key.kind.documentKind, key.namespace, key.name)
    own.fixed = listeners.count * BudgetLimits.listener
    provided = [(.ports(ofGateway: scope), Footprint.Size(items: Set(listeners.map(\.port)).count))]
    for listener in listeners { addServers(for: [listener.hostname ?? "*"], at: [scope, "\(scope)/\(listener.name)"]) }
    count(.comparisons, listeners.count)
    size(.comparisons, listeners.count)
    addCertificates(listeners.flatMap { $0.tls?.certificates ?? [] }, from: key.namespace)
    let selectors = listeners.sum {
      if case .selector(let selector) = $0.allowedNamespaces { selector.comparedBytes } else { 0 }
    }
    size(.selections, in: scope, selectors)
    guard let frontend else { return }
    let authorities = ([frontend.byDefault] + frontend.ports.values).flatMap { $0?.authorities ?? [] }
    addReferences(to: authorities, from: key.namespace, copies: listeners.count { $0.protocol == "HTTPS" })
  }

  /// Charges for a Gateway API route. The `unit` is its size times the ports of the parents that it attaches to as a whole.
  mutating func add(_ route: GatewayAPI.RouteParents, bytes: Int, _ key: ObjectKey, _ domain: String) {
    own.fixed = bytes
    let hosts = route.hostnames.isEmpty ? ["*"] : route.hostnames
    let routes = Amount(fixed: bytes)
    for parent in route.parents {
      let namespace = parent.namespace ?? key.namespace
      switch parent.kind {
      case "Service":
        terms.append(Term(kind: .routes, factor: .size, names: ["\(parent.name).\(namespace).svc.\(domain)"], amount: routes))
        own.fixed += bytes
        count(.listenerRoutes, bytes)
      case "ServiceEntry":
        size(.entryRoutes, in: "\(namespace)/\(parent.name)", bytes)
        count(.listenerRoutes, bytes)
      default:
        let scope = Self.scope(parent.kind, namespace, parent.name)
        // The hosts of routes without a `sectionName` are added to every listener.
        let section = parent.sectionName.map { "\(scope)/\($0)" }
        let everySection = "\(scope)/*"
        addHosts(hosts, at: [scope, section ?? everySection])
        if let section {
          addRoutes(for: hosts, at: [section], routes, underWildcards: routes, at: [section, everySection])
        } else {
          inclusions.append(Footprint.Inclusion(parts: [.ports(ofGateway: scope)], perItem: bytes))
          addRoutes(for: hosts, at: [scope], routes, underWildcards: Amount(units: 1), at: [scope])
        }
        count(.selections, in: scope, 1)
        count(.comparisons, in: scope, hosts.count)
        size(.comparisons, in: scope, hosts.count)
      }
    }
  }

  // MARK: Ingress

  /// The rules of all Ingresses for one wildcard are merged, and copied to the TLS servers of each of those Ingresses.
  mutating func add(_ ingress: Ingress) {
    func bytes(_ rule: Ingress.Rule) -> Int {
      rule.paths.sum { BudgetLimits.route + BudgetLimits.destination + 2 * (BudgetLimits.match + $0.path.utf8.count) }
    }
    let servers = ingress.tls.flatMap { $0.hosts.isEmpty ? ["*"] : $0.hosts }
    let copies = 2 + servers.count { $0.hasPrefix("*") }
    own.fixed = servers.count * BudgetLimits.listener + saturatingProduct(copies, ingress.rules.sum(bytes))
    let wide = ingress.rules.filter { $0.host.isEmpty || $0.host.hasPrefix("*") }
    guard !wide.isEmpty || ingress.defaultBackend != nil else { return }
    count(.wildcardRoutes, in: "Ingress", servers.count)
    size(.wildcardRoutes, in: "Ingress", wide.sum(bytes) + (ingress.defaultBackend == nil ? 0 : BudgetLimits.destination))
  }
}
