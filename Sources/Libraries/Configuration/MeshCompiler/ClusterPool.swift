import MeshObjects
import Primitives
import SnapshotModel

/// Builds one upstream cluster for each destination, shared by all routes to it. A destination is a combination of service,
/// port, subset and the DestinationRule in force.
///
/// The pool persists from one snapshot to the next. A cluster stays in the pool while some route refers to it, and is rebuilt
/// only when its service, its rule or its endpoints change. Its index changes only if it is moved into the place of a removed
/// cluster.
struct ClusterPool {
  /// `PassthroughCluster`: the request's own destination.
  static let passthrough: ClusterIndex = 0

  var clusters: ClusterTable
  /// The input of each cluster, or nil for a cluster that is not compiled from one.
  var inputs: [ClusterInput?] = [nil]
  /// Clusters built since `takeChangedClusters`.
  var changedClusters: Set<ClusterIndex> = []
  private(set) var catalog: ServiceCatalog
  /// The Sidecar resources, which determine the services visible to each client.
  var sidecars = SidecarIndex([], rootNamespace: "")
  var backendTLS = GatewayAPI.BackendTLSTable([], domain: "")
  private var credentials = ClientCredentials()
  private(set) var destinationRules: DestinationRuleIndex
  var workloads: WorkloadStore
  private let compiler: ClusterCompiler
  /// Whether the mesh's default locality settings rank endpoints by the client's labels.
  private let usesClientLabels: Bool
  var byKey: [Key: ClusterIndex] = [:]
  var byService: [ServiceID: [ClusterIndex]] = [:]
  /// The DNS results received so far for external host names.
  var names: [String: [String]] = [:]
  /// The catalog entry and workloads of each service that has clusters.
  var members: [ServiceID: (entry: ServiceCatalog.Entry, workloads: [WorkloadStore.Entry], EndpointAddresses)] = [:]
  /// Hosts whose clusters are being reconciled; nil: all.
  var reconciling: Set<String>? = []
  /// While reconciling: the clusters that clients have required, and the required ones whose creation is deferred.
  var used: Set<ClusterIndex> = []
  var missing: [DesiredCluster] = []
  /// A cache of DestinationRule lookups, valid for one compilation.
  var ruleByScope: [ScopeKey: DestinationRuleIndex.Merged?] = [:]
  var answers: [ClientScope: [DestinationQuery: DestinationAnswer]] = [:]
  /// The destinations resolved inside `recording`, and nil outside of it.
  var recorded: [DestinationQuery]?
  /// Running totals of the clusters built, the clusters compiled eagerly, and the destinations resolved.
  private(set) var built = 0
  private(set) var warmed = 0
  var destinationQueries = 0
  private(set) var servicesIndexed = 0
  /// Services that have left the catalog and still have clusters, until those are reconciled.
  var departed: Set<ServiceID> = []

  struct Key: Hashable {
    let service: ServiceID
    let port: UInt16
    let subset: String?
    let rule: String?
    /// The client's labels, set only if endpoint priorities depend on them.
    let clientLabels: [String: String]?
    /// The TLS settings from a BackendTLSPolicy, or else from a DestinationRule's credentials.
    let backendTLS: UpstreamTLS?
    /// The cluster settings from the EnvoyFilters that select the client.
    var patches: [ClusterSetting] = []
    var isUDP = false

    /// Hashes only some fields, because few keys differ in the others.
    func hash(into hasher: inout Hasher) {
      hasher.combine(service.host)
      hasher.combine(port)
      hasher.combine(subset)
    }
  }
  struct ScopeKey: Hashable {
    let service: Int
    let client: ClientScope
  }

  /// A cluster that some client needs.
  struct DesiredCluster {
    let key: Key
    let rule: DestinationRuleIndex.Merged?
    let client: ClientScope
    let service: Int
  }

  init(workloads: WorkloadStore, settings: MeshSettings) {
    catalog = ServiceCatalog(teams: settings.teams)
    destinationRules = DestinationRuleIndex(settings: settings)
    self.workloads = workloads
    compiler = ClusterCompiler(settings: settings)
    usesClientLabels = !settings.clientLabelKeys.isEmpty
    clusters = ClusterTable([compiler.passthrough])
    changedClusters = [Self.passthrough]
  }

  /// The cluster's name in Envoy's format.
  static func name(host: String, port: UInt16, subset: String?, isUDP: Bool = false) -> String {
    "outbound|\(port)\(isUDP ? "/udp" : "")|\(subset ?? "")|\(host)"
  }

  func desired(
    _ service: Int, port servicePort: Service.Port, _ subset: DestinationRule.Subset?, _ rule: DestinationRuleIndex.Merged?,
    _ client: ClientScope
  ) -> DesiredCluster {
    let entry = catalog.entries[service]
    let key = Key(
      service: entry.id, port: servicePort.number, subset: subset?.name, rule: rule?.name,
      clientLabels: usesClientLabels || rule?.usesClientLabels == true ? client.labels : nil,
      backendTLS: backendTLS.tls(of: entry.service, portName: servicePort.name, by: client.gateway)
        ?? credentials.tls(
          TrafficPolicyCompiler.blocks(rule, subset: subset, port: servicePort.number).tls, of: rule, client: client,
          entryNames: entry.subjectAltNames),
      patches: client.clusterSettings(for: Self.name(host: entry.service.host, port: servicePort.number, subset: subset?.name)))
    return DesiredCluster(key: key, rule: rule, client: client, service: service)
  }

  func desired(_ service: Int, udpPort: UInt16, _ rule: DestinationRuleIndex.Merged?, _ client: ClientScope) -> DesiredCluster {
    let key = Key(
      service: catalog.entries[service].id, port: udpPort, subset: nil, rule: rule?.name,
      clientLabels: usesClientLabels || rule?.usesClientLabels == true ? client.labels : nil, backendTLS: nil, isUDP: true)
    return DesiredCluster(key: key, rule: rule, client: client, service: service)
  }

  mutating func add(_ desired: DesiredCluster) -> ClusterIndex {
    let index = clusters.count
    built += 1
    let input = input(of: desired)
    clusters.append(input, isInUse: input.cannotWait)
    inputs.append(input)
    changedClusters.insert(index)
    used.insert(index)
    byKey[desired.key] = index
    byService[desired.key.service, default: []].append(index)
    return index
  }

  mutating func input(of desired: DesiredCluster) -> ClusterInput {
    input(desired.key, catalog.entries[desired.service], desired.rule, desired.client, service: desired.service)
  }

  mutating func input(
    _ key: Key, _ entry: ServiceCatalog.Entry, _ rule: DestinationRuleIndex.Merged?, _ client: ClientScope, service: Int?
  ) -> ClusterInput {
    let behind: [WorkloadStore.Entry]
    let addresses: EndpointAddresses
    if let known = members[entry.id], known.entry === entry {
      (_, behind, addresses) = known
    } else {
      behind = workloads.membersWithCanary(of: entry) + workloads.importedMembers(of: entry)
      addresses = endpointAddresses(of: entry)
      members[entry.id] = (entry, behind, addresses)
    }
    return ClusterInput(
      key: key, entry: entry, rule: rule, client: client, service: service, members: behind, addresses: addresses,
      compiler: compiler)
  }

  /// Looks up what the addresses of a service's configured endpoints stand for: DNS results, mesh workloads or other services.
  private func endpointAddresses(of entry: ServiceCatalog.Entry) -> EndpointAddresses {
    var found = EndpointAddresses()
    for name in entry.resolvedNames { found.names[name] = names[name] }
    for address in entry.memberAddresses {
      let all = workloads.entries(at: address)
      let namespace = entry.service.namespace
      found.members[address] = catalog.teams.contains(namespace) ? all.filter { $0.record.namespace == namespace } : all
    }
    guard case .entry = entry.source else { return found }
    for name in entry.resolvedNames {
      guard let named = catalog.byHost[name]?.lazy.map({ catalog.entries[$0] }).first(where: \.selectsWorkloads) else {
        continue
      }
      found.services[name] = (named, workloads.members(of: named), endpointAddresses(of: named))
    }
    return found
  }

  /// Replaces a cluster, compiling the new one eagerly if the old one was in use.
  mutating func replace(_ index: ClusterIndex, with input: ClusterInput) {
    let isInUse = clusters.isMade(index)
    built += 1
    if isInUse { warmed += 1 }
    clusters.replace(at: index, with: input, isInUse: isInUse || input.cannotWait)
    inputs[index] = input
    changedClusters.insert(index)
  }

  // MARK: Names outside the mesh

  /// The DNS names that must be resolved to supply the endpoints of existing clusters.
  var namesToResolve: [String] {
    func isResolved(_ id: ServiceID) -> Bool { byService[id] != nil && catalog.index(of: id).map(catalog.isAlias) == false }
    let needed = catalog.byResolvedName.filter { $0.value.contains(where: isResolved) }.keys.sorted()
    guard needed.count > CompilerLimits.resolvedNamesMax else { return needed }
    // Over the limit, keep the names of the oldest services.
    let aged: [(created: UInt64, name: String)] = needed.map { name in
      let ages = (catalog.byResolvedName[name] ?? []).compactMap { catalog.index(of: $0) }.map { catalog.entries[$0].created }
      return (ages.min() ?? .max, name)
    }
    return aged.sorted { $0 < $1 }.prefix(CompilerLimits.resolvedNamesMax).map(\.name).sorted()
  }

  /// Stores DNS results, and returns the services whose endpoints they are.
  mutating func use(names: [String: [String]]) -> Set<ServiceID> {
    let old = self.names
    if names == old { return [] }
    self.names = names
    let changed = Set(names.keys).union(old.keys).filter { names[$0] != old[$0] }
    return Set(changed.flatMap { catalog.byResolvedName[$0] ?? [] })
  }

  // MARK: Over snapshots

  mutating func use(services updates: [ServiceCatalog.Update]) -> ServiceCatalog.Changes {
    let changes = catalog.update(updates)
    forgetAnswers()
    servicesIndexed += changes.indices.count
    for (id, entry) in updates where entry == nil && byService[id] != nil { departed.insert(id) }
    for service in changes.indices where service < catalog.entries.count { renumber(service) }
    rebuild(naming(changes.entries.filter(\.selectsWorkloads).map(\.id)))
    return changes
  }

  /// Updates the service index in a service's clusters. The index may be reused from a removed service.
  private mutating func renumber(_ service: Int) {
    for index in byService[catalog.entries[service].id] ?? [] {
      guard let input = inputs[index], input.service != service else { continue }
      let moved = input.moved(to: service)
      clusters.renumber(at: index, service: service, moved)
      inputs[index] = moved
      changedClusters.insert(index)
    }
  }

  /// Returns the hosts and wildcards whose rules have changed.
  mutating func update(destinationRules changed: Set<ObjectKey>, _ objects: ConfigStore) -> Set<String> {
    defer { forgetAnswers() }
    return destinationRules.update(changed, objects)
  }

  mutating func use(sidecars: SidecarIndex) {
    self.sidecars = sidecars
    forgetAnswers()
  }

  mutating func use(backendTLS: GatewayAPI.BackendTLSTable) {
    self.backendTLS = backendTLS
    forgetAnswers()
  }

  mutating func use(credentials: ClientCredentials) {
    self.credentials = credentials
    forgetAnswers()
  }

  /// Clears the caches that are valid for only one compilation.
  mutating func forgetAnswers() {
    ruleByScope = [:]
    answers = [:]
  }

  /// Builds the clusters of services whose endpoints have changed.
  mutating func rebuild(_ services: Set<ServiceID>) {
    for service in services.union(naming(services)) {
      members[service] = nil
      for index in byService[service] ?? [] {
        guard let old = inputs[index] else { continue }
        replace(index, with: input(old.key, old.entry, old.rule, old.client, service: old.service))
      }
    }
  }

  /// Returns the services that use these services' host names as endpoints.
  private func naming(_ services: some Sequence<ServiceID>) -> Set<ServiceID> {
    catalog.byResolvedName.isEmpty ? [] : Set(services.flatMap { catalog.byResolvedName[$0.host] ?? [] })
  }

  /// Clusters built or moved since the last call, sorted.
  mutating func takeChangedClusters() -> [ClusterIndex] {
    defer { changedClusters = [] }
    return changedClusters.sorted()
  }
}
