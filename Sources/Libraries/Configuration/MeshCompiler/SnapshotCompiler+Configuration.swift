import MeshObjects
import Primitives
import SnapshotModel

/// Changes of the configuration.
extension SnapshotCompiler {
  /// Adds or updates a configuration object.
  public mutating func put(_ object: StoredObject) {
    if object.key.kind == .namespace, discovery.namespaces.use(object.object.meta.labels, of: object.key.name) {
      applyDiscovery(to: object.key.name)
    }
    if discovery.namespaces.contains(object.key) {
      discovery.forget(object.key)
      take(object)
    } else {
      discovery.exclude(object)
      drop(object.key)
    }
  }

  public mutating func remove(_ key: ObjectKey) {
    if key.kind == .namespace, discovery.namespaces.use(nil, of: key.name) { applyDiscovery(to: key.name) }
    let wasExcluded: Bool = discovery.forget(key) != nil
    if !wasExcluded { drop(key) }
  }

  /// Updates tenant isolation, the only cluster file setting that can change while the node runs.
  public mutating func use(isolatesTenants: Bool) {
    guard base.isolatesTenants != isolatesTenants else { return }
    base.isolatesTenants = isolatesTenants
    adoptConfiguration()
  }

  /// - Parameter aliases: the cluster's other names.
  public mutating func use(trustDomain: String, aliases: Set<String>) {
    guard base.trustDomain != trustDomain || base.snapshot.workloadTLS.aliases != aliases else { return }
    base.trustDomain = trustDomain
    base.snapshot.workloadTLS.aliases = aliases
    adoptConfiguration()
  }

  public mutating func use(teams: Set<String>) {
    guard base.teams != teams else { return }
    base.teams = teams
    adoptConfiguration()
  }

  public mutating func use(guardsOfAllHosts: Set<ObjectKey>) {
    guard base.guardsOfAllHosts != guardsOfAllHosts else { return }
    base.guardsOfAllHosts = guardsOfAllHosts
    adoptConfiguration()
  }

  private mutating func take(_ object: StoredObject) {
    guard objects.put(object) else { return }
    markChanged(object.key)
    markIngresses(object.key)
    if object.key == MeshConfiguration.key { adoptConfiguration() }
  }

  private mutating func drop(_ key: ObjectKey) {
    guard objects.remove(key) else { return }
    markChanged(key)
    markIngresses(key)
    if key == MeshConfiguration.key { adoptConfiguration() }
  }

  /// Enforces the budget here too, because objects from older versions or from a rollback were never checked against it.
  mutating func applyBudget() {
    for key in objects.applyBudget() {
      markChanged(key)
      markIngresses(key)
    }
  }

  /// Drops objects that are no longer discovered, and adds newly discovered ones, in one namespace or in all.
  private mutating func applyDiscovery(to namespace: String? = nil) {
    definitions.use(discovered: discovery.namespaces)
    let excluded = objects.keys.filter { key in
      let isInScope: Bool = namespace == nil || namespace == key.namespace
      return isInScope && !discovery.namespaces.contains(key) && !madeOfIngresses.contains(key)
    }
    for key in excluded.sorted() {
      if let object = objects.written(key) { discovery.exclude(object) }
      drop(key)
    }
    let records = pool.workloads.entries.map(\.record) + pool.workloads.refused.sorted { $0.key < $1.key }.map(\.value.record)
    for record in records where !discovery.namespaces.contains(record.namespace) {
      discovery.exclude(record)
      dropWorkload(record.key)
    }
    let included = discovery.included
    for object in included.objects {
      discovery.forget(object.key)
      take(object)
    }
    for workload in included.workloads {
      discovery.forgetWorkload(workload.key)
      take(workload, key: workload.key)
    }
  }

  /// The mesh settings affect everything, so changing them discards all compiled state.
  private mutating func adoptConfiguration() {
    let configuration = MeshConfiguration.of(objects[MeshConfiguration.key]?.stored.object)
    defer { settingsFindings = configuration?.findings(underTrustDomain: base.trustDomain) ?? [] }
    if base.applying(configuration) == settings { return }
    var fresh = SnapshotCompiler(base, under: configuration, id: id)
    fresh.objects = objects
    fresh.dedicatedGateways = dedicatedGateways
    fresh.logins.stored = logins.stored
    fresh.madeOfIngresses = madeOfIngresses
    fresh.ingressesAreStale = !madeOfIngresses.isEmpty || objects.kinds.contains(.ingress)
    fresh.changedVirtualServices = Set(objects.keys.filter { $0.kind == .virtualService })
    fresh.changedDestinationRules = Set(objects.keys.filter { $0.kind == .destinationRule })
    fresh.changedDefinitions = Set(objects.keys.filter { ServiceDefinitions.kinds.contains($0.kind) })
    fresh.changedPolicies = Set(
      objects.keys.filter { [.peerAuthentication, .authorizationPolicy, .requestAuthentication].contains($0.kind) })
    // Skip a number, so that the next snapshot is not treated as an increment of the previous one.
    fresh.number = number + 1
    fresh.pool.workloads = pool.workloads
    fresh.pool.workloads.use(fresh.settings)
    fresh.pool.names = pool.names
    fresh.sharedServices = sharedServices
    fresh.sharedServices.invalidateAll()
    fresh.definitions.releases = definitions.releases
    fresh.use(allocated: definitions.allocated)
    for entry in pool.workloads.entries { fresh.markServices(of: entry.record) }
    fresh.discovery = discovery
    fresh.discovery.namespaces.selectors = fresh.settings.discoverySelectors
    let selectsAnew = fresh.discovery.namespaces.selectors != discovery.namespaces.selectors
    self = fresh
    if selectsAnew { applyDiscovery() } else { definitions.use(discovered: discovery.namespaces) }
  }

  /// Replaces all objects.
  public mutating func replace(objects new: [StoredObject]) {
    let keys = Set(new.map(\.key))
    let known = objects.keys.filter { !madeOfIngresses.contains($0) } + discovery.objects.keys
    for key in known.sorted() where !keys.contains(key) { remove(key) }
    for object in DiscoveryFilter.ordered(new) { put(object) }
  }

  /// Marks the translation of Ingresses into Istio objects as stale. Services matter because they resolve named ports.
  private mutating func markIngresses(_ key: ObjectKey) {
    let isRelevant = key.kind == .ingress || key.kind == .ingressClass || key.kind == .service || key == AdoptedClasses.key
    if isRelevant && (key.kind == .ingress || objects.kinds.contains(.ingress)) { ingressesAreStale = true }
  }

  mutating func updateIngresses() {
    ingressesAreStale = false
    let written = objects.oldestFirst([.ingress, .ingressClass, .service]).map(\.stored)
    let made = IngressRules(
      written.filter { !settings.teams.contains($0.key.namespace) }, domain: settings.domain,
      rootNamespace: settings.rootNamespace, adopted: AdoptedClasses(objects[AdoptedClasses.key]?.stored.object)
    ).objects
    let keys = Set(made.map(\.key))
    for key in madeOfIngresses.subtracting(keys).sorted() where objects.remove(key) { markChanged(key) }
    for object in made where objects.put(object) { markChanged(object.key) }
    madeOfIngresses = keys
  }

  private mutating func markChanged(_ key: ObjectKey) {
    if ResponsePolicyAttachments.kinds.contains(key.kind) { responses.isStale = true }
    if LoginAttachments.kinds.contains(key.kind) || key.kind == .requestAuthentication { logins.isStale = true }
    switch key.kind {
    case .backendTrafficPolicy: break
    case .virtualService: changedVirtualServices.insert(key)
    case .destinationRule: changedDestinationRules.insert(key)
    case .service, .serviceEntry, .workloadEntry, .endpoints, .endpointSlice: changedDefinitions.insert(key)
    case .serviceExport:
      sharedServices.set(SharedServices.Name(namespace: key.namespace, name: key.name), isExported: objects[key] != nil)
    case .sidecar: changed.insert(.sidecars)
    case .gateway: changed.insert(.gateways)
    case .secret: changed.insert(.secrets)
    case .peerAuthentication, .authorizationPolicy, .requestAuthentication: changedPolicies.insert(key)
    case .securityPolicy: break
    case .telemetry: changed.insert(.telemetry)
    case .envoyFilter, .proxyConfig, .wasmPlugin, .trafficExtension: changed.insert(.policies)
    case .httpRoute, .grpcRoute, .tlsRoute, .tcpRoute, .udpRoute: changedRoutes.insert(key)
    case .gatewayClass, .kubernetesGateway, .listenerSet, .referenceGrant, .backendTLSPolicy, .namespace:
      changed.insert(.gatewayAPI)
    case .ipAddressPool, .l2Advertisement: changed.insert(.gatewayAPI)
    case .configMap: changed.formUnion(key == GatewayScope.key ? [.gateways] : [.gatewayAPI, .policies])
    case .issuer, .clusterIssuer, .certificate: break
    // Ingresses are compiled through the Istio objects into which they are translated.
    case .workloadGroup, .serviceAccount, .ingress, .ingressClass: break
    // A Canary is compiled through its release record instead.
    case .canary: break
    }
  }
}
