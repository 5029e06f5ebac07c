import Cluster
import Consensus
import Membership
import MeshCompiler
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization

/// Keeps this node's data plane in sync with the cluster: compiles snapshots and publishes them to the proxy threads.
///
/// It knows objects, workloads, certificates and listeners. Each feature is a `SnapshotInput` or a `SnapshotSubscriber`.
public actor SnapshotPublisher {
  public typealias Report = @Sendable (_ unopened: [UnopenedPort], _ open: Set<String>) -> Void

  private let cluster: ClusterRuntime
  let runtime: ProxyRuntime
  package nonisolated var portOwners: RemotePortOwners { runtime.portOwners }
  let layout: Layout
  private var inputs: [any SnapshotInput]
  private let subscribers: [any SnapshotSubscriber]
  package private(set) var decoded = DecodedObjects()
  /// The virtual addresses last passed to the compiler.
  private var allocated = AddressTable()
  private var endpoints: EndpointFeed
  private var workloads = WorkloadNeeds()
  /// The compiler keeps its last result, so that a change recompiles only what it affects.
  private(set) var compiler: SnapshotCompiler
  private(set) var contexts = WorkloadContexts()
  /// In a replaced process, the state received from the current process, used instead of the cluster's state.
  private var followed: FollowedState?
  /// In a replaced process, the last own view with the present process's gossip in it.
  private var followedView: ClusterView?
  /// The issuers that workloads trust, by trust domain; nil before the first certificates.
  public var trustedDomains: TrustedDomains? { contexts.trustedDomains }
  public nonisolated var denied: DeniedAction.Report { cluster.denied }
  /// The last state of an earlier run, served until the cluster's current state is known.
  private var remembered: ControlState?
  /// The served snapshot. Reading it does not wait for this actor, as status must answer while the compiler is stuck.
  public nonisolated var serving: ServedSnapshot? { get async { published.withLock { $0 } } }
  private nonisolated let published = Mutex<ServedSnapshot?>(nil)
  private var served: ServedSnapshot? { didSet { published.withLock { [served] in $0 = served } } }
  public nonisolated let crashWatch: CrashWatch?
  private var safeFeed: SafeFeed
  /// The registry that `serving` was compiled from.
  private var servedRegistry: Registry?
  private var waiters: [UInt64: (awaited: Awaited, continuation: CheckedContinuation<Void, Never>)] = [:]

  private enum Awaited {
    case revision(UInt64)
    case entry(RegistryKey, EntryVersion)
    case gateways
  }
  private var nextWaiter: UInt64 = 0
  private var isPublishing = false
  /// Whether something has changed since the present round began, so that another has to follow.
  private var isStale = false
  private var isDraining = false
  private(set) var isHolding = false
  private var isClosed = false
  private var reopening: Task<Void, Never>?
  /// Is called whenever the set of ports that cannot be opened changes.
  private let report: Report
  private var pace = PublicationDebounce()
  private var roundWaiters: [CheckedContinuation<Void, Never>] = []

  package init(
    cluster: ClusterRuntime, runtime: ProxyRuntime, layout: Layout, remembered: ControlState?, inputs: [any SnapshotInput],
    subscribers: [any SnapshotSubscriber], crashWatch: CrashWatch?, report: @escaping Report
  ) {
    self.cluster = cluster
    self.runtime = runtime
    self.layout = layout
    self.remembered = remembered
    self.inputs = inputs
    self.subscribers = subscribers
    self.crashWatch = crashWatch
    self.report = report
    safeFeed = SafeFeed(crashWatch?.safeStart)
    compiler = SnapshotCompiler(settings: layout.settings, id: 1)
    endpoints = EndpointFeed(cluster.local, peers: runtime.peers)
    runtime.peers.observe { [weak self] in Task { await self?.refresh() } }
  }

  // MARK: Serving

  public var servedRevision: UInt64 { served?.snapshot.revision ?? 0 }

  /// Waits until the proxy threads serve the revision or a later one, and returns the revision served.
  public func awaitServing(revision: UInt64) async throws -> UInt64 {
    try await wait(for: .revision(revision))
    return servedRevision
  }

  /// Returns once the proxy routes by this version of a registry entry, or a later one.
  public func awaitRouting(_ key: RegistryKey, _ version: EntryVersion) async throws {
    try await wait(for: .entry(key, version))
  }

  /// The ports that are not open. For a newly started gateway, it first allows time for the certificate to arrive.
  func unopenedPorts() async -> [UnopenedPort] {
    if !isServed(.gateways) { _ = await result(by: .now + Self.certificateWait) { try? await self.wait(for: .gateways) } }
    return served.map { $0.unopened + $0.withheld } ?? []
  }

  private func isServed(_ awaited: Awaited) -> Bool {
    switch awaited {
    case .revision(let revision): servedRevision >= revision
    case .gateways: served?.withheld.isEmpty == true
    case .entry(let key, let version): servedRegistry?.entry(key).map { $0.version >= version } ?? false
    }
  }

  private func wait(for awaited: Awaited) async throws {
    if isServed(awaited) { return }
    nextWaiter &+= 1
    let id = nextWaiter
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        waiters[id] = (awaited, continuation)
        // Nobody else would wake a task that was cancelled before it entered the table.
        if Task.isCancelled { giveUp(id) }
      }
    } onCancel: {
      Task { await self.giveUp(id) }
    }
    try Task.checkCancellation()
  }

  private func giveUp(_ id: UInt64) { waiters.removeValue(forKey: id)?.continuation.resume() }

  /// Installs the certificates, unless newer ones have already arrived.
  public func use(_ holdings: CertificateManager.Holdings) async {
    if contexts.holdings.map({ $0.takenAt <= holdings.takenAt }) ?? true { contexts.holdings = holdings }
    await refresh()
  }

  /// Installs the SPIFFE bundles for future handshakes, unless newer ones have already arrived.
  public func use(_ bundles: SPIFFEBundleCache.Holdings) async {
    guard bundles.version > contexts.bundles.version else { return }
    contexts.bundles = bundles
    await refresh()
  }

  /// Takes the ports of local workloads, unless newer ones came first.
  public func use(_ local: WorkloadNeeds) async {
    if local.version >= workloads.version { workloads = local }
    await refresh()
  }

  /// Compiles what is known now and returns when the workers serve it. Calls that come meanwhile share the next round.
  public func refresh() async {
    let isReplacedProcess = followed != nil
    guard !isClosed || isReplacedProcess else { return }
    isStale = true
    if isPublishing { return await nextRound() }
    isPublishing = true
    while isStale {
      // Callers that arrive meanwhile share this round.
      let pause = pace.pause(at: EventLoop.monotonicNow())
      if pause > .zero { try? await Task.sleep(for: pause) }
      isStale = false
      let newRevisions = decoded.revision.flatMap { cluster.view.control.revisions.later(than: $0) }
      pace.began(at: EventLoop.monotonicNow(), revisions: newRevisions?.count ?? 0)
      // Callers that arrive during this round wait for the next: this one may have begun before their change.
      let waiting = roundWaiters
      roundWaiters = []
      // Use a separate task, since a task keeps its peak stack (40 kB here) and the callers are long-lived.
      await Task { await publish() }.value
      for waiter in waiting { waiter.resume() }
    }
    isPublishing = false
  }

  /// Refreshes only if a workload has changed, since snapshots depend neither on node entries nor on SWIM suspicions.
  public func workloadsMayHaveChanged() async {
    let view = cluster.view
    let isSettled = !isPublishing && !isClosed && decoded.isCurrent(view.control, secrets: cluster.secrets)
    guard isSettled else { return await refresh() }
    let needsSnapshot = feed(view)
    if needsSnapshot { await refresh() } else { markServed(view.registry) }
  }

  private func nextRound() async { await withCheckedContinuation { roundWaiters.append($0) } }

  /// No listener is opened before `openListeners`.
  public func holdListeners() { isHolding = true }

  public func openListeners() async {
    isHolding = false
    await refresh()
  }

  /// Stops opening listeners. Clients that are still connected keep getting new revisions.
  public func drain() async {
    isDraining = true
    await roundEnds()
  }

  /// Stops publishing. The proxy threads keep serving their current snapshot.
  public func close() async {
    isClosed = true
    reopening?.cancel()
    await roundEnds()
    crashWatch?.close()
  }

  /// Lets a workload's open connections drain after its registration ends, and leaves its ports open.
  public func detach(_ key: WorkloadKey) async {
    endpoints.endings.detach("\(key)@\(cluster.local.name)")
    await refresh()
  }

  /// In a replaced process, rechecks the open connections against the current process's state.
  public func follow(_ present: FollowedState, trusting trust: TrustBundle?) async {
    followed = present
    isDraining = true
    if let trust, trust != contexts.holdings?.trust { contexts.holdings?.trust = trust }
    endpoints.endings.adopt(present.endings)
    await refresh()
  }

  /// In a replaced process, keeps the endpoints and the peers' states up to date.
  public func follow(_ news: GossipNews) async {
    let last = cluster.view
    let own = Set(last.registry.workloadKeys(of: cluster.local.name) + [.node(cluster.local.name)])
    var view = followedView ?? last
    news.apply(to: &view, keeping: own, at: EventLoop.monotonicNow())
    followedView = view
    if isPublishing || feed(last) { await refresh() }
  }

  private func roundEnds() async {
    guard isPublishing else { return }
    isStale = true
    await nextRound()
  }

  /// Schedules a refresh for changes that no event announces: another process releases a port, or a node stays dead.
  private func refreshLater() {
    guard reopening == nil, !isDraining, !isClosed else { return }
    reopening = Task {
      try? await Task.sleep(for: Self.reopeningInterval)
      reopening = nil
      if !Task.isCancelled { await refresh() }
    }
  }
  private static let reopeningInterval: Duration = .seconds(2)
  /// How long `unopenedPorts` waits for the certificate of a gateway that has just started.
  private static let certificateWait: Duration = .seconds(4)

  /// Runs one round: compiles a snapshot, hands it to the proxy threads with its listeners, and then tells the subscribers,
  /// the cluster and those who wait for it.
  private func publish() async {
    let view = cluster.view
    let control = controlToServe(view)
    let crashWatch = followed == nil ? crashWatch : nil
    var round = SnapshotRound(
      control: control, domains: WorkloadDomains(in: control, nodeDomain: layout.settings.trustDomain), workloads: workloads,
      contexts: contexts)
    for index in inputs.indices { inputs[index].begin(&round) }
    crashWatch?.roundBegan(with: round.control, isTrial: round.trial != nil)

    var state = compile(&round, view)
    let plan = ListenerPlan(state, layout, workloads, open: served?.listeners ?? [])
    // Without the cluster's state the policies are unknown. The mesh port then has no certificate, and only answers probes.
    round.opensListeners = !isDraining && !isHolding && round.hasClusterState
    if !isDraining, !isHolding { state.listeners = plan.listeners.filter { round.hasClusterState || $0.kind == .meshInbound } }
    let listeners = await runtime.publish(state).listeners + (isDraining ? [] : plan.refused)
    runtime.watch(names: compiler.namesToResolve) { [weak self] in
      Task { await self?.refresh() }
    }

    var next = ServedSnapshot(state, round, compiler, listeners)
    next.withheld = isDraining ? [] : plan.withheld.map { UnopenedPort(withheld: $0, state.snapshot) }
    next.followed = FollowedState(control, secrets: secrets, endings: state.endings, workloads: registeredKeys)
    for subscriber in subscribers { await subscriber.willAnnounce(&next, round, compiler) }
    if next.unopened != (served?.unopened ?? []) {
      report(next.unopened, Set(listeners.filter { $0.error == nil }.map(\.listener.name)))
    }
    if listeners.contains(where: { $0.error != nil }) || endpoints.endings.awaitsDeadNode { refreshLater() }
    served = next
    crashWatch?.roundEnded(leftOut: safeFeed.leftOut)
    for subscriber in subscribers { subscriber.didAnnounce(round, compiler) }
    if followed == nil { await cluster.report(revisionServed: state.snapshot.revision) }
    markServed(view.registry)
  }

  private func compile(_ round: inout SnapshotRound, _ view: ClusterView) -> ProxyState {
    feedObjects(&round)
    feed(view)
    // A replaced process drops those of its workloads that the present process no longer has.
    let endedWorkloads = followed?.workloads.map(registeredKeys.subtracting) ?? []
    for key in endedWorkloads { compiler.removeWorkload(key) }
    endpoints.endings.follow(registered: followed?.workloads ?? registeredKeys)
    compiler.use(names: runtime.addresses(ofNamesSeenFrom: IPAddress(layout.settings.localAddress)))
    let (compiled, findings) = compiler.compile(
      revision: round.control.revision.number, registryVersion: endpoints.version(in: view))
    let snapshot = safeFeed.restricting(compiled)
    round.findings = findings + round.findings
    round.contexts.use(snapshot.settings.workloadTLS, ownDomain: round.domains.current)
    contexts = round.contexts
    var state = ProxyState(
      snapshot: snapshot, identities: contexts.identities(snapshot), options: layout.options(for: snapshot.settings))
    state.application = round.workloads.application(on: cluster.local.name)
    endpoints.complete(&state, &round)
    for input in inputs { input.complete(&state, round, compiler) }
    return state
  }

  private var secrets: SecretSeal { followed?.secrets ?? cluster.secrets }
  private var registeredKeys: Set<String> { Set(workloads.outboundPorts.keys.map { "\($0)@\(cluster.local.name)" }) }

  private func markServed(_ registry: Registry) {
    servedRegistry = registry
    for (id, waiter) in waiters where isServed(waiter.awaited) {
      waiters[id] = nil
      waiter.continuation.resume()
    }
  }

  /// The cluster's state, or the state saved by the last run until the Raft log has caught up with it.
  private func controlToServe(_ view: ClusterView) -> ControlState {
    if let followed { return followed.control }
    guard let old = remembered else { return view.control }
    if view.control.applied.index >= old.applied.index {
      remembered = nil
      return view.control
    }
    return old
  }

  /// Gives the compiler the objects that have changed.
  private func feedObjects(_ round: inout SnapshotRound) {
    let control = round.control
    compiler.use(trustDomain: round.domains.current, aliases: round.domains.others)
    compiler.use(isolatesTenants: control.settings.isolatesTenants ?? layout.settings.isolatesTenants)
    compiler.use(teams: control.rights.teamNames)
    if control.addresses != allocated {
      let changes = control.addresses.changes(since: allocated)
      allocated = control.addresses
      compiler.use(allocated: changes.allocated.mapValues { "\($0)" }, freed: changes.freed)
    }
    round.objects = safeFeed.change(to: control, &decoded, secrets: secrets)
    round.stored = decoded
    if case .everything = round.objects { compiler.use(stored: safeFeed.unabridged) }
    for index in inputs.indices { inputs[index].prepare(&round, &compiler) }
    switch round.objects {
    case .everything(let objects): compiler.replace(objects: objects)
    case .some(let gone, let put):
      for key in gone { compiler.remove(key) }
      for object in put { compiler.put(object) }
    }
  }

  /// Gives the compiler the workloads that have changed; false when there are none.
  @discardableResult private func feed(_ view: ClusterView) -> Bool {
    let control = controlToServe(view)
    var isDue = false
    for index in inputs.indices where inputs[index].follow(view, control, &compiler) { isDue = true }
    let uncertified = contexts.holdings?.uncertified ?? []
    let known = followedView ?? view
    return endpoints.follow(known, workloads, uncertified: uncertified, isReplaced: followed != nil, &compiler) || isDue
  }
}
