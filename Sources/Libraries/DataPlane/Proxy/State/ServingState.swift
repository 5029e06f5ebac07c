import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Traffic

/// The proxy state with its lookup tables, built once and shared by all worker threads.
final class ServingState: Sendable {
  let snapshot: MeshSnapshot
  let tls: TLSMaterial
  let options: ProxyOptions
  /// The logs of workloads that have their own; nil where none has.
  let scopedLogs: ScopedLogs?
  /// Whether any access log is enabled.
  let isLogging: Bool
  let pathNormalization: PathNormalization
  /// Logs, or labels of metrics, need values that have to be kept until a request's end.
  let asksForPast: Bool
  let knownNodes: KnownNodes?
  let foreign: ForeignDomains?
  let challenges: ChallengeAnswers?
  let guardedTLSHosts: HostSet
  /// The parts of each cluster that the workers share.
  let loads: LoadTable
  /// The limits of local workloads' ports, parallel to `snapshot.inbound`.
  let applicationLimits: [ApplicationLimits]
  /// How servers outside the mesh are called by TLS.
  private let upstreamTLS: Set<UpstreamTLS>
  /// The policies of each local workload, parallel to `snapshot.localWorkloads`.
  let policies: [InboundPolicies?]
  /// The policies of each gateway listener, parallel to `snapshot.gateways`.
  let gatewayPolicies: [InboundPolicies?]
  /// The policies of services, for calls that leave the mesh from this node.
  let egressPolicies: InboundPolicies?
  let filters: FilterTable?
  /// Nil where no EnvoyFilter patches a listener.
  let managers: ManagerTable?
  /// The connection manager for listeners without patches.
  let usualManager: ConnectionManager
  private let tokenKeys: TokenKeys
  /// Parallel to `snapshot.localWorkloads`.
  let localPeers: [LocalPeer]
  /// Parallel to `snapshot.localWorkloads`, or empty.
  let tracers: [LocalTracers?]
  /// Whether any local workload is traced.
  let traces: Bool
  /// The requests in flight to each local workload, parallel to `snapshot.localWorkloads`.
  let activity: [WorkloadActivity]
  /// Changes whenever the policies do. Calls admitted under another number are reauthorized.
  let policyNumber: UInt64
  /// Increments with each published state. Workers' caches by index are valid for only one generation.
  let generation: UInt64
  /// An ID for each of `snapshot.localWorkloads`, which keys pooled connections to other nodes. It is stable across states, and
  /// changes when the workload's identity does.
  let sourceNumbers: [Int32]
  /// The header that identifies each local workload to other nodes, by index into `snapshot.localWorkloads`.
  let sourceLines: [HeaderLine?]
  /// The header that names the called service to other nodes, for services that share workloads. Keyed by index into
  /// `snapshot.services`.
  let serviceLines: [Int: HeaderLine]
  let hasSharedServices: Bool
  let sharedServices: ByteTable<Int>
  /// Index into `snapshot.localWorkloads` by `WorkloadFacts.key`.
  private let localByKey: ByteTable<Int>
  let inboundTargets: InboundTargets
  let localCallers: LocalCallers?
  let workloadAddresses: Lazy<WorkloadAddresses>
  /// Parallel to `snapshot.localWorkloads`.
  private let applications: [(any ApplicationOwnership)?]
  let clientAddresses: ClientAddresses
  let otherPorts: OtherPortListeners
  let portUsers: PortUsers?
  let endings: ConnectionEndings
  let unreachedPeers: [String: Reach]
  let filterMemoryShares: [String: Int]
  /// The `UpstreamKey.source` for addresses outside the mesh. It changes when workloads are added, since an older connection
  /// could bypass their admission.
  let outsideSource: Int32
  let fence: LocalEndpointFence
  /// Index into `snapshot.localWorkloads` by index into `snapshot.workloads`.
  private let localByWorkload: [WorkloadIndex: Int]

  /// - Parameter old: the previous state. The counts of the clusters, applications and workloads that remain are carried over.
  init(
    _ state: ProxyState, files: TLSFiles, generation: UInt64, after old: ServingState? = nil,
    now: Instant = EventLoop.monotonicNow()
  ) {
    snapshot = state.snapshot
    let isNext = old.map { state.snapshot.changes?.follows($0.snapshot.changes) ?? false } ?? false
    let changed = isNext ? state.snapshot.changes?.clusters : nil
    loads = LoadTable(state.snapshot.clusters, after: old?.loads, changed: changed, now: now)
    upstreamTLS = Self.upstreamTLS(state.snapshot, after: old, changed: changed)
    applicationLimits = ApplicationLimits.of(state.snapshot.inbound, after: old?.applicationLimits ?? [])
    activity = Self.activities(of: state.snapshot, after: old)
    let keys = TokenKeys(for: state.snapshot.tokenRules, fetched: state.keySets, after: old?.tokenKeys)
    tokenKeys = keys
    policies = state.snapshot.localWorkloads.map { InboundPolicies($0, keys) }
    gatewayPolicies = state.snapshot.gateways.map { InboundPolicies($0, keys) }
    egressPolicies = InboundPolicies(leaving: state.snapshot.leaving, keys)
    filters = FilterTable(state.snapshot, after: old?.filters, at: now)
    localPeers = state.snapshot.localWorkloads.map(LocalPeer.init)
    tracers = LocalTracers.of(state.snapshot)
    traces = !tracers.isEmpty
    options = state.options
    pathNormalization = PathNormalization(state.snapshot.settings.pathNormalization)
    portUsers = state.portUsers
    endings = state.endings
    unreachedPeers = state.unreachedPeers
    filterMemoryShares = state.filterMemoryShares
    managers = ManagerTable(state.snapshot, state.options)
    usualManager = ConnectionManager([], of: state.snapshot.settings.proxy, state.options)
    scopedLogs = ScopedLogs.of(state.snapshot, adding: managers?.logs ?? [], state.options.openLog, after: old?.scopedLogs)
    isLogging = state.options.accessLog != nil || scopedLogs != nil
    asksForPast =
      state.options.logsAskForPast || scopedLogs?.asksForPast ?? false
      || state.snapshot.localWorkloads.contains { $0.telemetry?.labelsAskForPast ?? false }
    knownNodes = state.identities.nodes
    foreign = state.identities.foreign
    challenges = ChallengeAnswers(state.challenges, for: state.snapshot, after: old?.challenges)
    guardedTLSHosts = state.snapshot.guardedTLSHosts
    self.generation = generation
    policyNumber = old.flatMap { state.snapshot.hasSamePolicies(as: $0.snapshot) ? $0.policyNumber : nil } ?? generation
    sourceLines = Self.sourceHeaderLines(of: state.snapshot)
    let shared = state.snapshot.sharing.filter { state.snapshot.services.indices.contains($0) }.map { index in
      (key: Array("\(state.snapshot.services[index].namespace)/\(state.snapshot.services[index].host)".utf8), value: index)
    }
    sharedServices = ByteTable(shared)
    hasSharedServices = !shared.isEmpty
    serviceLines = Dictionary(
      uniqueKeysWithValues: shared.compactMap { name in HeaderLine(Names.meshService, name.key).map { (name.value, $0) } })
    var local: [(key: [UInt8], value: Int)] = []
    var byWorkload: [WorkloadIndex: Int] = [:]
    for (index, workload) in snapshot.localWorkloads.enumerated()
    where snapshot.workloads.indices.contains(workload.workload) {
      local.append((Array(snapshot.workloads[workload.workload].key.utf8), index))
      byWorkload[workload.workload] = index
    }
    sourceNumbers = SourceNumbers.numbers(in: state.snapshot)
    applications = state.snapshot.localWorkloads.map { local in
      state.snapshot.workloads.indices.contains(local.workload)
        ? state.application(state.snapshot.workloads[local.workload].key) : nil
    }
    localByKey = ByteTable(local)
    let targets = InboundTargets(state.snapshot)
    inboundTargets = targets
    localCallers = state.localCallers
    workloadAddresses = Lazy { [snapshot = state.snapshot] in WorkloadAddresses.onThisHost(snapshot) }
    clientAddresses = ClientAddresses(state.snapshot, transparent: state.transparentWorkloads)
    otherPorts = OtherPortListeners(state.snapshot, owners: state.socketOwners)
    // Count down from -2, since -1 is `UpstreamKey`'s source for applications.
    let beginsToGuard: Bool = old?.localCallers == nil && state.localCallers != nil
    outsideSource = old.map { $0.outsideSource &- (targets.isWithin($0.inboundTargets) && !beginsToGuard ? 0 : 1) } ?? -2
    fence = LocalEndpointFence(state.snapshot, state.confinement)
    tls = TLSMaterial(
      state.snapshot, state.identities, inboundNames: inboundTargets.names, upstream: upstreamTLS, files: files, after: old?.tls
    )
    localByWorkload = byWorkload
  }

  /// The files from which the TLS contexts of a snapshot are made.
  static func tlsPaths(of snapshot: MeshSnapshot, after old: ServingState?) -> Set<String> {
    let isNext: Bool = old.map { snapshot.changes?.follows($0.snapshot.changes) ?? false } ?? false
    let upstream: [String] = upstreamTLS(snapshot, after: old, changed: isNext ? snapshot.changes?.clusters : nil).flatMap(
      \.files)
    return GatewayContexts.paths(of: snapshot)
      .union(upstream.filter { !PEMText.isInline($0) && !$0.hasPrefix(UpstreamTLS.missingCredential) })
  }

  /// The activity of each local workload. One that `old` has too keeps its activity.
  private static func activities(of snapshot: MeshSnapshot, after old: ServingState?) -> [WorkloadActivity] {
    let indicesInOldState = snapshot.localWorkloads.map { local in
      snapshot.workloads.indices.contains(local.workload)
        ? old?.localWorkload(key: snapshot.workloads[local.workload].key) : nil
    }
    return indicesInOldState.map { $0.flatMap { old?.activity[$0] } ?? WorkloadActivity() }
  }

  /// For each local workload, the header that names it as the source of a request.
  private static func sourceHeaderLines(of snapshot: MeshSnapshot) -> [HeaderLine?] {
    snapshot.localWorkloads.map { local in
      guard snapshot.workloads.indices.contains(local.workload) else { return nil }
      return HeaderLine(Names.meshSource, Array(snapshot.workloads[local.workload].key.utf8))
    }
  }

  /// The settings of all clusters that originate TLS. The old set is kept if no changed or removed cluster does so, or did.
  private static func upstreamTLS(
    _ snapshot: MeshSnapshot, after old: ServingState?, changed: [ClusterIndex]?
  ) -> Set<UpstreamTLS> {
    if let old, let changed {
      let visited = changed + old.snapshot.clusters.indices.dropFirst(snapshot.clusters.count)
      func originates(_ clusters: ClusterTable) -> Bool {
        visited.contains { $0 < clusters.count && clusters.ifInUse($0)?.tls.originates == true }
      }
      if !originates(snapshot.clusters) && !originates(old.snapshot.clusters) { return old.upstreamTLS }
    }
    // Clusters with TLS settings are compiled eagerly, so checking only compiled clusters is enough.
    return Set(snapshot.clusters.indices.lazy.compactMap { snapshot.clusters.ifInUse($0)?.tls }.filter(\.originates))
  }

  func application(ofLocal index: Int) -> (any ApplicationOwnership)? {
    applications.indices.contains(index) ? applications[index] : nil
  }

  func localWorkload(key: String) -> Int? { localByKey[Array(key.utf8)] }
  func localWorkload(of workload: WorkloadIndex) -> Int? { localByWorkload[workload] }

  /// The cluster with all endpoints of a service that a local workload may call.
  func ownCluster(of host: [UInt8], port: UInt16, seenBy local: Int) -> ClusterIndex? {
    let table = snapshot.localWorkloads[local].outbound
    return snapshot.tcp.indices.contains(table) ? snapshot.tcp[table].ownCluster(for: TCPRequest(host: host, port: port)) : nil
  }

  /// Whether workloads with this route table have unrestricted egress.
  func admitsAnyServer(table: Int?) -> Bool {
    guard let table, snapshot.outbound.indices.contains(table), case .passthrough = snapshot.outbound[table].fallback
    else { return false }
    return snapshot.leaving[AccessPolicies.otherServices] == nil
  }

  /// The external host to connect to when a local workload requests a host and port that match no service. It is empty, and so has
  /// no address, if the name belongs to the mesh.
  func outsideHost(_ host: String, seenBy local: Int?) -> String {
    let table: Int? = local.flatMap {
      snapshot.localWorkloads.indices.contains($0) ? snapshot.localWorkloads[$0].outbound : nil
    }
    return MeshZone(table: table, in: snapshot).outsideName(of: host) ?? ""
  }

  /// The manager of a client's connection.
  @inline(__always) func manager(of caller: DownstreamConnectionInfo) -> ConnectionManager {
    managers?.manager(of: caller, in: self) ?? usualManager
  }

  /// The manager of a local workload's port.
  ///
  /// - Parameter isTLS: whether the call came by TLS. A call from this node counts as mutual TLS.
  @inline(__always) func manager(at target: InboundTarget, isTLS: Bool = true) -> ConnectionManager {
    managers?.manager(at: target, isTLS: isTLS) ?? usualManager
  }

  /// The parser's options for the requests of a connection.
  func requestOptions(at port: ListeningPort, by manager: ConnectionManager) -> RequestParser.Options {
    let underscores = port.isGateway ? manager.defaults.underscores : .allow
    var options = RequestParser.Options(paths: snapshot.settings.pathNormalization, underscores: underscores)
    options.limits = manager.limits
    return options
  }

  /// The header that tells other nodes which service is called; nil if they can infer it.
  func serviceLine(of cluster: ClusterIndex) -> HeaderLine? {
    guard snapshot.clusters.indices.contains(cluster), let service = snapshot.clusters[cluster].service else { return nil }
    return serviceLines[service]
  }

  /// Whether the endpoint's node is reachable. A call that has no other endpoint waits for a node that is silent but not yet lost.
  func reach(ofNodeOf endpoint: Endpoint?) -> Reach { endpoint?.mesh.flatMap { unreachedPeers[$0.address] } ?? .reached }
}

/// Counts a local workload's in-flight requests and open TCP connections across all worker threads.
final class WorkloadActivity: Sendable {
  private let requests = Atomic<Int>(0)
  func began() { requests.wrappingAdd(1, ordering: .relaxed) }
  func ended() { requests.wrappingSubtract(1, ordering: .relaxed) }
  var count: Int { requests.load(ordering: .relaxed) }
}

extension MeshSnapshot {
  /// The hosts for which a TLS listener may refuse clients.
  fileprivate var guardedTLSHosts: HostSet {
    let guarded = gateways.filter { listener in
      let workload = localWorkloads[listener.localWorkload]
      return listener.role.terminated?.clientCertificate == .required || !listener.access.isEmpty
        || !listener.accessByGateway.isEmpty
        || workload.patches != nil || !workload.filters.isEmpty
    }
    return HostSet(guarded.filter(\.role.isTLS).flatMap(\.hostNames))
  }
}
