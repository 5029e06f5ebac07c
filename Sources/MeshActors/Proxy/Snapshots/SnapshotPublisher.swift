import Capture
import Cluster
import Consensus
import JOSE
import Membership
import MeshCompiler
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Telemetry
import Traffic

/// Keeps this node's data plane true to the cluster: compiles what is known into a snapshot and has the workers serve it.
public actor SnapshotPublisher {
  public typealias Report = @Sendable (_ unopened: [UnopenedPort], _ open: Set<String>) -> Void

  private let cluster: ClusterRuntime
  let runtime: ProxyRuntime
  private let layout: Layout
  public nonisolated var hostGrants: HostGrants { layout.hostGrants }
  package private(set) var decoded = DecodedObjects()
  private nonisolated let guardObjects: GuardObjects = GuardObjects()
  public nonisolated var guards: GuardSurvey { GuardSurvey(cluster.view, guardObjects, layout.settings, sites.current.sorted) }
  /// The addresses that the compiler was told of.
  private var allocated = AddressTable()
  private var workloadFeed: WorkloadFeed
  private var nodes: NodeDirectory
  /// Keeps what it compiled last, so that a change costs what it touches.
  private(set) var compiler: SnapshotCompiler
  private(set) var contexts: WorkloadContexts = WorkloadContexts()
  private var siteFeed: SiteFeed
  private var endingsFeed: EndingsFeed = EndingsFeed()
  /// Set in a process that was replaced, where it takes the place of the cluster's state.
  private var followed: FollowedState?
  public nonisolated let replaced: ReplacedProcesses
  public nonisolated let attachedUnits: AttachedUnits
  public nonisolated let sites: LocalSites = LocalSites()
  private(set) var keySets = JWKSCache.Holdings()
  public nonisolated let keyServers = KeyServers()
  public nonisolated let movingAddresses = MovingAddresses()
  package nonisolated let logins: ServedLogins = ServedLogins()
  public nonisolated let releases: LocalReleases = LocalReleases()
  /// The issuers that workloads trust, by trust domain; nil before the first certificates.
  public var trustedDomains: TrustedDomains? { contexts.trustedDomains }
  private var outboundPorts: [WorkloadKey: UInt16] = [:]
  private var outboundPortsVersion: UInt64 = 0
  private var forwards: [WorkloadKey: [PortForward]] = [:]
  private var captures: [WorkloadKey: WorkloadRegistration.Capture] = [:]
  private var hostCaptures: [WorkloadKey: HostCaptureSettings] = [:]
  private var users: [WorkloadKey: WorkloadUsers] = [:]
  /// By the state that is served, which holds from the node's start.
  public nonisolated var isHardened: Bool { get async { await serving?.isHardened ?? true } }
  public nonisolated var denied: DeniedAct.Report { cluster.denied }
  public nonisolated let hostCapture: HostCapture
  /// The last state of an earlier run, served until the cluster's current state is known.
  private var remembered: ControlState?
  /// Does not wait for this actor: status and readiness have to answer while the compiler is stuck.
  public nonisolated var serving: Serving? { get async { published.withLock { $0 } } }
  private nonisolated let published = Mutex<Serving?>(nil)
  private var served: Serving? { didSet { published.withLock { [served] in $0 = served } } }
  public nonisolated let crashWatch: CrashWatch?
  private var safeFeed: SafeFeed
  private var trialFeed: TrialFeed
  public private(set) var confinedFeed: ConfinedFeed
  nonisolated let confinement: Mutex<HostConfinement> = Mutex(HostConfinement())
  /// Yields after each new `serving`, for one reader.
  public nonisolated let publications = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
  /// The registry that `serving` was compiled from.
  private var servedRegistry: Registry?
  private var waiters: [UInt64: (awaited: Awaited, continuation: CheckedContinuation<Void, Never>)] = [:]

  private enum Awaited {
    case revision(UInt64)
    case row(RowKey, RowVersion)
  }
  private var nextWaiter: UInt64 = 0
  private var isPublishing = false
  private var isStale = false
  private var isDraining = false
  private var isHolding = false
  private var isClosed = false
  private var reopening: Task<Void, Never>?
  /// Told whenever other ports than before cannot be opened.
  private let report: Report
  private var pace = PublicationDebounce()
  private var roundWaiters: [CheckedContinuation<Void, Never>] = []

  public init(
    cluster: ClusterRuntime, runtime: ProxyRuntime, layout: Layout, remembered: ControlState?, hostCapture: HostCapture,
    replaced: ReplacedProcesses, attachedUnits: AttachedUnits, clock: WallClock, crashWatch: CrashWatch? = nil,
    report: @escaping Report = { _, _ in }
  ) {
    (self.replaced, self.attachedUnits) = (replaced, attachedUnits)
    self.crashWatch = crashWatch
    safeFeed = SafeFeed(crashWatch?.safeStart)
    trialFeed = TrialFeed(cluster.local)
    confinedFeed = ConfinedFeed(layout.hostGrants)
    self.report = report
    self.hostCapture = hostCapture
    self.cluster = cluster
    self.runtime = runtime
    self.layout = layout
    compiler = SnapshotCompiler(settings: layout.settings, id: 1)
    workloadFeed = WorkloadFeed(local: cluster.local.name, translation: (cluster.local.address.host, cluster.local.listenHost))
    nodes = NodeDirectory(cluster.local)
    siteFeed = SiteFeed(local: cluster.local.name, clock: clock)
    self.remembered = remembered
  }

  // MARK: Serving

  /// The revision the workers serve.
  public var servedRevision: UInt64 { served?.snapshot.revision ?? 0 }

  /// Returns when the workers serve the revision or a later one; the revision they serve.
  public func awaitServing(revision: UInt64) async throws -> UInt64 {
    try await wait(for: .revision(revision))
    return servedRevision
  }

  /// Returns when the workers route by this version of a row or by a later one.
  public func awaitRouting(_ key: RowKey, _ version: RowVersion) async throws { try await wait(for: .row(key, version)) }

  private func isServed(_ awaited: Awaited) -> Bool {
    switch awaited {
    case .revision(let revision): servedRevision >= revision
    case .row(let key, let version): servedRegistry?.row(key).map { $0.version >= version } ?? false
    }
  }

  private func wait(for awaited: Awaited) async throws {
    if isServed(awaited) { return }
    nextWaiter &+= 1
    let id = nextWaiter
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        waiters[id] = (awaited, continuation)
        // Cancelled before it stood in the table: nobody would wake it.
        if Task.isCancelled { giveUp(id) }
      }
    } onCancel: {
      Task { await self.giveUp(id) }
    }
    try Task.checkCancellation()
  }

  private func giveUp(_ id: UInt64) { waiters.removeValue(forKey: id)?.continuation.resume() }

  /// Takes the certificates, unless newer came first.
  public func use(_ holdings: CertificateManager.Holdings) async {
    if contexts.holdings.map({ $0.takenAt <= holdings.takenAt }) ?? true { contexts.holdings = holdings }
    await refresh()
  }

  /// Takes what is known of SPIFFE bundles, unless newer came first: it holds for the handshakes to come.
  public func use(_ bundles: SPIFFEBundleCache.Holdings) async {
    guard bundles.version > contexts.bundles.version else { return }
    contexts.bundles = bundles
    await refresh()
  }

  /// Takes the key sets of tokens, unless newer came first.
  public func use(_ keySets: JWKSCache.Holdings) async {
    guard keySets.version > self.keySets.version else { return }
    self.keySets = keySets
    await refresh()
  }

  /// Takes the ports of local workloads, unless newer ones came first.
  public func use(_ local: LocalWorkloads.Needs) async {
    if local.version >= outboundPortsVersion {
      outboundPortsVersion = local.version
      outboundPorts = local.outboundPorts
      forwards = local.forwards
      captures = local.captures
      hostCaptures = local.hostCaptures
      users = local.users
    }
    await refresh()
  }

  /// Compiles what is known now and returns when the workers serve it. Calls that come meanwhile share the next round.
  public func refresh() async {
    guard !isClosed else { return }
    isStale = true
    if isPublishing { return await nextRound() }
    isPublishing = true
    while isStale {
      // Callers that arrive meanwhile share this round.
      let pause = pace.pause(at: EventLoop.monotonicNow())
      if pause > .zero { try? await Task.sleep(for: pause) }
      isStale = false
      pace.began(at: EventLoop.monotonicNow())
      // Callers that arrive during this round wait for the next: this one may have begun before their change.
      let waiting = roundWaiters
      roundWaiters = []
      // A task keeps the stack that it has needed once, here 40 kB, and callers live as long as the node.
      await Task { await publish() }.value
      for waiter in waiting { waiter.resume() }
    }
    isPublishing = false
  }

  /// Refreshes unless no workload has changed: no snapshot depends on a node's own row, or on a suspicion.
  public func workloadsMayHaveChanged() async {
    let view = cluster.view
    let isSettled = !isPublishing && !isClosed && decoded.isCurrent(view.control, secrets: cluster.secrets)
    if isSettled, !feed(view) { markServed(view.registry) } else { await refresh() }
  }

  private func nextRound() async { await withCheckedContinuation { roundWaiters.append($0) } }

  /// No listener is opened before `openListeners`.
  public func holdListeners() { isHolding = true }

  public func openListeners() async {
    isHolding = false
    await refresh()
  }

  /// From here on no listener is opened. Clients that are still there get each new revision.
  public func drain() async {
    isDraining = true
    await roundEnds()
  }

  /// The workers go on with what they serve.
  public func close() async {
    isClosed = true
    reopening?.cancel()
    await roundEnds()
    crashWatch?.close()
  }

  /// Lets the open connections of a workload run out once its registration has ended, and its ports stay open.
  public func detach(_ key: WorkloadKey) async {
    endingsFeed.detach("\(key)@\(cluster.local.name)")
    await refresh()
  }

  /// In a process that was replaced: judges the open connections by what the node's present process knows. Calls must not overlap.
  public func follow(_ present: FollowedState, trusting trust: TrustBundle?) async {
    (followed, isDraining) = (present, true)
    if let trust, trust != contexts.holdings?.trust { contexts.holdings?.trust = trust }
    endingsFeed.adopt(present.endings)
    await publish()
  }

  private func roundEnds() async {
    guard isPublishing else { return }
    isStale = true
    await nextRound()
  }

  /// For what time alone changes: a port that another process releases, or a node that stays dead.
  private func refreshLater() {
    guard reopening == nil, !isDraining, !isClosed else { return }
    reopening = Task {
      try? await Task.sleep(for: Self.reopeningInterval)
      reopening = nil
      if !Task.isCancelled { await refresh() }
    }
  }
  private static let reopeningInterval: Duration = .seconds(2)

  private func publish() async {
    // Registrations may change them while the workers are awaited.
    let hostCaptures = hostCaptures
    let view = cluster.view
    let control = controlToServe(view)
    let crashWatch = followed == nil ? crashWatch : nil
    trialFeed.follow(control, at: EventLoop.monotonicNow())
    crashWatch?.roundBegan(with: control, isTrial: trialFeed.served != nil)
    let domains: WorkloadDomains = WorkloadDomains(in: control, nodeDomain: layout.settings.trustDomain)
    compiler.use(trustDomain: domains.current, aliases: domains.others)
    compiler.use(site: SiteName.of(cluster.local.cluster, in: control))
    if siteFeed.follow(control) { contexts.sites = siteFeed.bundles }
    feed(control, (followed?.control ?? view.control).rights)
    HostRoots.inForce = confinedFeed.rules.roots
    confinement.withLock { [rules = confinedFeed.rules] in $0 = rules }
    feed(view)
    for key in followed?.workloads.map(registeredKeys.subtracting) ?? [] { compiler.removeWorkload(key) }
    endingsFeed.follow(registered: followed.map { $0.workloads ?? registeredKeys } ?? registeredKeys)
    compiler.use(names: runtime.addresses(ofNamesSeenFrom: IPAddress(layout.settings.localAddress)))
    compiler.use(keyLocations: keyServers.locations)
    let (compiled, findings) = compiler.compile(revision: control.revision.number, registryVersion: view.registryVersion)
    let displaced = compiler.displacedPorts.map { UnopenedPort($0) }
    let snapshot = safeFeed.restricting(compiled)
    logins.use(compiler.allLogins, snapshot, control)
    contexts.use(snapshot.settings.workloadTLS, ownDomain: domains.current)
    let known: SiteSnapshot = siteSnapshot(domains)
    let identities: ProxyIdentities = contexts.identities(snapshot, foreign: sites.foreignDomains(contexts.foreign, known))
    let certificates = contexts.holdings
    let plan = ListenerPlan(
      snapshot, host: layout.settings.localAddress, secondHost: layout.settings.secondAddress, meshPort: layout.meshPort,
      forwards: forwards, captures: captures, hostCaptures: hostCaptures,
      withheld: ListenerPlan.uncertifiedGateways(of: snapshot, identities, open: served?.listeners ?? []))
    movingAddresses.expect(compiler.movingAddresses)
    var state = ProxyState(
      snapshot: snapshot, listeners: isDraining || isHolding ? [] : plan.listeners, identities: identities,
      keySets: allKeySets, options: layout.options(for: snapshot.settings),
      challenges: CertificateRecords.gatewayChallenges(in: control),
      transparentWorkloads: Set(hostCaptures.filter { !$0.value.inboundPorts.isEmpty }.keys.map(\.description)),
      confinement: confinedFeed.rules, portUsers: confinedFeed.rules.isHardened ? portUsers : nil)
    state.endings = endingsFeed.endings
    state.filterMemoryShares = compiler.quotaFactors.mapValues { $0 * FilterMemory.teamBytes }
    let result = await runtime.publish(state)
    runtime.watch(names: compiler.namesToResolve) { [weak self] in
      Task { await self?.refresh() }
    }
    let listeners = result.listeners + (isDraining ? [] : plan.refused)
    // Rules lead only to listeners that are open.
    let stopped = result.listeners.isEmpty ? [] : stoppedUnits(besides: hostCaptures, snapshot, listeners)
    if !result.listeners.isEmpty {
      await hostCapture.apply(hostCaptures, snapshot, listeners, closing: stopped.compactMap(\.closed))
    }
    let failed = listeners.compactMap { UnopenedPort($0, snapshot) }
    let unopened = failed + displaced
    if unopened != served?.unopened ?? [] {
      report(unopened, Set(listeners.filter { $0.error == nil }.map(\.listener.name)))
    }
    if !failed.isEmpty || endingsFeed.awaitsDeadNode { refreshLater() }
    movingAddresses.use(compiler.movingAddresses, servedBy: listeners, of: snapshot)
    served = Serving(
      snapshot: snapshot, listeners: listeners, tokenRules: compiler.tokenRules, findings: findings + confinedFeed.findings,
      notEnforced: decoded.notEnforced, openGuards: decoded.openGuards, unopened: unopened,
      capturedPorts: hostCaptures.values.flatMap(\.inboundPorts), isHardened: confinedFeed.rules.isHardened,
      trial: trialFeed.served, stoppedUnits: stopped.map(\.unit),
      floatingHolders: endingsFeed.floating.byAddress.mapValues { $0[0].node.string },
      followed: FollowedState(control, secrets: secrets, endings: state.endings, workloads: registeredKeys),
      certificates: certificates)
    crashWatch?.roundEnded(leftOut: safeFeed.leftOut)
    keyServers.use(compiler.keyServers)
    sites.use(known)
    publications.continuation.yield()
    if followed == nil { await cluster.report(revisionServed: snapshot.revision) }
    markServed(view.registry)
  }

  private var secrets: SecretSeal { followed?.secrets ?? cluster.secrets }
  private var registeredKeys: Set<String> { Set(outboundPorts.keys.map { "\($0)@\(cluster.local.name)" }) }

  private func stoppedUnits(
    besides captures: [WorkloadKey: HostCaptureSettings], _ snapshot: MeshSnapshot, _ listeners: [ListenerStatus]
  ) -> [(unit: StoppedUnit, closed: ClosedPorts?)] {
    let (node, detached) = (cluster.local.name, endingsFeed.endings.detached)
    // Exactly those that get rules: a registration comes before its row, and goes after it.
    let served = (captures.isEmpty ? [] : snapshot.localWorkloads).filter { $0.outboundPort != nil }
    let running = served.map { snapshot.workloads[$0.workload] }.compactMap { facts in
      WorkloadKey(facts).flatMap { captures[$0] }.map { (facts: facts, settings: $0) }
    }
    return attachedUnits.stopped(besides: running) { detached.contains($0.workload(on: node).key) }.map { record in
      let taken =
        running.flatMap(\.settings.inboundPorts) + listeners.filter { !$0.listener.isUDP }.compactMap { $0.address?.port }
      let ports = record.ports.filter { !taken.contains($0) }
      let closed = ports.filter { record.failsClosed || compiler.restrictsAccess(to: record.workload(on: node), port: $0) }
      let exclusions = closed.isEmpty ? nil : try? Exclusions(outbound: [], inbound: record.excluded)
      return (StoppedUnit(unit: record.unit, ports: ports, closedPorts: closed), exclusions.map { ClosedPorts(closed, $0) })
    }
  }

  private var portUsers: PortUsers {
    var workloads: [String: PortUsers.Workload] = [:]
    for (key, own) in users {
      workloads["\(key)@\(cluster.local.name)"] = PortUsers.Workload(users: own.ofPorts, isCaptured: hostCaptures[key] != nil)
    }
    return PortUsers(workloads, denied: denied)
  }

  private func markServed(_ registry: Registry) {
    servedRegistry = registry
    for (id, waiter) in waiters where isServed(waiter.awaited) {
      waiters[id] = nil
      waiter.continuation.resume()
    }
  }

  /// The cluster's state; the remembered one until the log has caught up with it.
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
  private func feed(_ control: ControlState, _ rights: Rights) {
    compiler.use(isolatesTenants: control.settings.isolatesTenants ?? layout.settings.isolatesTenants)
    compiler.use(teams: control.rights.teamNames)
    compiler.use(releases: releases.splits(in: control))
    if control.addresses != allocated {
      let changes = control.addresses.changes(since: allocated)
      allocated = control.addresses
      compiler.use(allocated: changes.allocated.mapValues { "\($0)" }, freed: changes.freed)
    }
    let stored = safeFeed.change(to: control, &decoded, secrets: secrets)
    if case .everything = stored { compiler.use(stored: safeFeed.storedBesideLogins) }
    guardObjects.take(stored, at: control.revision)
    switch confinedFeed.confine(trialFeed.overlay(stored, on: decoded), under: rights) {
    case .everything(let objects): compiler.replace(objects: objects)
    case .some(let gone, let put):
      for key in gone { compiler.remove(key) }
      for object in put { compiler.put(object) }
    }
  }

  /// Gives the compiler the workloads that have changed; false when there are none.
  @discardableResult private func feed(_ view: ClusterView) -> Bool {
    nodes.update(view)
    if followed == nil { endingsFeed.followAddresses(view) }
    let surroundings = WorkloadFeed.Surroundings(
      live: nodes.live, addresses: nodes.addresses, hosts: nodes.hosts, floating: endingsFeed.floating.byHolder,
      outboundPorts: outboundPorts, uncertified: contexts.holdings?.uncertified ?? [])
    let hasOtherSites: Bool = siteFeed.follow(view, controlToServe(view))
    if hasOtherSites { compiler.use(imports: siteFeed.imports) }
    let change = workloadFeed.change(to: view.registry, in: surroundings)
    let hasOtherEndings = followed == nil && endingsFeed.take(change, view, at: EventLoop.monotonicNow())
    switch change {
    case .everything(let records): compiler.replace(workloads: records)
    case .some(let gone, let put):
      if gone.isEmpty, put.isEmpty { return hasOtherSites || hasOtherEndings }
      for key in gone { compiler.removeWorkload(key) }
      for record in put { compiler.put(record) }
    }
    return true
  }

  private func siteSnapshot(_ domains: WorkloadDomains) -> SiteSnapshot {
    var known: SiteSnapshot = siteFeed.current
    known.trustDomain = domains.current
    if layout.isBorder { (known.exports, known.takenDomains) = (compiler.exportsInTurn, contexts.takenDomains) }
    return known
  }
}
