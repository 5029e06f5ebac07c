import MeshObjects
import Primitives
import SnapshotModel

extension MeshSnapshot {
  /// Compiles this node's view of the configuration and the registry from scratch. Equal inputs yield snapshots that behave the
  /// same on every node.
  ///
  /// The findings report configuration that has no effect, such as shadowed hosts, conflicting ports and missing destinations.
  public static func compile(
    revision: UInt64, registryVersion: UInt64, objects: [StoredObject], workloads: [WorkloadRecord], settings: MeshSettings
  ) -> (snapshot: MeshSnapshot, findings: [Finding]) {
    var compiler = SnapshotCompiler(settings: settings)
    compiler.replace(objects: objects)
    compiler.replace(workloads: workloads)
    return compiler.compile(revision: revision, registryVersion: registryVersion)
  }
}

/// Compiles snapshots incrementally, reusing whatever a change does not affect.
///
/// Pass in the changes, then call `compile`. Two compilers that reach the same state through different sequences of changes
/// produce snapshots that behave the same. Only the order of clusters and workloads may differ.
public struct SnapshotCompiler: Sendable {
  /// `base` holds the node's start-up settings, and `settings` adds the MeshConfig to them.
  @Shared var base: MeshSettings
  @Shared var settings: MeshSettings
  var settingsFindings: [Finding] = []
  let id: UInt64
  var number: UInt64 = 0

  var objects: ConfigStore
  var discovery = DiscoveryFilter()
  var changed = Changed.first
  /// The Istio objects that were generated from Ingresses.
  var madeOfIngresses: Set<ObjectKey> = []
  var ingressesAreStale = false
  var changedVirtualServices: Set<ObjectKey> = []
  var changedDestinationRules: Set<ObjectKey> = []
  /// The changed Gateway API routes.
  var changedRoutes: Set<ObjectKey> = []
  /// The changed objects that define services or their endpoints.
  var changedDefinitions: Set<ObjectKey> = []
  /// The changed security policies.
  var changedPolicies: Set<ObjectKey> = []

  /// Services whose endpoints have changed.
  var changedServices: Set<ServiceID> = []
  var changedServiceNames: Set<WorkloadStore.ServiceName> = []
  /// The services of dedicated gateway workloads, which depend on their Gateway's `infrastructure`.
  var gatewayServiceNames: Set<WorkloadStore.ServiceName> = []

  var definitions: ServiceDefinitions
  var sharedServices = SharedServices()
  private(set) var virtualServices: VirtualServiceIndex
  var sidecars: SidecarIndex
  var access: AccessCompiler
  var keys = KeyServerCompiler()
  var logins = LoginCompiler()
  var telemetry: TelemetryCompiler
  var routePatches = PatchCompiler()
  var patches: PatchIndex { routePatches.index }
  var filters = FilterCompiler()
  var dns = NameCompiler()
  var responses = ResponsePolicyCompiler()
  /// nil while there is no object of the Gateway API.
  var gatewayAPI: GatewayAPI.Topology?
  var gatewayObjects: [StoredObject] = []
  /// The Gateways that the Raft log dedicates to gateways of their own.
  public var dedicatedGateways: Set<ObjectKey> = []
  var owningGateways: Set<ObjectKey> = []
  /// The upstream clusters. The pool is also the sole owner of the workloads, so that updates avoid copy-on-write.
  var pool: ClusterPool
  var fronts = WorkloadFronts()
  var routes = CompiledRoutes()
  private let compiler: RouteCompiler

  private var local: [LocalClient] = []
  /// The work counters of the latest compilation.
  public private(set) var work = CompileWork()

  struct Changed: OptionSet {
    let rawValue: UInt8
    /// Services and their manually configured endpoints.
    static let catalog = Changed(rawValue: 1)
    static let sidecars = Changed(rawValue: 2)
    static let gateways = Changed(rawValue: 4)
    static let secrets = Changed(rawValue: 8)
    /// Gateway API objects, and the objects that only they refer to.
    static let gatewayAPI = Changed(rawValue: 16)
    /// Policies that select workloads. Every snapshot reapplies them to the local workloads, and no route depends on them.
    static let policies = Changed(rawValue: 32)
    static let telemetry = Changed(rawValue: 64)
    static let first: Changed = [.catalog, .sidecars, .gateways, .secrets, .gatewayAPI, .policies, .telemetry]
  }

  /// - Parameter id: tells this compiler from others of the process; see `SnapshotChanges`.
  public init(settings: MeshSettings, id: UInt64 = 0) { self.init(settings, under: nil, id: id) }

  init(_ base: MeshSettings, under configuration: MeshConfiguration?, id: UInt64) {
    let settings = base.applying(configuration)
    self.base = base
    self.settings = settings
    self.id = id
    definitions = ServiceDefinitions(domain: settings.domain)
    objects = ConfigStore(domain: settings.domain)
    virtualServices = VirtualServiceIndex(settings: settings)
    sidecars = SidecarIndex([], rootNamespace: settings.rootNamespace)
    access = AccessCompiler(settings: settings)
    telemetry = TelemetryCompiler(settings: settings)
    pool = ClusterPool(workloads: WorkloadStore(settings: settings), settings: settings)
    compiler = RouteCompiler(settings: settings)
  }

  /// Compiles a snapshot, and returns it with findings about configuration that has no effect.
  public mutating func compile(revision: UInt64, registryVersion: UInt64) -> (snapshot: MeshSnapshot, findings: [Finding]) {
    let before = CompileWork(pool, routes)
    updateKeptParts()
    number += 1
    work = CompileWork(pool, routes).since(before)
    let workloads = pool.workloads
    // Build this node's workloads anew, and apply each kind of policy to them and to a copy of the gateway listeners.
    var (own, inbound, conflicts) = localWorkloads()
    var gateways = routes.gateways.listeners
    var leaving = access.apply(to: &own, &gateways, workloads, pool.catalog)
    telemetry.apply(to: &own, gateways, workloads, pool.catalog)
    routePatches.apply(to: &own, &gateways, local, objects, &pool)
    filters.apply(to: &own, gateways, local, objects, &pool)
    let listenerPatches = ListenerPatchCompiler(index: patches)
    var listenerFindings = listenerPatches.apply(to: &own, &gateways, workloads)
    listenerFindings += AnnotatedListeners(placements: gatewayAPI?.placements ?? [:]).apply(to: &gateways)
    // The mesh's settings go first, so that a Gateway's own and those of patches replace them.
    for index in gateways.indices { gateways[index].settings.insert(contentsOf: settings.snapshot.proxy.gatewaySlashes, at: 0) }
    responses.apply(to: &gateways, &objects, gatewayAPI, teams: settings.teams) { [own, settings] local in
      GatewaySite(workloads.entries[own[local].workload].record, hosts: [settings.localAddress])
    }
    logins.update(&objects, settings)
    ExposedListeners(objects: objects, topology: gatewayAPI, logins: logins.attachments).apply(to: &gateways)
    listenerFindings += logins.apply(to: &gateways, objects, gatewayAPI, settings) {
      workloads.entries[own[$0.localWorkload].workload].record
    }
    var shared = settings.snapshot
    shared.meshHop = listenerPatches.meshHop
    shared.secretParameters = logins.secretParameters
    shared.metricReceivers = telemetry.metricReceivers
    pool.findCalledServices(for: &own, gateways, &leaving, local, metrics: shared.metricReceivers, domain: settings.domain)
    keys.update(
      access.tokenRules, callers: { [local] in KeyServerCompiler.Verifier.all(own, local, gateways, leaving: leaving) },
      settings,
      &pool)
    let snapshot = MeshSnapshot(
      revision: revision, registryVersion: registryVersion, settings: shared, services: pool.catalog.services,
      addressless: pool.catalog.addressless, names: dns.names(for: local, sidecars, hasClusterSet: !sharedServices.isEmpty),
      clusters: pool.clusters, workloads: workloads.table, outbound: routes.tables, localWorkloads: own,
      gateways: gateways, tcp: routes.tcp, inbound: inbound, sharing: fronts.sharing, leaving: leaving,
      changes: SnapshotChanges(compiler: id, number: number, clusters: pool.takeChangedClusters()))
    return (snapshot, allFindings(workloads, conflicts: conflicts, listenerFindings: listenerFindings))
  }

  /// Brings the services, clusters, routes and DNS names up to date. They are kept from one compilation to the next.
  private mutating func updateKeptParts() {
    applyBudget()
    if ingressesAreStale { updateIngresses() }
    updateImplied()
    pool.rebuild(changedServices)
    dns.changedServices.formUnion(changedServices)
    changedServices = []
    let wereLocal = local
    let edited = changedVirtualServices.isEmpty ? [] : virtualServices.update(changedVirtualServices, objects)
    changedVirtualServices = []
    var invalidation = updateSources()
    fronts.settle(pool.catalog, pool.workloads)
    invalidateHiddenDestinations(of: edited, &invalidation)
    local = locals()
    invalidation.workloads = !local.elementsEqual(wereLocal) { $0.routesAlike($1) }
    if !local.filter(\.isGateway).elementsEqual(wereLocal.filter(\.isGateway), by: { $0.routesAlike($1) }) {
      invalidation.gateways = true
    }
    if updateOwningGateways() { invalidation.gateways = true }
    updateRoutes(edited, invalidation)
    dns.update(pool.catalog, pool.workloads, objects, allocated: definitions.allocated, domain: settings.domain)
  }

  private func allFindings(_ workloads: WorkloadStore, conflicts: [Finding], listenerFindings: [Finding]) -> [Finding] {
    let refused = workloads.refused.keys.sorted().compactMap { workloads.refused[$0]?.why }
    let found =
      objects.budget.findings + settingsFindings + discovery.findings + refused + definitions.findings
      + virtualServices.findings
      + pool.destinationRules.findings + routes.findings(teams: settings.teams) + conflicts
    return (found + routePatches.findings + responses.findings + logins.findings + listenerFindings).removingRepeats()
  }

  private mutating func updateRoutes(_ edited: [VirtualServiceIndex.Entry], _ invalidation: Invalidation) {
    let sources = RouteSources(
      settings: settings, compiler: compiler, virtualServices: virtualServices, sidecars: sidecars, gatewayAPI: gatewayAPI,
      gatewayObjects: gatewayObjects, owningGateways: owningGateways)
    routes.update(&local, edited, invalidation, sources, pool: &pool)
    pool.forgetAnswers()
  }

  /// Workloads of this node in the order of their keys.
  private func locals() -> [LocalClient] {
    let labelKeys = virtualServices.clientLabelKeys.union(pool.destinationRules.clientLabelKeys).union(sidecars.clientLabelKeys)
      .union(settings.clientLabelKeys)
    let workloads = pool.workloads
    return workloads.local.keys.sorted().compactMap { key in
      guard let index = workloads.local[key] else { return nil }
      let record = workloads.entries[index].record
      // Workloads that no rule tells apart share one route table.
      let scope = ClientScope(
        namespace: record.namespace, labels: record.labels.filter { labelKeys.contains($0.key) },
        isGateway: record.isGateway, clusterPatches: patches.clusterPatches(for: record))
      var client = LocalClient(
        key: key, scope: scope, isGateway: record.isGateway, labels: record.labels, ports: record.ports)
      for (index, egress) in (sidecars.scope(of: scope)?.sidecar.egress ?? []).enumerated() where egress.opensListener {
        var own = scope
        own.egress = index
        client.egress.append(LocalClient.Egress(egress: index, scope: own))
      }
      return client
    }
  }

  private func localWorkloads() -> ([LocalWorkload], inbound: [Cluster], findings: [Finding]) {
    let inbound = InboundCompiler(
      sidecars: sidecars, rules: pool.destinationRules, services: pool.catalog.services, settings: settings)
    let compiler = LocalWorkloadCompiler(
      workloads: pool.workloads, catalog: pool.catalog, sidecars: sidecars, inbound: inbound,
      routes: routes, exported: sharedServices.exported, settings: settings)
    return compiler.compile(local)
  }

  /// The ports that a gateway could not open because another gateway on this node has them, as of the last compilation.
  public var displacedPorts: [DisplacedPort] { routes.gateways.displacedPorts }
  public var gatewayVIPs: [GatewayVIP] { gatewayAPI?.gatewayVIPs ?? [] }

  /// The services that a namespace sees.
  public func services(seenFrom namespace: String) -> [Service] {
    pool.catalog.visible(from: namespace).map { pool.catalog.entries[$0].service }
  }

  /// Returns the access policies of the workload `<namespace>/<name>@<node>`, which may be on any node.
  ///
  /// - Parameter service: the called service, as an index into the snapshot's services.
  public func access(toWorkload key: String, as service: Int?) -> AccessPolicies {
    pool.workloads.record(key).map { access.policies(of: $0, as: service, in: pool.catalog) } ?? AccessPolicies()
  }

  /// What policies would forbid if the workload were running.
  public func restriction(of record: WorkloadRecord) -> Restriction {
    let policies = ([nil] + pool.catalog.services(of: record)).map { access.policies(of: record, as: $0, in: pool.catalog) }
    let scope = sidecars.scope(of: ClientScope(namespace: record.namespace, labels: record.labels))
    return Restriction(
      ports: policies.reduce(.empty) { $0.union($1.restrictedPorts) }, isRegistryOnly: !settings.allowsAny(within: scope))
  }

  public var hasDefaultDeny: Bool { access.hasDefaultDeny }

  /// The patches of the workload `<namespace>/<name>@<node>`, whatever node that is.
  public func patches(ofWorkload key: String) -> WorkloadPatches? {
    pool.workloads.record(key).flatMap { routePatches.patches(of: $0, [], objects, pool.catalog) }
  }
}
