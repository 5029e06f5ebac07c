import Admin
import AdminProtocol
import Cluster
import Consensus
import EnvoyAPI
import FeatureSupport
import HTTPServer
import LoginControl
import Membership
import MeshActors
import Networking
import NodeSetup
import Primitives
import Proxy
import SiteControl
import SnapshotModel
import Synchronization
import Transport

/// One node: its parts built in order, started in order, and stopped in the opposite one.
actor NodeRuntime {
  nonisolated let parts: NodeParts
  nonisolated let loop: EventLoop
  nonisolated let links: LinkNetwork
  nonisolated let system: SocketActorSystem
  nonisolated let cluster: ClusterRuntime
  nonisolated let proxy: ProxyRuntime
  nonisolated let snapshots: SnapshotPublisher
  nonisolated let features: ServedFeatures
  nonisolated let discoveryWakeup = Wakeup()
  var gatewayCertificates = GatewayCertificates()
  private nonisolated let xdsWakeup = Wakeup()
  private nonisolated let actors: [any MeshActor]
  nonisolated let ownTraffic: TrafficRecorder
  nonisolated let meshTraffic: TrafficCollection
  nonisolated let adminState: AdminState
  nonisolated let discovery: DiscoveryActor
  nonisolated let workloads: LocalWorkloads
  nonisolated let gateways: LocalGateways
  nonisolated let nodeFeatures: NodeFeatures
  nonisolated let identities: CertificateManager
  nonisolated let secretFetcher: SecretFetcher
  nonisolated let configuration: ConfigurationClient
  nonisolated let firstConfiguration: FirstConfiguration
  nonisolated let serving: RevisionPropagation
  nonisolated let bundles: SPIFFEBundleCache
  nonisolated let keySets: JWKSCache
  nonisolated let xds: XDSServer
  nonisolated let modules: WasmModuleLoader
  nonisolated let startedAt = ContinuousClock.now
  nonisolated let lastKnown: LastKnownState
  nonisolated let catchingUp: StartupCatchUp
  nonisolated let kubernetes: KubernetesEndpoint
  nonisolated let applicationMetrics: ApplicationMetricsReader

  nonisolated var file: ClusterFile { parts.file }
  nonisolated var node: ClusterFile.Node { parts.node }
  nonisolated var options: StartOptions { parts.options }
  nonisolated var log: NodeLog { parts.log }

  var servers: [LoopBound<SmallHTTPServer>] = []
  var grpcServers: [LoopBound<LocalGRPCServer>] = []
  /// Empty before start and after stop, since components retain the node.
  nonisolated let componentList: Mutex<[any NodeComponent]> = Mutex([])
  var tasks: [Task<Void, Never>] = []
  /// Wakes `NodeProcess` when a signal arrives or a reason to exit is set.
  nonisolated let attention = Wakeup()
  private(set) var isAskedToLeave = false { didSet { attention.signal() } }
  var isStopping = false
  var isResuming = false
  var reload = ReloadState.idle { didSet { attention.signal() } }
  /// The reason why this node must exit, if any.
  private(set) var reasonToEnd: String? { didSet { attention.signal() } }
  /// The leader's state, from which this node restarts because its own Raft history has diverged.
  private(set) var replacement: ControlState? { didSet { attention.signal() } }
  /// Retained here, since the actor system holds actors weakly.
  private var diagnosis: DiagnosisActor?

  /// Reads the disk, binds the cluster's ports and builds everything; nothing is served yet.
  init(
    file: ClusterFile, node: ClusterFile.Node, options: StartOptions, log: NodeLog, clock: WallClock = .system
  ) async throws {
    let parts = try NodeParts(file: file, node: node, options: options, log: log, clock: clock)
    self.parts = parts
    applicationMetrics = ApplicationMetricsReader(log: log)
    var seeds = SeededGenerator(seed: UInt64.random(in: .min ... .max))
    let (linkEvents, linkEventSink) = AsyncStream.makeStream(of: LinkEvent.self, bufferingPolicy: .bufferingNewest(4_096))
    let localSites = LocalSites()
    let servedLogins = ServedLogins()
    do {
      loop = try EventLoop(name: "control")
      try loop.start()
      links = try parts.links(on: loop) { linkEventSink.yield($0) }
      cluster = try parts.cluster(over: links, seed: seeds.next())
      system = parts.actorSystem(of: cluster)
      let layout = try parts.proxyLayout()
      proxy = try parts.proxy(layout, seed: seeds.next())
      features = parts.features(layout.settings, localSites, for: proxy, cluster)
      snapshots = parts.snapshots(
        layout, features, localSites, servedLogins, for: proxy, cluster, waking: [discoveryWakeup, xdsWakeup])
    } catch { throw StartFailure(error, of: node) }
    for note in parts.storage.notes { log.warning(note) }

    let allowlist = EgressAllowlist(cluster: cluster, snapshots: snapshots, served: features.confinement) {
      ClusterFile.addressesOfThisHost()
    }
    ownTraffic = TrafficRecorder(proxy: proxy, capture: features.hostCapture, clock: clock) { [releases = features.releases] in
      releases.count($0)
    }
    meshTraffic = TrafficCollection(cluster: cluster, system: system, clock: clock)
    adminState = AdminState(
      meshTraffic, cluster: cluster, proxy: proxy, snapshots: snapshots, clock: clock, features: features,
      directory: parts.directory, demoDirectory: file.isRunByDemo ? file.demoDirectory : nil)
    modules = parts.modules(system, cluster, allowlist, for: proxy, on: loop)
    secretFetcher = SecretFetcher(
      cluster: cluster, system: system, snapshots: snapshots, directory: "\(parts.directory)/pki", report: { log.warning($0) })
    keySets = parts.keySets(for: snapshots, features.keyServers, allowlist, resolvingBy: proxy, on: loop, seed: seeds.next())
    actors =
      parts.actors(system, cluster, snapshots, features, ownTraffic, secretFetcher, keySets, borrowingFor: proxy) + [
        ModuleActor(loader: modules, actorSystem: system),
        RelayActor(cluster: cluster, traffic: meshTraffic, actorSystem: system),
      ]
    proxy.budgets.borrow(from: RateLimitBorrower(cluster: cluster, system: system))
    configuration = ConfigurationClient(cluster: cluster, system: system)
    catchingUp = StartupCatchUp(configuration, cluster: cluster, hasEarlierData: !UnusedMark(in: parts.directory).exists)
    kubernetes = KubernetesEndpoint(
      parts: parts, cluster: cluster, configuration: configuration, snapshots: snapshots,
      gatewayVIPs: features.gatewayVIPs, catchingUp: catchingUp)
    firstConfiguration = FirstConfiguration(of: file, cluster: cluster, client: configuration, log: log, audit: parts.audit)
    serving = RevisionPropagation(cluster: cluster, system: system)
    discovery = DiscoveryActor(cluster: cluster, snapshots: snapshots, actorSystem: system)
    lastKnown = LastKnownState(cluster: cluster, storage: parts.storage, clock: clock, remembered: parts.remembered)
    bundles = parts.bundles(for: snapshots, resolvingBy: proxy, on: loop, seed: seeds.next())
    identities = parts.identities(system, cluster, provingTo: links, snapshots, seed: seeds.next())
    nodeFeatures = NodeFeatures(
      logins: parts.logins(servedLogins, system, cluster, snapshots, allowlist, for: proxy),
      acme: parts.acme(system, cluster, snapshots, secretFetcher, allowlist, resolvingBy: proxy),
      sites: parts.sites(localSites, system, cluster, snapshots, identities, resolvingBy: proxy))
    let preparation = Preparation()
    workloads = parts.workloads(system, cluster, calledBy: proxy, on: loop) { try await preparation.run() }
    gateways = parts.gateways(cluster) { try await preparation.run() }
    xds = XDSServer(
      workloads: workloads, identities: identities, snapshots: snapshots, newSnapshot: xdsWakeup, traffic: ownTraffic,
      nodeAddress: node.address)
    preparation.set { [weak self] in try await self?.prepareWorkloads() }
    tasks.append(Task { [cluster] in await Self.follow(linkEvents, cluster, LinkLog(log)) })
  }

  private static func follow(_ events: AsyncStream<LinkEvent>, _ cluster: ClusterRuntime, _ log: LinkLog) async {
    for await reported in events {
      let event = LinkRefusal.advised(reported, isWorker: cluster.isWorker)
      await cluster.received(event)
      await log.note(event)
    }
  }

  // MARK: Start

  /// Starts serving from the state saved on disk, and then joins the cluster.
  func start() async throws {
    diagnosis = DiagnosisActor(actorSystem: system) { [weak self] part in
      guard let self else { throw MeshError(.unavailable, "the node ends") }
      return try await NodeReport(node: services).files(ofPart: part)
    } inspection: { [weak self] subject, question in
      guard let self else { throw MeshError(.unavailable, "the node ends") }
      return try await NodeInspection(node: services).answer(subject, question)
    }
    componentList.withLock { [made = makeComponents()] in $0 = made }
    await ownTraffic.use(certificates: { [weak self] in await self?.certificateSpans ?? [] })
    await ownTraffic.use(lapses: { [workloads] in await workloads.repeatedLapses })
    await ownTraffic.use(problems: { [weak self] in await self?.reportedProblems ?? [] })
    await nodeFeatures.logins.serve { [weak self] in await self?.dashboardBehindLogin($0) }
    KeptCalls(proxy: proxy, storage: parts.storage).restore(isResuming: parts.isResuming)
    await workloads.require(certificatesOf: identities)
    if parts.isResuming { await holdListeners() }
    do {
      await snapshots.refresh()
      await followBundles()
      await keySets.follow(snapshots)
      await modules.want(snapshots.modules)
      judgeAdmissions()
      await cluster.prepare(
        authorityKey: parts.authority.key, contacts: options.token?.contacts ?? [],
        controlKey: options.token == nil ? ControlKeyFile(in: parts.directory).key : [])
      try links.listen()
      try await cluster.start(forward: RemoteProposals.forward(using: system)) { [system] in
        await NodeInspection.version(of: $0, using: system)
      }
      try startServers()
    } catch let error as SystemError {
      throw StartFailure(error, of: node)
    }
    await kubernetes.openIfWanted()
    await startComponents(.joined)
    if parts.isResuming { await resume() } else { tasks.append(Task { await self.startGateways() }) }
    await startComponents(.accepting)
    if let warning = OpenFiles.warning { log.warning(warning) }
    log.info(
      "node \(node.name) of cluster \(file.cluster) runs at \(node.hosts.all.joined(separator: " and ")), admin socket \(file.adminSocketPath(of: node))"
    )
  }

  private func judgeAdmissions() {
    let listed = Set(cluster.local.listed.map(\.name))
    let clock = parts.clock
    links.onAdmission { [cluster] node, trust, authorities, ownsFirst in
      let view = cluster.view
      let soleVoter = view.raft.configuration.voters == [view.raft.local] ? view.raft.local : nil
      return LinkAdmission(listed: listed, control: view.control, hasLeader: view.raft.leader != nil, soleVoter: soleVoter)
        .denial(of: node, trust: trust, authorities: authorities, ownsFirst: ownsFirst)
    }
    links.onToken { [cluster] token, node, authorities in
      cluster.tokenValidator.answer(to: JoinTokenID(token), of: node, offering: authorities, at: clock.milliseconds())
    }
  }

  func startGateways() async {
    do { try await gateways.start() } catch { log.error("the gateways of this node: \(error)") }
  }

  func joinSite(by token: String) async {
    do {
      try await nodeFeatures.sites.join(by: token)
    } catch let refusal as AdminFailure where refusal.code == .conflict {
      end(because: refusal.message)
    } catch {
      log.error("this node runs, but is no guest yet: \(error)")
    }
  }

  func followGrant() async {
    for await _ in cluster.changes(of: .trust) {
      do { try await gateways.followGrant() } catch { log.error("the gateways of this node: \(error)") }
    }
  }

  /// Opens listeners for the workloads there are, and gets the certificates they need.
  private func prepareWorkloads() async throws {
    let needs = await workloads.needs
    let ofGateways = await gateways.needs
    let accounts = needs.accounts.merging(ofGateways.accounts) { $1 }
    await identities.want(accounts, version: needs.version &+ ofGateways.version, within: isStopping ? .zero : .seconds(10))
    if !isStopping { await secretFetcher.settle() }
    // Open ports after getting the certificates, since a port without one could make no calls.
    await snapshots.use(needs)
  }

  // MARK: Following

  func followCluster() async {
    var before = cluster.view
    var news = ClusterEventLog(log, node: node.name, told: parts.remembered?.revision ?? .zero)
    var newMembers = NewMembers(after: parts.remembered)
    // Keep following changes during shutdown: the node serves each new revision until its last client is gone.
    for await change in cluster.changes() {
      let view = cluster.view
      news.tell(before, view)
      newMembers.tell(view, on: node.name, to: parts.audit)
      let isNew = startedAt.duration(to: .now) < .seconds(30)
      let events = ClusterEvents.between(before, view, isNew: isNew, at: parts.clock.milliseconds())
      if !events.isEmpty { await ownTraffic.note(catchingUp.witnessed(among: events)) }
      let hasServedRecords = view.control.auxiliary.mesh.hasOtherServedRecords(than: before.control.auxiliary.mesh)
      before = view
      if change.contains(.members) { system.update(gone: Set(view.members.filter { !$0.state.isLive }.map(\.name))) }
      if hasServedRecords || !change.isDisjoint(with: [.objects, .trust, .addresses]) {
        await snapshots.refresh()
      } else if !change.isDisjoint(with: [.registry, .members]) {
        await snapshots.workloadsMayHaveChanged()
      }
      if change.contains(.objects) {
        await followBundles()
        await keySets.follow(snapshots)
        await modules.want(snapshots.modules)
      }
      if view.heldRoles.contains(.configuration), view.control.revision == .zero { firstConfiguration.wakeup.signal() }
    }
  }

  /// Fetches the SPIFFE bundles that the configuration in force names. Stored bundles stay until there is a configuration.
  private func followBundles() async {
    guard let snapshot = await snapshots.serving?.snapshot, snapshot.revision > 0 else { return }
    await bundles.want(snapshot.settings.workloadTLS.authorities.bundleURLs)
  }

  // MARK: Stop

  /// Stops the node if its host's address changes, and returns whether it did.
  func stopWhenMoved(_ placement: NodePlacement) async -> Bool {
    guard let addresses = await placement.nextAddresses(warn: log.warning, inform: log.info), !isStopping else { return false }
    log.warning("the addresses of this host have changed; the node starts again at \(addresses.joined(separator: " and "))")
    askToLeave()
    return true
  }

  func askToLeave() { isAskedToLeave = true }

  func restart(with state: ControlState) { replacement = state }

  func end(because reason: String) { reasonToEnd = reason }

  /// Withdraws workloads, finishes requests, tells the others, and closes everything.
  ///
  /// - Parameter wanted: how long requests may take to finish; nil: `terminationDrainDuration`, which is 5 s in Istio.
  func stop(drain wanted: Duration?) async {
    await stopComponents(.leaving)
    isStopping = true
    let written = await snapshots.serving?.snapshot.settings.proxy.terminationDrain
    let drain = wanted ?? written ?? .seconds(5)
    let plan = DrainPlan(drain, from: .now)
    await gateways.leave()
    await workloads.leave(within: plan.workloads)
    await features.hostCapture.stop()
    await snapshots.drain()
    if !(await proxy.drain(within: plan.clients(at: .now))) { log.warning("some requests did not finish within \(drain)") }
    await stopComponents(.draining(until: .now + plan.clients(at: .now)))
    await stopComponents(.drained)
    // Close this late, so that waiting for a revision includes this node for as long as it has clients.
    await snapshots.close()
    await workloads.close()
    await gateways.close()
    await stopControlPlane()
    await stopProxy()
    await closeStorage()
    loop.stop()
    system.shutDown()
    componentList.withLock { $0 = [] }
  }

  /// Ends everything that only one process of a node may run at a time.
  func stopControlPlane() async {
    await cluster.leave()
    for task in tasks { task.cancel() }
    await kubernetes.close()
    await stopComponents(.closing)
    await links.close(reason: "stopping")
    await cluster.stop()
    for server in servers { loop.post { server.value.stop() } }
    for server in grpcServers { loop.post { server.value.stop() } }
  }

  func stopProxy() async {
    await proxy.stop()
    parts.denials.tellLeftOut()
    await wait(atMost: LogLimits.stalledAfter) { parts.audit?.isSettled ?? true }
  }

  func closeStorage() async {
    await lastKnown.save()
    await withCheckedContinuation { continuation in parts.storage.close { continuation.resume() } }
  }
}

/// Breaks the circular dependency between the node and its workloads.
private final class Preparation: Sendable {
  private let action = Mutex<(@Sendable () async throws -> Void)?>(nil)
  func set(_ body: @escaping @Sendable () async throws -> Void) { action.withLock { $0 = body } }
  func run() async throws { try await action.withLock { $0 }?() }
}
