import Admin
import AdminProtocol
import Cluster
import Consensus
import EnvoyAPI
import FeatureSupport
import LoginControl
import Membership
import MeshActors
import ModuleControl
import Networking
import NodeSetup
import Primitives
import Proxy
import RateLimitControl
import SiteControl
import SnapshotModel
import Synchronization
import Transport

/// One node: its parts built in order, started in order, and stopped in the opposite one.
actor NodeRuntime {
  nonisolated let parts: NodeParts
  nonisolated let cluster: ClusterRuntime
  nonisolated let system: SocketActorSystem
  nonisolated let proxy: ProxyRuntime
  nonisolated let snapshots: SnapshotPublisher
  nonisolated let features: ServedFeatures
  nonisolated let nodeFeatures: NodeFeatures
  nonisolated let workloads: LocalWorkloads
  nonisolated let gateways: LocalGateways
  nonisolated let identities: CertificateManager
  nonisolated let secretFetcher: SecretFetcher
  nonisolated let documents: FetchedDocuments
  nonisolated let discovery: DiscoveryRole
  nonisolated let ownTraffic: TrafficRecorder
  nonisolated let lastKnown: LastKnownState
  nonisolated let catchingUp: StartupCatchUp
  nonisolated let adminState: AdminState
  nonisolated let xds: XDSServer
  nonisolated let kubernetes: KubernetesEndpoint
  nonisolated let applicationMetrics: ApplicationMetricsReader
  nonisolated let components = RunningComponents()
  var servers: NodeServers
  var lifecycle = NodeLifecycle()
  var gatewayCertificates = GatewayCertificates()
  /// Retained here, since the actor system holds actors weakly.
  private var actors: [any MeshActor]

  nonisolated var file: ClusterFile { parts.file }
  nonisolated var node: ClusterFile.Node { parts.node }
  nonisolated var options: StartOptions { parts.options }
  nonisolated var log: NodeLog { parts.log }
  nonisolated var links: LinkNetwork { cluster.links }
  nonisolated var loop: EventLoop { links.loop }
  nonisolated var access: ConnectedCluster { ConnectedCluster(cluster, system: system, clock: parts.clock) }
  nonisolated var configuration: ConfigurationClient { ConfigurationClient(cluster: cluster, system: system) }
  nonisolated var serving: RevisionPropagation { RevisionPropagation(cluster: cluster, system: system) }
  var isStopping: Bool { lifecycle.isStopping }
  var isResuming: Bool { lifecycle.isResuming }

  /// Reads the disk, binds the cluster's ports and builds everything; nothing is served yet.
  init(
    file: ClusterFile, node: ClusterFile.Node, options: StartOptions, log: NodeLog, clock: WallClock = .system
  ) async throws {
    let parts = try NodeParts(file: file, node: node, options: options, log: log, clock: clock)
    self.parts = parts
    applicationMetrics = ApplicationMetricsReader(log: log)
    var seeds = SeededGenerator(seed: UInt64.random(in: .min ... .max))
    let (linkEvents, linkEventSink) = AsyncStream.makeStream(of: LinkEvent.self, bufferingPolicy: .bufferingNewest(4_096))
    let discoveryWakeup = Wakeup()
    let xdsWakeup = Wakeup()
    let loop: EventLoop
    let links: LinkNetwork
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

    let access = ConnectedCluster(cluster, system: system, clock: clock)
    let allowlist = EgressAllowlist(cluster: cluster, snapshots: snapshots, served: features.confinement) {
      ClusterFile.addressesOfThisHost()
    }
    ownTraffic = TrafficRecorder(proxy: proxy, capture: features.hostCapture, clock: clock) { [releases = features.releases] in
      releases.count($0)
    }
    let meshTraffic = TrafficCollection(cluster: cluster, system: system, clock: clock)
    adminState = AdminState(
      meshTraffic, cluster: cluster, proxy: proxy, snapshots: snapshots, clock: clock, features: features,
      directory: parts.directory, demoDirectory: file.isRunByDemo ? file.demoDirectory : nil)
    let modules = parts.modules(system, cluster, allowlist, for: proxy, on: loop)
    secretFetcher = SecretFetcher(
      cluster: cluster, system: system, snapshots: snapshots, directory: "\(parts.directory)/pki", report: { log.warning($0) })
    let keySets = parts.keySets(
      for: snapshots, features.keyServers, allowlist, resolvingBy: proxy, on: loop, seed: seeds.next())
    lastKnown = LastKnownState(cluster: cluster, storage: parts.storage, clock: clock, remembered: parts.remembered)
    actors =
      parts.actors(system, cluster, snapshots, features, ownTraffic, secretFetcher, keySets, lastKnown, borrowingFor: proxy) + [
        ModuleActor(loader: modules, actorSystem: system),
        RelayActor(cluster: cluster, traffic: meshTraffic, actorSystem: system),
      ]
    proxy.budgets.borrow(from: RateLimitBorrower(cluster: cluster, system: system))
    let configuration = ConfigurationClient(cluster: cluster, system: system)
    catchingUp = StartupCatchUp(configuration, cluster: cluster, hasEarlierData: !UnusedMark(in: parts.directory).exists)
    kubernetes = KubernetesEndpoint(
      parts: parts, cluster: cluster, configuration: configuration, snapshots: snapshots,
      gatewayVIPs: features.gatewayVIPs, catchingUp: catchingUp)
    discovery = DiscoveryRole(
      parts: parts, access: access,
      discovery: DiscoveryActor(cluster: cluster, snapshots: snapshots, actorSystem: system), discoveryWakeup: discoveryWakeup)
    let bundles = parts.bundles(for: snapshots, resolvingBy: proxy, on: loop, seed: seeds.next())
    documents = FetchedDocuments(
      bundles: bundles, keySets: keySets, modules: modules, features: features, proxy: proxy, snapshots: snapshots, clock: clock
    )
    identities = parts.identities(system, cluster, provingTo: links, snapshots, seed: seeds.next())
    nodeFeatures = NodeFeatures(
      logins: parts.logins(servedLogins, system, cluster, access, snapshots, allowlist, for: proxy),
      acme: parts.acme(system, cluster, access, snapshots, secretFetcher, allowlist, resolvingBy: proxy),
      sites: parts.sites(localSites, system, cluster, access, snapshots, identities, resolvingBy: proxy))
    let preparation = Preparation()
    workloads = parts.workloads(system, cluster, calledBy: proxy, on: loop) { try await preparation.run() }
    gateways = parts.gateways(cluster) { try await preparation.run() }
    xds = XDSServer(
      workloads: workloads, identities: identities, snapshots: snapshots, newSnapshot: xdsWakeup, traffic: ownTraffic,
      nodeAddress: node.address)
    servers = NodeServers(on: loop, log: log)
    preparation.set { [weak self] in try await self?.prepareWorkloads() }
    components.keep(Task { [cluster] in await Self.follow(linkEvents, cluster, LinkLog(log)) })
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
    let diagnosis = DiagnosisActor(actorSystem: system) { [weak self] part in
      guard let self else { throw MeshError(.unavailable, "the node ends") }
      return try await services.nodeReport.files(ofPart: part)
    } inspection: { [weak self] subject, question in
      guard let self else { throw MeshError(.unavailable, "the node ends") }
      return try await services.inspectionAnswers.answer(subject, question)
    }
    actors.append(diagnosis)
    components.use(makeComponents())
    await ownTraffic.use(certificates: { [weak self] in await self?.certificateSpans ?? [] })
    await ownTraffic.use(lapses: { [workloads] in await workloads.repeatedLapses })
    await ownTraffic.use(problems: { [weak self] in await self?.reportedProblems ?? [] })
    await nodeFeatures.logins.serve { [weak self] in await self?.dashboardBehindLogin($0) }
    KeptCalls(proxy: proxy, storage: parts.storage).restore(isResuming: parts.isResuming)
    await workloads.require(certificatesOf: identities)
    if parts.isResuming { await holdListeners() }
    do {
      await snapshots.refresh()
      await documents.followConfiguration()
      judgeAdmissions()
      await cluster.prepare(
        authorityKey: parts.authority.key, contacts: options.token?.contacts ?? [],
        controlKey: options.token == nil ? ControlKeyFile(in: parts.directory).key : [])
      try links.listen()
      try await cluster.start(forward: RemoteProposals.forward(using: system))
      try startServers()
    } catch let error as SystemError {
      throw StartFailure(error, of: node)
    }
    await kubernetes.openIfWanted()
    await components.start(.joined)
    if parts.isResuming { await resume() } else { components.keep(Task { await self.startGateways() }) }
    await components.start(.accepting)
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

  // MARK: Stop

  /// Stops the node if its host's address changes, and returns whether it did.
  func stopWhenMoved(_ placement: NodePlacement) async -> Bool {
    guard let addresses = await placement.nextAddresses(warn: log.warning, inform: log.info), !isStopping else { return false }
    log.warning("the addresses of this host have changed; the node starts again at \(addresses.joined(separator: " and "))")
    askToLeave()
    return true
  }

  func askToLeave() { lifecycle.askToLeave() }

  func restart(with state: ControlState) { lifecycle.restart(with: state) }

  func end(because reason: String) { lifecycle.end(because: reason) }

  /// Withdraws workloads, finishes requests, tells the others, and closes everything.
  ///
  /// - Parameter wanted: how long requests may take to finish; nil: `terminationDrainDuration`, which is 5 s in Istio.
  func stop(drain wanted: Duration?) async {
    await components.stop(.leaving)
    lifecycle.isStopping = true
    let written = await snapshots.serving?.snapshot.settings.proxy.terminationDrain
    let drain = wanted ?? written ?? .seconds(5)
    ServiceManager.askForTimeToStop(drain: drain)
    let plan = DrainPlan(drain, from: .now)
    await gateways.leave()
    await workloads.leave(within: plan.workloads)
    await features.hostCapture.stop()
    await snapshots.drain()
    if !(await proxy.drain(within: plan.clients(at: .now))) { log.warning("some requests did not finish within \(drain)") }
    await components.stop(.draining(until: .now + plan.clients(at: .now)))
    await components.stop(.drained)
    // Close this late, so that waiting for a revision includes this node for as long as it has clients.
    await snapshots.close()
    await workloads.close()
    await gateways.close()
    await stopControlPlane()
    await stopProxy()
    await closeStorage()
    loop.stop()
    system.shutDown()
    components.release()
  }

  /// Ends everything that only one process of a node may run at a time.
  func stopControlPlane() async {
    await cluster.leave()
    components.cancelTasks()
    await kubernetes.close()
    await components.stop(.closing)
    await links.close(reason: "stopping")
    await cluster.stop()
    servers.stop()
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
