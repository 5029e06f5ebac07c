import Primitives

/// Finds the workloads that use a route. Its destinations are resolved from their view, not from the route's namespace.
final class RouteClients {
  /// A group of a route's clients: either the gateways or the ordinary workloads of one namespace.
  struct Client {
    let namespace: String
    /// `mesh`, or `namespace/name` of the Gateway.
    var gateway: String = GatewayName.mesh
    /// The labels of each workload; empty if no workload is known.
    var labels: [[String: String]] = []

    var isGateway: Bool { gateway != GatewayName.mesh }

    /// Keeps only the workloads whose labels satisfy `isKept`. Returns nil if none remain.
    func narrowed(_ isKept: ([String: String]) -> Bool) -> Client? {
      let kept = labels.filter(isKept)
      // A client without known workloads is judged as one workload without labels.
      let remains: Bool = labels.isEmpty ? isKept([:]) : !kept.isEmpty
      return remains ? Client(namespace: namespace, gateway: gateway, labels: kept) : nil
    }
  }

  private let index: ConfigurationIndex
  private let settings: ReferenceRules.Settings
  private let directory: ServiceDirectory
  private lazy var workloads: [String: [[String: String]]] =
    Dictionary(grouping: settings.workloads ?? [], by: \.namespace).mapValues { $0.map(\.labels) }
  private lazy var namespaces: [String] = Array(workloads.keys.sorted().prefix(ConfigLimits.clientNamespacesMax))
  private var sidecars: [String: [Sidecar]] = [:]
  private var byGateway: [ObjectKey: [Client]] = [:]

  init(_ index: ConfigurationIndex, _ settings: ReferenceRules.Settings, _ directory: ServiceDirectory) {
    self.index = index
    self.settings = settings
    self.directory = directory
  }

  // MARK: Routes

  /// A delegate VirtualService inherits the clients of the root VirtualServices to which it is visible.
  func clients(ofVirtualService key: ObjectKey, _ spec: DocumentTree) -> [Client] {
    let exportTo = exported(spec["exportTo"].texts, from: key.namespace)
    guard spec["hosts"].texts.isEmpty else {
      return clients(hosts: spec["hosts"].texts, gateways: spec["gateways"].texts, exportTo, in: key.namespace)
    }
    return index.users(of: .object(key)).filter { Visibility.allows(exportTo, $0.namespace) }.flatMap { root -> [Client] in
      guard directory.discovered.contains(root), case .virtualService(let rules)? = index[root]?.object.spec else { return [] }
      return clients(
        hosts: rules.hosts, gateways: rules.gateways, exported(rules.exportTo, from: root.namespace), in: root.namespace)
    }
  }

  func exported(_ written: [String], from namespace: String) -> Set<String> {
    Visibility.resolve(written, own: namespace, byDefault: directory.defaults.virtualServices)
  }

  /// The clients of a VirtualService: the gateways that it is bound to, and for `mesh` the callers whose Sidecars import it.
  private func clients(hosts written: [String], gateways: [String], _ exportTo: Set<String>, in namespace: String) -> [Client] {
    GatewayName.resolve(gateways, namespace: namespace).flatMap { name -> [Client] in
      guard name == GatewayName.mesh else { return gateway(named: name).map { clients(at: $0, seeing: exportTo) } ?? [] }
      let hosts = written.map { HostName.resolve($0, namespace: namespace, domain: settings.domain) }
      let teamScope = TeamScope(namespace, among: settings.teams, domain: settings.domain)
      // A team's rules reach other namespaces only if all hosts are the team's own services.
      let isForOthers = teamScope.map { hosts.allSatisfy($0.owns) } ?? true
      return callers(of: hosts, exportTo, in: namespace).filter { isForOthers || $0.namespace == namespace }
        .compactMap { client in
          importing(client) { admits in hosts.contains { $0.hasPrefix("*") || admits($0, namespace) } }
        }
    }
  }

  /// The clients of a Gateway API route: the gateways of its parent Gateways, and the callers of its parent services.
  func clients(of route: GatewayAPI.Topology.Route) -> [Client] {
    let namespace = route.key.namespace
    return route.common.parents.flatMap { parent -> [Client] in
      guard let key = parent.key(from: namespace) else { return [] }
      if case .listenerSet(let set)? = index[key]?.object.spec { return clients(at: set.parentKey(from: key.namespace)) }
      guard key.kind == .service || key.kind == .serviceEntry else {
        return key.kind == .kubernetesGateway ? clients(at: key) : []
      }
      // A route outside its Service's namespace (a consumer route) applies only to clients in its own namespace.
      let exportTo: Set<String> = key.namespace == namespace ? ["*"] : [namespace]
      guard let host = parent.host(from: namespace, domain: settings.domain) else {
        return callers(of: [], exportTo, in: namespace)
      }
      return callers(of: [host], exportTo, in: namespace).compactMap { client in
        importing(client) { admits in admits(host, key.namespace) }
      }
    }
  }

  var clientsOfIngresses: [Client] {
    gateways(named: "") { $0.labels["istio"] == GatewayDefinition.nodeDefault.labels["istio"] }
  }

  /// The clients that can satisfy at least one of a rule's matches.
  func clients(_ all: [Client], matching matches: [DocumentTree], in namespace: String) -> [Client] {
    if matches.isEmpty { return all }
    return all.compactMap { client in
      var selectors: [[String: String]] = []
      for match in matches {
        let gateways = match["gateways"].texts
        guard gateways.isEmpty || GatewayName.resolve(gateways, namespace: namespace).contains(client.gateway) else { continue }
        // Conditions on the source do not apply at a gateway, nor in a match that lists gateways.
        if client.isGateway || !gateways.isEmpty { return client }
        let source = match["sourceNamespace"].text ?? ""
        if source.isEmpty || source == client.namespace { selectors.append(match["sourceLabels"].textMap) }
      }
      if selectors.isEmpty { return nil }
      if client.labels.isEmpty || selectors.contains(where: \.isEmpty) { return client }
      return client.narrowed { labels in selectors.contains { Labels.match($0, labels) } }
    }
  }

  // MARK: The mesh

  /// The possible callers. An export to `*` expands to the namespaces of the route, its hosts and known workloads. A namespace
  /// that sees none of the hosts is skipped, as it has no reason to call them.
  private func callers(of hosts: [String], _ exportTo: Set<String>, in namespace: String) -> [Client] {
    let owners = hosts.flatMap { directory.services(named: $0).map(\.namespace) }
    let all = ([namespace] + (exportTo.contains("*") ? owners + namespaces : exportTo.sorted())).removingRepeats()
    return all.filter { client in
      guard Visibility.allows(exportTo, client), directory.discovered.contains(client) else { return false }
      return hosts.isEmpty
        || hosts.contains { directory.services(named: $0).isEmpty || directory.target(of: $0, seenFrom: client).named != nil }
    }.map { Client(namespace: $0, labels: workloads[$0] ?? []) }
  }

  /// The workloads of a client whose Sidecar passes a test. The test is given a function that says whether the Sidecar admits
  /// a host of a namespace.
  func importing(_ client: Client, _ test: (@escaping (String, String) -> Bool) -> Bool) -> Client? {
    let localSidecars = sidecars(in: client.namespace)
    func hasSelector(_ sidecar: Sidecar) -> Bool { sidecar.selects([:]) != nil }
    let defaultSidecar = (localSidecars + sidecars(in: directory.rootNamespace)).first { !hasSelector($0) }
    func passes(_ sidecar: Sidecar?) -> Bool {
      test { host, namespace in
        guard let egress = sidecar?.egress, !egress.isEmpty, !client.isGateway else { return true }
        return egress.contains { Visibility.admits($0.hosts, host: host, of: namespace, client: client.namespace) }
      }
    }
    guard localSidecars.contains(where: hasSelector) else { return passes(defaultSidecar) ? client : nil }
    return client.narrowed { labels in
      passes(localSidecars.first { $0.selects(labels) == true } ?? defaultSidecar)
    }
  }

  /// Oldest first.
  private func sidecars(in namespace: String) -> [Sidecar] {
    guard directory.discovered.contains(namespace) else { return [] }
    if let cached = sidecars[namespace] { return cached }
    let stored = index.definitions(of: .scope(.sidecar, namespace)).compactMap { index[$0] }.sorted(by: StoredObject.isOlder)
    let found = stored.compactMap { item -> Sidecar? in
      if case .sidecar(let sidecar) = item.object.spec { sidecar } else { nil }
    }
    sidecars[namespace] = found
    return found
  }

  // MARK: Gateways

  /// The Gateway of either API that a VirtualService means by `namespace/name`.
  func gateway(named name: String) -> ObjectKey? { GatewayName.keys(of: name).first { index[$0] != nil } }

  /// The gateway workloads to which a VirtualService with this `exportTo` is visible.
  func clients(at gateway: ObjectKey, seeing exportTo: Set<String>) -> [Client] {
    clients(at: gateway).filter { Visibility.binds(exportTo, gatewayIn: gateway.namespace, workloadIn: $0.namespace) }
  }

  /// The gateway workloads that serve a Gateway of either API. If none is known, the place where one is expected.
  private func clients(at key: ObjectKey) -> [Client] {
    if let cached = byGateway[key] { return cached }
    let name = "\(key.namespace)/\(key.name)"
    var found: [Client] = []
    if case .gateway(let gateway)? = index[key]?.object.spec {
      let scope = GatewayScope(index)
      let isConfined = scope.isOwnNamespace || settings.teams.contains(key.namespace)
      let isOfNodes = !isConfined && Labels.match(gateway.selector, GatewayDefinition.nodeDefault.labels)
      found = gateways(named: name, otherwiseIn: isOfNodes ? GatewayDefinition.defaultNamespace : key.namespace) {
        (!isConfined || $0.namespace == key.namespace)
          && scope.selects(gateway, key, namespace: $0.namespace, labels: $0.labels)
      }
    } else if case .kubernetesGateway(let gateway)? = index[key]?.object.spec {
      let placement = GatewayAPI.Placement(gateway, key, in: index, teams: settings.teams)
      let sites = placement.serving(among: settings.gatewaySites)
      found =
        sites.isEmpty
        ? gateways(named: name) { placement.owns(namespace: $0.namespace, labels: $0.labels) }
        : Self.grouped(sites.map { ReferenceRules.Settings.Workload(namespace: $0.namespace, labels: $0.labels) }, name)
    }
    byGateway[key] = found
    return found
  }

  /// The chosen gateway workloads, as one client for each namespace.
  ///
  /// - Parameter fallback: the namespace to assume if no such workload is known yet.
  private func gateways(
    named name: String, otherwiseIn fallback: String = GatewayDefinition.defaultNamespace,
    where isChosen: (ReferenceRules.Settings.Workload) -> Bool
  ) -> [Client] {
    let chosen = settings.gateways.filter(isChosen)
    return chosen.isEmpty ? [Client(namespace: fallback, gateway: name)] : Self.grouped(chosen, name)
  }

  private static func grouped(_ gateways: [ReferenceRules.Settings.Workload], _ name: String) -> [Client] {
    Dictionary(grouping: gateways, by: \.namespace).sorted { $0.key < $1.key }.map {
      Client(namespace: $0.key, gateway: name, labels: $0.value.map(\.labels).removingRepeats())
    }
  }
}
