import HTTPCodec
import JOSE
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Traffic

/// Everything the data plane shall be: workers compare it with what they are and change the difference.
public struct ProxyState: Sendable {
  public var snapshot: MeshSnapshot
  public var listeners: [ProxyListener]
  public var identities: ProxyIdentities
  /// What has been fetched for the snapshot's rules on tokens.
  public var keySets: [TokenRule.KeySource: JSONWebKeySet]
  public var options: ProxyOptions

  public init(
    snapshot: MeshSnapshot, listeners: [ProxyListener] = [], identities: ProxyIdentities = ProxyIdentities(),
    keySets: [TokenRule.KeySource: JSONWebKeySet] = [:], options: ProxyOptions = ProxyOptions()
  ) {
    self.snapshot = snapshot
    self.listeners = listeners
    self.identities = identities
    self.keySets = keySets
    self.options = options
  }
}

/// One address the proxy serves, and what connections there are.
public struct ProxyListener: Sendable, Hashable {
  public enum Kind: Sendable, Hashable {
    /// The explicit outbound port of one local workload, by `WorkloadFacts.key`: the source identity is certain.
    case outbound(workload: String)
    /// A port or Unix socket of this node's gateway workload, as `GatewayListener.place` names it.
    case gateway(port: UInt16, bind: String? = nil)
    /// The mesh port: mTLS, the destination workload chosen by server name.
    case meshInbound
    /// A port of one local workload whose connections are for a host and port of the mesh, whatever they speak.
    case forward(workload: String, host: String, port: UInt16)
    /// Where the connections of one local workload arrive that it opens without knowing of a proxy.
    case captured(workload: String)
    /// Where its questions for names arrive.
    case names(workload: String)
    /// Where TPROXY delivers connections from outside the mesh to ports of captured workloads.
    case capturedInbound
    /// A port that a Sidecar opens for one local workload (`LocalWorkload.listeners`).
    case sidecar(workload: String, bind: String, port: UInt16)
  }
  public var kind: Kind
  /// Port 0 lets the kernel choose; the result tells.
  public var address: SocketAddress

  /// The kernel would not spread what comes there, or there is too little.
  var isOfOneWorker: Bool { if case .names = kind { true } else { address.ip == nil } }

  public init(_ kind: Kind, on address: SocketAddress) {
    self.kind = kind
    self.address = address
  }
}

/// The outcome for one wanted listener.
public struct ListenerStatus: Sendable, Hashable {
  public var listener: ProxyListener
  /// Where it listens, with the port the kernel chose; nil when it could not be opened.
  public var address: SocketAddress?
  /// Why it could not be opened; tried again with the next state.
  public var error: SystemError?

  public init(listener: ProxyListener, address: SocketAddress? = nil, error: SystemError? = nil) {
    self.listener = listener
    self.address = address
    self.error = error
  }
}

/// The outcome of `publish`: every worker serves the state, but for the listeners that say otherwise.
public struct PublishResult: Sendable, Hashable {
  public var revision: UInt64
  public var registryVersion: UInt64
  public var listeners: [ListenerStatus]

  public var failures: [ListenerStatus] { listeners.filter { $0.error != nil } }
  /// The address of the first open listener of a kind.
  public func address(of kind: ProxyListener.Kind) -> SocketAddress? {
    listeners.first { $0.listener.kind == kind && $0.address != nil }?.address
  }
}

/// The state with its lookups made ready; built once, shared by all workers.
final class ServingState: Sendable {
  let snapshot: MeshSnapshot
  let tls: TLSMaterial
  let options: ProxyOptions
  /// Of workloads that have logs of their own; nil where none has.
  let scopedLogs: ScopedLogs?
  /// Requests are written down somewhere.
  let isLogging: Bool
  /// Logs, or labels of metrics, need values that have to be kept until a request's end.
  let asksForPast: Bool
  let knownNodes: KnownNodes?
  /// The parts of each cluster that the workers share.
  let loads: LoadTable
  /// Of ports of local workloads that have some, parallel to `snapshot.inbound`.
  let applicationLimits: [ApplicationLimits]
  /// How servers outside the mesh are called by TLS.
  private let upstreamTLS: Set<UpstreamTLS>
  /// Of each local workload that has some, parallel to `snapshot.localWorkloads`.
  let policies: [InboundPolicies?]
  /// Of what passes each listener of a gateway that has some, parallel to `snapshot.gateways`.
  let gatewayPolicies: [InboundPolicies?]
  /// Of services, for calls that leave the mesh from here.
  let egressPolicies: InboundPolicies?
  let filters: FilterTable?
  private let tokenKeys: TokenKeys
  /// Parallel to `snapshot.localWorkloads`.
  let localPeers: [LocalPeer]
  /// Parallel to `snapshot.localWorkloads`, or empty.
  let tracers: [LocalTracers?]
  /// Whether any of them is traced.
  let traces: Bool
  /// Requests under way to each local workload, parallel to `snapshot.localWorkloads`.
  let activity: [WorkloadActivity]
  /// Stays the same for as long as policies do: what was admitted under another number is looked at again.
  let policyNumber: UInt64
  /// Counts published states; what workers cache by index is valid for one number.
  let generation: UInt64
  /// A number for each local workload, by index into `snapshot.localWorkloads`, that stays the same over states and changes
  /// with its identity: connections to other nodes are shared by it.
  let sourceNumbers: [Int32]
  /// How requests of each local workload name it to other nodes, by index into `snapshot.localWorkloads`.
  let sourceLines: [HeaderLine?]
  /// How requests for a service whose workloads stand behind others, too, name it to other nodes: by index into
  /// `snapshot.services`.
  let serviceLines: [Int: HeaderLine]
  let hasSharedServices: Bool
  let sharedServices: ByteTable<Int>
  /// Index into `snapshot.localWorkloads` by `WorkloadFacts.key`.
  private let localByKey: ByteTable<Int>
  let inboundTargets: InboundTargets
  /// The `source` of an `UpstreamKey` for addresses outside the mesh. Another one when workloads have come: a connection that was
  /// made before may lead past one of them.
  let outsideSource: Int32
  /// Index into `snapshot.localWorkloads` by index into `snapshot.workloads`.
  private let localByWorkload: [WorkloadIndex: Int]

  /// - Parameter old: the state before this one; what is counted of things that stay goes on.
  init(_ state: ProxyState, generation: UInt64, after old: ServingState? = nil, now: Instant = EventLoop.monotonicNow()) {
    snapshot = state.snapshot
    let isNext = old.map { state.snapshot.changes?.follows($0.snapshot.changes) ?? false } ?? false
    let changed = isNext ? state.snapshot.changes?.clusters : nil
    loads = LoadTable(state.snapshot.clusters, after: old?.loads, changed: changed, now: now)
    upstreamTLS = Self.upstreamTLS(state.snapshot, after: old, changed: changed)
    applicationLimits = ApplicationLimits.of(state.snapshot.inbound, after: old?.applicationLimits ?? [])
    let before = state.snapshot.localWorkloads.map { local in
      state.snapshot.workloads.indices.contains(local.workload)
        ? old?.localWorkload(key: state.snapshot.workloads[local.workload].key) : nil
    }
    activity = before.map { $0.flatMap { old?.activity[$0] } ?? WorkloadActivity() }
    let keys = TokenKeys(for: state.snapshot.tokenRules, fetched: state.keySets, after: old?.tokenKeys)
    tokenKeys = keys
    policies = zip(before, state.snapshot.localWorkloads).map { before, local in
      InboundPolicies(local, keys, after: before.flatMap { old?.policies[$0] })
    }
    let own = policies
    gatewayPolicies = state.snapshot.gateways.map { gateway in
      InboundPolicies(gateway, keys, of: own.indices.contains(gateway.localWorkload) ? own[gateway.localWorkload] : nil)
    }
    egressPolicies = InboundPolicies(leaving: state.snapshot.leaving, keys)
    filters = FilterTable(state.snapshot)
    localPeers = state.snapshot.localWorkloads.map(LocalPeer.init)
    tracers = LocalTracers.of(state.snapshot)
    traces = !tracers.isEmpty
    options = state.options
    scopedLogs = ScopedLogs.of(state.snapshot, state.options.openLog, after: old?.scopedLogs)
    isLogging = state.options.accessLog != nil || scopedLogs != nil
    asksForPast =
      state.options.logsAskForPast || scopedLogs?.asksForPast ?? false
      || state.snapshot.localWorkloads.contains { $0.telemetry?.labelsAskForPast ?? false }
    knownNodes = state.identities.nodes
    self.generation = generation
    policyNumber = old.flatMap { state.snapshot.hasSamePolicies(as: $0.snapshot) ? $0.policyNumber : nil } ?? generation
    sourceLines = state.snapshot.localWorkloads.map { local in
      guard state.snapshot.workloads.indices.contains(local.workload) else { return nil }
      return HeaderLine(Names.meshSource, Array(state.snapshot.workloads[local.workload].key.utf8))
    }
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
    sourceNumbers = snapshot.localWorkloads.map { SourceNumbers.number($0, in: state.snapshot) }
    localByKey = ByteTable(local)
    let targets = InboundTargets(state.snapshot)
    inboundTargets = targets
    outsideSource = old.map { $0.outsideSource &- (targets.isWithin($0.inboundTargets) ? 0 : 1) } ?? -2
    tls = TLSMaterial(
      state.snapshot, state.identities, inboundNames: inboundTargets.names, upstream: upstreamTLS, after: old?.tls)
    localByWorkload = byWorkload
  }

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
    // Clusters with TLS of their own are compiled with the snapshot.
    return Set(snapshot.clusters.indices.lazy.compactMap { snapshot.clusters.ifInUse($0)?.tls }.filter(\.originates))
  }

  func localWorkload(key: String) -> Int? { localByKey[Array(key.utf8)] }
  func localWorkload(of workload: WorkloadIndex) -> Int? { localByWorkload[workload] }

  /// The header that names a cluster's service to other nodes; nil where they know it.
  func serviceLine(of cluster: ClusterIndex) -> HeaderLine? {
    guard snapshot.clusters.indices.contains(cluster), let service = snapshot.clusters[cluster].service else { return nil }
    return serviceLines[service]
  }
}

/// Requests that a workload of this node has to answer, and opaque connections that it has, counted by all workers.
final class WorkloadActivity: Sendable {
  private let requests = Atomic<Int>(0)
  func began() { requests.wrappingAdd(1, ordering: .relaxed) }
  func ended() { requests.wrappingSubtract(1, ordering: .relaxed) }
  var count: Int { requests.load(ordering: .relaxed) }
}
