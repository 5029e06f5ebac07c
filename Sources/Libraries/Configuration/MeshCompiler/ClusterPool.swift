import MeshObjects
import Primitives
import SnapshotModel

/// Builds each destination once, whoever routes to it: service × port × subset × the DestinationRule in force.
///
/// Lives over snapshots: a destination keeps its index while something leads to it, and is built again only when its
/// service, its rule or its endpoints change.
struct ClusterPool {
  /// `PassthroughCluster`: the request's own destination.
  static let passthrough: ClusterIndex = 0

  var clusters: ClusterTable
  /// What each of them is compiled from; nil for what is not.
  var inputs: [ClusterInput?] = [nil]
  /// Clusters built since `takeChangedClusters`.
  var changedClusters: Set<ClusterIndex> = []
  private(set) var catalog: ServiceCatalog
  /// What each client sees.
  var sidecars = SidecarIndex([], rootNamespace: "")
  var backendTLS = GatewayAPI.BackendTLSTable([], domain: "")
  private var credentials = ClientCredentials()
  private(set) var destinationRules: DestinationRuleIndex
  var workloads: WorkloadStore
  private let compiler: ClusterCompiler
  /// Whether the mesh compares labels of clients and endpoints wherever a rule does not say otherwise.
  private let usesClientLabels: Bool
  var byKey: [Key: ClusterIndex] = [:]
  var byService: [ServiceID: [ClusterIndex]] = [:]
  /// Addresses of names outside the mesh, as far as they are known.
  var names: [String: [String]] = [:]
  /// What stands behind each service that has clusters.
  var members: [ServiceID: (entry: ServiceCatalog.Entry, workloads: [WorkloadStore.Entry], EndpointAddresses)] = [:]
  /// Hosts whose clusters are being reconciled; nil: all.
  var reconciling: Set<String>? = []
  var used: Set<ClusterIndex> = []
  var missing: [DesiredCluster] = []
  /// Within one compilation only.
  var ruleByScope: [ScopeKey: DestinationRuleIndex.Merged?] = [:]
  var answers: [ClientScope: [DestinationQuery: DestinationAnswer]] = [:]
  var recorded: [DestinationQuery]?
  /// Counts since the beginning: clusters built, those of them that were compiled at once, and destinations resolved.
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
    /// Only where priorities depend on the client's labels.
    let clientLabels: [String: String]?
    /// Of a BackendTLSPolicy, else with the credentials that a DestinationRule names.
    let backendTLS: UpstreamTLS?
    /// Of the EnvoyFilters that select the client.
    var patches: [ClusterSetting] = []
    var isUDP = false

    /// Few differ in the rest.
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

  /// A destination as some client is led to it.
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

  /// Envoy's spelling of a destination.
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

  /// What has been called stays ready to be called.
  mutating func replace(_ index: ClusterIndex, with input: ClusterInput) {
    let isInUse = clusters.isMade(index)
    built += 1
    if isInUse { warmed += 1 }
    clusters.replace(at: index, with: input, isInUse: isInUse || input.cannotWait)
    inputs[index] = input
    changedClusters.insert(index)
  }

  // MARK: Names outside the mesh

  /// Names whose addresses are endpoints of clusters that are built, in their order.
  var namesToResolve: [String] {
    func isResolved(_ id: ServiceID) -> Bool { byService[id] != nil && catalog.index(of: id).map(catalog.isAlias) == false }
    let needed = catalog.byResolvedName.filter { $0.value.contains(where: isResolved) }.keys.sorted()
    guard needed.count > CompilerLimits.resolvedNamesMax else { return needed }
    // The names of older services keep their places.
    let aged: [(created: UInt64, name: String)] = needed.map { name in
      let ages = (catalog.byResolvedName[name] ?? []).compactMap { catalog.index(of: $0) }.map { catalog.entries[$0].created }
      return (ages.min() ?? .max, name)
    }
    return aged.sorted { $0 < $1 }.prefix(CompilerLimits.resolvedNamesMax).map(\.name).sorted()
  }

  /// Takes the addresses of names. Returns the services whose endpoints they are.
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

  /// Tells the clusters of a service its index, which may be that of one that has gone.
  private mutating func renumber(_ service: Int) {
    for index in byService[catalog.entries[service].id] ?? [] {
      guard let input = inputs[index], input.service != service else { continue }
      let moved = input.moved(to: service)
      clusters.renumber(at: index, service: service, moved)
      inputs[index] = moved
      changedClusters.insert(index)
    }
  }

  /// Returns the hosts and wildcards whose rules are other than they were.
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

  /// What is found out for one compilation is not kept for the next.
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

  /// The services that have the names of these as endpoints.
  private func naming(_ services: some Sequence<ServiceID>) -> Set<ServiceID> {
    catalog.byResolvedName.isEmpty ? [] : Set(services.flatMap { catalog.byResolvedName[$0.host] ?? [] })
  }

  /// Clusters built or moved since the last call, sorted.
  mutating func takeChangedClusters() -> [ClusterIndex] {
    defer { changedClusters = [] }
    return changedClusters.sorted()
  }
}
