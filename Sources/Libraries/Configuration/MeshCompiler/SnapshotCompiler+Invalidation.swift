import MeshObjects
import SnapshotModel

/// What a change invalidates.
extension SnapshotCompiler {
  /// Updates the services implied by workload registrations that have changed.
  mutating func updateImplied() {
    if changed.contains(.gateways) { changedServiceNames.insert(DefaultGatewayService.name) }
    if changed.contains(.gatewayAPI) { changedServiceNames.formUnion(gatewayServiceNames) }
    for name in changedServiceNames {
      let workloads = pool.workloads.indices(named: name).map { pool.workloads.entries[$0] }
      // The service of dedicated gateway workloads takes its settings from the `infrastructure` of the Gateway that they serve.
      let servedGateway = workloads.map(\.record).filter { $0.isGateway && GatewayLabels.isNamed($0.labels) }
        .compactMap { $0.labels[GatewayLabels.gatewayName] }.min()
      if servedGateway == nil { gatewayServiceNames.remove(name) } else { gatewayServiceNames.insert(name) }
      let written = servedGateway.flatMap {
        infrastructure(of: ObjectKey(kind: .kubernetesGateway, namespace: name.namespace, name: $0))
      }
      var entry = ServiceCatalog.implied(name, by: workloads, written, settings)
      if entry == nil, name == DefaultGatewayService.name {
        entry = DefaultGatewayService.entry(&objects, pool.workloads, settings)
      }
      definitions.imply(name, as: entry)
    }
    changedServiceNames = []
  }

  private func infrastructure(of key: ObjectKey) -> GatewayAPI.Infrastructure? {
    guard let object = objects[key]?.stored.object, case .kubernetesGateway(let gateway) = object.spec else { return nil }
    return GatewayAPI.Placement(gateway, key, of: object) { objects[$0]?.stored.object }.infrastructure
  }

  /// Applies changed objects other than VirtualServices, and returns what they invalidate.
  mutating func updateSources() -> Invalidation {
    defer {
      changed = []
      changedDestinationRules = []
      changedRoutes = []
    }
    var invalidation = Invalidation.nothing
    let haveDefinitionsChanged = !changedDefinitions.isEmpty
    let patterns = changedDestinationRules.isEmpty ? [] : pool.update(destinationRules: changedDestinationRules, objects)
    let isCatalogStale: Bool = definitions.hasChanges || sharedServices.hasChanges || haveDefinitionsChanged
    let services: Set<Int> = isCatalogStale ? updateCatalog(&invalidation) : []
    // Match against the updated catalog, because a rule may arrive together with its service.
    if !patterns.isEmpty { invalidation.add(hosts: pool.catalog.hosts(coveredBy: patterns)) }
    if changed.contains(.sidecars) { updateSidecars(&invalidation) }
    if changed.contains(.policies) {
      routePatches = PatchCompiler(
        objects.oldestFirst([.envoyFilter, .configMap]).map(\.stored), selection: PolicySelection(settings))
    }
    if !changed.isDisjoint(with: [.policies, .secrets]) {
      let old = filters
      filters = FilterCompiler(&objects, patches)
      // A filter that may call services has a cluster for each of them, and only a full reconciliation removes those.
      if filters.dropsCallers(of: old) { invalidation = .all }
    }
    if changed.contains(.telemetry) { telemetry.use(objects.oldestFirst(.telemetry)) }
    access.update(changedPolicies, objects)
    if !changedPolicies.isEmpty || changed.contains(.gatewayAPI) {
      access.use(pool.catalog, objects)
    } else if changed.contains(.catalog) {
      access.use(pool.catalog, objects, changedAt: services)
    }
    changedPolicies = []
    if !changed.isDisjoint(with: [.gateways, .secrets]) {
      gatewayObjects = objects.oldestFirst([.gateway, .secret]).map(\.stored)
      if let scope = objects[GatewayScope.key] { gatewayObjects.append(scope.stored) }
      invalidation.gateways = true
    }
    if changed.contains(.secrets) {
      pool.use(credentials: ClientCredentials(objects.oldestFirst(.secret).map(\.stored)))
      invalidation.add(hosts: pool.catalog.hosts(coveredBy: pool.destinationRules.hostsWithCredentials))
    }
    // `invalidation.hosts` is nil if all hosts are invalid.
    let areNamedHostsChanged = invalidation.hosts.map { gatewayAPI?.namedHosts.isDisjoint(with: $0) == false } ?? true
    let areServicesConcerned = haveDefinitionsChanged || (changed.contains(.catalog) && areNamedHostsChanged)
    let areObjectsConcerned = !changedRoutes.isEmpty || !changed.isDisjoint(with: [.gateways, .secrets, .gatewayAPI])
    if areServicesConcerned || areObjectsConcerned { updateGatewayAPI(&invalidation) }
    return invalidation
  }

  /// Invalidates destinations that a Sidecar hides, since they have clusters only while a VirtualService routes to them.
  func invalidateHiddenDestinations(of edited: [VirtualServiceIndex.Entry], _ invalidation: inout Invalidation) {
    guard !sidecars.isEmpty, !edited.isEmpty else { return }
    let scoped = routes.clients.compactMap { client in sidecars.scope(of: client).map { (client.namespace, $0) } }
    var hidden: Set<String> = []
    for host in Set(edited.flatMap { $0.meshDestinations(domain: settings.domain) }) {
      for (namespace, scope) in scoped {
        guard let index = pool.catalog.index(ofHost: host, seenFrom: namespace) else { continue }
        let service = pool.catalog.entries[index].service
        if !scope.admits(service.host, namespace: service.namespace) { hidden.insert(service.host) }
      }
    }
    invalidation.add(hosts: pool.catalog.withAliases(hidden))
  }

  /// A changed Sidecar invalidates, for the workloads that it selects, the hosts that become visible or hidden.
  private mutating func updateSidecars(_ invalidation: inout Invalidation) {
    let updated = SidecarIndex(objects.oldestFirst(.sidecar), rootNamespace: settings.rootNamespace, teams: settings.teams)
    for client in routes.clients where !updated.agrees(with: sidecars, on: client) {
      let oldScope = sidecars.scope(of: client)
      let newScope = updated.scope(of: client)
      let shownOrHidden = pool.catalog.entries.lazy.map(\.service).filter { service in
        let wasVisible = oldScope?.admits(service.host, namespace: service.namespace) ?? true
        let isVisible = newScope?.admits(service.host, namespace: service.namespace) ?? true
        return wasVisible != isVisible
      }
      let routed = [oldScope, newScope].map { scope in
        Set(VisibleVirtualServices(index: virtualServices, client: client, scope: scope).destinations(among: nil))
      }
      let hosts = routed[0].symmetricDifference(routed[1]).union(shownOrHidden.map(\.host))
      invalidation.hostsByClient[client] = pool.catalog.withAliases(hosts)
    }
    sidecars = updated
    pool.use(sidecars: updated)
  }

  /// Rebuilds the Gateway API topology, and invalidates the gateways and whatever else it decides.
  private mutating func updateGatewayAPI(_ invalidation: inout Invalidation) {
    let isUsed = objects.kinds.contains { $0.group == GatewayAPI.group }
    if !isUsed && gatewayAPI == nil { return }
    let former = (topology: gatewayAPI, backendTLS: pool.backendTLS)
    let unread: [ObjectKind] = [.virtualService, .destinationRule, .authorizationPolicy, .securityPolicy, .envoyFilter]
    let relevant = objects.oldestFirst(objects.kinds.subtracting(unread)).map(\.stored)
    gatewayAPI =
      isUsed
      ? GatewayAPI.Topology(objects: relevant, services: pool.catalog.services, domain: settings.domain, teams: settings.teams)
      : nil
    pool.use(
      backendTLS: GatewayAPI.BackendTLSTable(
        gatewayAPI?.policies ?? [], gatewayAPI?.backendCertificates ?? [:], domain: settings.domain))
    invalidation.gateways = true
    // Changed routes are in `changedRoutes`, not in `changed`.
    let areRoutesAlone = changed.subtracting([.policies, .telemetry]).isEmpty
    if !areRoutesAlone { invalidation.routeRules = true }
    invalidation.add(hosts: pool.catalog.withAliases(pool.backendTLS.hosts(differingFrom: former.backendTLS)))
    for topology in [former.topology, gatewayAPI].compactMap(\.self) {
      let isConcerned = topology.meshAttachments.values.joined().contains {
        !areRoutesAlone || changedRoutes.contains(topology.routes[$0.route].key)
      }
      // Routes of services do not record their destinations.
      if isConcerned { invalidation = .all }
    }
  }

  /// Finds the Gateways that have gateways of their own, on any node, running or down. Returns whether they have changed.
  mutating func updateOwningGateways() -> Bool {
    var found: Set<ObjectKey> = []
    for (key, placement) in gatewayAPI?.placements ?? [:] {
      // A gateway counts from its start, which is before the Raft log has its dedication.
      let labelled = pool.workloads.indices(in: key.namespace, selector: [GatewayLabels.gatewayName: key.name])
      let isRunning = labelled.contains {
        placement.owns(namespace: key.namespace, labels: pool.workloads.entries[$0].record.labels)
      }
      if isRunning || dedicatedGateways.contains(key) { found.insert(key) }
    }
    defer { owningGateways = found }
    return found != owningGateways
  }

  /// Returns the catalog indices whose entry was replaced or removed.
  private mutating func updateCatalog(_ invalidation: inout Invalidation) -> Set<Int> {
    definitions.update(changedDefinitions, objects, pool.catalog, settings)
    changedDefinitions = []
    changed.insert(.catalog)
    let isFirst = pool.catalog.entries.isEmpty
    let updates: [ServiceCatalog.Update] = sharedServices.extend(
      definitions.takeUpdates(), &definitions, pool.catalog, settings)
    let changes = pool.use(services: updates)
    fronts.invalidate(changes, isFirst: isFirst, pool.catalog, pool.workloads)
    dns.changedServices.formUnion(changes.entries.map(\.id))
    invalidation.add(hosts: changes.hosts)
    invalidation.renamed = changes.renamed
    // A gateway's Service determines the ports that it opens, so a changed Service may affect gateways.
    let gateways = pool.workloads.local.values.map { pool.workloads.entries[$0].record }.filter(\.isGateway)
    if gateways.contains(where: { gateway in changes.entries.contains { EndpointCompiler.selects($0, gateway) } }) {
      invalidation.gateways = true
    }
    return changes.indices
  }
}
