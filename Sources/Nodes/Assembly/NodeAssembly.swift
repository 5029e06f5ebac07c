import ACMEControl
import Admin
import Capture
import Cluster
import Consensus
import FeatureSupport
import FoundationEssentials
import Glibc
import HTTPClient
import LoginControl
import Membership
import MeshActors
import MeshCompiler
import MeshObjects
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

/// Builds the running parts of a node, in the order below. Nothing is served yet.
extension NodeParts {
  func links(on loop: EventLoop, events: @escaping @Sendable (LinkEvent) -> Void) throws -> LinkNetwork {
    let local = try LocalNode(node, of: file, incarnation: incarnation)
    return try LinkNetwork(
      loop: loop, local: local, credentials: try linkCredentials(identity, trust), wallSeconds: { [clock] in clock.seconds },
      events: events)
  }

  func actorSystem(of cluster: ClusterRuntime) -> SocketActorSystem {
    let system = SocketActorSystem(carrier: cluster.links, gate: CallRights.gate(of: cluster))
    // Successful calls are not logged here, since `ClusterEventLog` logs their effects.
    system.onTracedCall { [log] call in
      // Skip failed calls from worker nodes, which could otherwise flood the log.
      guard call.failed, cluster.view.isControlNode(call.caller) else { return }
      log.info(
        "call of \(call.actor) from \(call.caller) failed after \(Int(call.duration.inMilliseconds)) ms, trace \(call.trace.traceparent)"
      )
    }
    return system
  }

  func cluster(over links: LinkNetwork, seed: UInt64) throws -> ClusterRuntime {
    // A node that joined later must not derive the initial voters from its own cluster file.
    let voters = file.hasJoined ? [] : file.initialVoters
    var local = ClusterLocal(
      name: node.name, cluster: file.cluster, trustDomain: file.trustDomain,
      address: NodeAddress(host: node.dialledAddress, port: file.ports.link), locality: node.locality, incarnation: incarnation,
      meshPort: file.ports.mesh,
      seeds: file.nodes.filter { $0.name != node.name }.map {
        Seed(name: $0.name, address: NodeAddress(host: $0.dialledAddress, port: file.ports.link), secondHost: $0.secondAddress)
      },
      configuration: ClusterConfiguration(voters: voters, learners: []))
    local.listenHost = node.address
    local.secondHost = node.secondAddress
    local.programVersion = MeshVersion.version
    local.votersWanted = file.voters
    local.isResuming = isResuming
    local.absentHost = file.nodes.first { $0.name == node.name && $0.address != node.address }?.address
    // A new token lets a former voter in again.
    if options.token != nil { unlink("\(directory)/\(FencingReason.formerVoterMark)") }
    local.withdrawal = FencingReason(markedIn: directory)
    return try ClusterRuntime(
      loop: links.loop, local: local, links: links, storage: storage, secrets: secrets, identity: identity, trust: trust,
      savedRegistry: rememberedEntries, clock: clock, seed: seed, denied: denials.report)
  }

  /// The proxy's settings that do not depend on the configuration.
  func proxyLayout() throws -> SnapshotPublisher.Layout {
    var settings = MeshSettings(
      cluster: file.cluster.string, trustDomain: file.trustDomain, localNode: node.name, localAddress: node.address,
      localLocality: Locality(parsing: node.locality))
    settings.secondAddress = node.secondAddress
    settings.domain = file.domain
    settings.nodePorts = file.nodePorts
    settings.isolatesTenants = file.configuration.isolatesTenants
    var options = ProxyOptions()
    file.limits.apply(to: &options)
    options.recordsCalls = file.callRecord
    switch file.accessLog {
    case "off": break
    case "stdout": options.accessLog = { LogOutput.standardOutput.add(calls: $0) }
    default:
      let access = LogOutput(
        try LogDestination.named(file.resolved(file.accessLog), orWarnIn: self.options.isService ? log : nil))
      options.accessLog = { access.add(calls: $0) }
    }
    if let audit { options.auditLog = { audit.output.add(calls: $0) } }
    options.ranShort = { [log] in log.error(ProxyProblems.text(of: $0)) }
    let receivers = ReceiverLog(log)
    options.receiverChanged = { receivers.note($0, isFailing: $1) }
    options.filterLog = { [log] line, isWarning in if isWarning { log.warning(line) } else { log.info(line) } }
    let logs = RequestLogs(in: directory, log)
    options.openLog = { logs.sink($0) }
    return SnapshotPublisher.Layout(settings: settings, meshPort: file.ports.mesh, options: options) { wanted, options in
      logs.options(for: wanted, over: options)
    }
  }

  /// Creates the proxy, which serves nothing until it gets a first snapshot.
  func proxy(_ layout: SnapshotPublisher.Layout, seed: UInt64) throws -> ProxyRuntime {
    let empty = MeshSnapshot.compile(revision: 0, registryVersion: 0, objects: [], workloads: [], settings: layout.settings)
    // The kernel spreads connections over all inherited sockets, so each needs a proxy thread.
    let workers = max(options.workers, previousWorkers)
    return try ProxyRuntime(
      workers: workers, serving: ProxyState(snapshot: empty.snapshot, options: layout.options), seed: seed)
  }

  func features(_ settings: MeshSettings, _ sites: LocalSites, for proxy: ProxyRuntime, _ cluster: ClusterRuntime)
    -> ServedFeatures
  {
    let replaced = ReplacedProcesses()
    let isInstalled: Bool = file.path == InstalledNode.clusterFile
    let guards = isInstalled ? try? readFile(InstalledNode.guardsFile, bytesMax: CaptureLimits.storedGuardsBytesMax) : nil
    let capture = HostCapture(
      node: node.name, incarnation: incarnation, directory: directory,
      hasOwnHost: isInstalled || IPAddress(node.address)?.isLoopback == false,
      stored: guards.flatMap { try? JSONDecoder().decode(StoredGuards.self, from: Data($0)) },
      store: { stored in
        guard isInstalled else { return }
        guard let stored else { return _ = unlink(InstalledNode.guardsFile) }
        try replaceFile(InstalledNode.guardsFile, with: Array(JSONEncoder().encode(stored)), mode: 0o600)
      },
      hasLeftovers: { await proxy.leftoverConnections() > 0 || !replaced.all.isEmpty },
      warn: { [log] in log.warning($0) })
    let stored = (try? storage.value(StoredFact.attachedUnits)).flatMap {
      try? JSONDecoder().decode([AttachedRecord].self, from: Data($0))
    }
    let attached = AttachedUnits(remembered: stored ?? []) { [storage] records in
      storage.set(StoredFact.attachedUnits, records.isEmpty ? nil : (try? JSONEncoder().encode(records)).map { Array($0) })
    }
    return ServedFeatures(
      cluster: cluster, settings: settings, grants: file.hostGrants, sites: sites, hostCapture: capture,
      attachedUnits: attached,
      replaced: replaced)
  }

  func snapshots(
    _ layout: SnapshotPublisher.Layout, _ features: ServedFeatures, _ sites: LocalSites, _ logins: ServedLogins,
    for proxy: ProxyRuntime, _ cluster: ClusterRuntime,
    waking readers: [Wakeup]
  ) -> SnapshotPublisher {
    let ports = PortLog(log)
    let capture = CaptureFeed(node: node.name, rules: features.hostCapture, units: features.attachedUnits)
    let siteFeed = sites.feed(for: cluster.local, isBorder: node.border != nil, clock: clock)
    // Order matters: access controls are checked as stored, and a trial's objects must also pass through `Confinement`.
    let inputs: [any SnapshotInput] = [
      features.guardObjects, TrialFeed(cluster.local), features.confinement, siteFeed, features.releases, features.keyServers,
      logins, features.gatewayVIPs, capture, ChallengeFeed(), DedicationFeed(),
    ]
    let subscribers: [any SnapshotSubscriber] =
      [capture, features.gatewayVIPs, features.keyServers, features.restrictionWatchers, sites] + readers
    return SnapshotPublisher(
      cluster: cluster, runtime: proxy, layout: layout, remembered: remembered, inputs: inputs, subscribers: subscribers,
      crashWatch: CrashWatch(directory: directory, loop: cluster.links.loop) { [log] in log.note($0) },
      report: { ports.note($0, open: $1) })
  }

  /// The actors that other nodes call. The system holds them weakly.
  func actors(
    _ system: SocketActorSystem, _ cluster: ClusterRuntime, _ snapshots: SnapshotPublisher, _ features: ServedFeatures,
    _ traffic: TrafficRecorder, _ secrets: SecretFetcher, _ keySets: JWKSCache, _ lastKnown: LastKnownState,
    borrowingFor proxy: ProxyRuntime
  ) -> [any MeshActor] {
    let wallSeconds: @Sendable () -> Int64 = { [clock] in clock.seconds }
    let decided: RemoteDecision.Report = { [audit] in audit?.note($0) }
    return [
      ProxyActor(publisher: snapshots, traffic: traffic, replaced: features.replaced, actorSystem: system) {
        features.releases.report($0)
      } fetchMissing: {
        if await secrets.settle() { await snapshots.refresh() }
        // Fetch key sets now, since a new rule refuses valid tokens until its keys arrive.
        await keySets.follow(snapshots)
        if await keySets.settle() { await snapshots.refresh() }
      } awaitStored: {
        try await lastKnown.awaitStored(revision: $0)
      },
      CredentialActor(cluster: cluster, snapshots: snapshots, authority: authority, clock: clock, actorSystem: system),
      ConfigActor(
        cluster: cluster, domain: file.domain, isolatesTenants: file.configuration.isolatesTenants, nodePorts: file.nodePorts,
        hostGrants: file.hostGrants, snapshots: snapshots, otherSites: { features.sites.served },
        wallSeconds: wallSeconds, decided: decided, actorSystem: system),
      CertificateAuthorityActor(
        cluster: cluster, authority: authority, lifetimes: lifetimes, wallSeconds: wallSeconds, actorSystem: system),
      JoinSecretActor(cluster: cluster, files: secretFiles, decided: decided, actorSystem: system),
      RateLimitActor(
        cluster: cluster, snapshots: snapshots, wallMilliseconds: clock.milliseconds, actorSystem: system,
        givenBack: { [budgets = proxy.budgets] in budgets.giveBack($0) }),
    ]
  }

  private static let forwardProxies = ForwardProxies { name in getenv(name).map { String(cString: $0) } }

  /// The HTTP client for servers outside the mesh.
  private static func client(resolvingBy proxy: ProxyRuntime, on loop: EventLoop) -> HTTPClient {
    HTTPClient(loop: loop, proxies: forwardProxies) { name, answer in proxy.lookUp(name, answer) }
  }

  func bundles(for snapshots: SnapshotPublisher, resolvingBy proxy: ProxyRuntime, on loop: EventLoop, seed: UInt64)
    -> SPIFFEBundleCache
  {
    SPIFFEBundleCache(
      client: Self.client(resolvingBy: proxy, on: loop),
      directory: "\(directory)/spiffe-bundles", seed: seed, unixSeconds: { [clock] in clock.seconds },
      tell: { [log] in log.note($0) }, changed: { await snapshots.use($0) })
  }

  func keySets(
    for snapshots: SnapshotPublisher, _ servers: KeyServers, _ allowlist: EgressAllowlist, resolvingBy proxy: ProxyRuntime,
    on loop: EventLoop, seed: UInt64
  ) -> JWKSCache {
    JWKSCache(
      client: Self.client(resolvingBy: proxy, on: loop),
      mesh: KeyServerClient(snapshots: snapshots, servers: servers, proxy: proxy), allowlist: allowlist,
      allowedHosts: Set(file.keySetHosts),
      directory: "\(directory)/key-sets", seed: seed,
      unixSeconds: { [clock] in clock.seconds }, tell: { [log] in log.note($0) },
      changed: { if servers.use($0) { await snapshots.refresh() } })
  }

  func logins(
    _ served: ServedLogins, _ system: SocketActorSystem, _ cluster: ClusterRuntime, _ access: ConnectedCluster,
    _ snapshots: SnapshotPublisher, _ allowlist: EgressAllowlist, for proxy: ProxyRuntime
  ) -> LoginsFeature {
    LoginsFeature(
      served, cluster: cluster, access: access, system: system, snapshots: snapshots, desk: proxy.logins,
      client: Self.client(resolvingBy: proxy, on: cluster.links.loop), allowlist: allowlist,
      allowedHosts: Set(file.keySetHosts), directory: "\(directory)/logouts", warn: { [log] in log.warning($0) })
  }

  func acme(
    _ system: SocketActorSystem, _ cluster: ClusterRuntime, _ access: ConnectedCluster, _ snapshots: SnapshotPublisher,
    _ secrets: SecretFetcher, _ allowlist: EgressAllowlist, resolvingBy proxy: ProxyRuntime
  ) -> ACMEFeature {
    let loop = cluster.links.loop
    let ordering = OrderingNode(
      cluster: access, loop: loop, lookUp: { proxy.lookUp($0, $1) },
      http: Self.client(resolvingBy: proxy, on: loop), allowlist: allowlist, hooks: file.dnsHooks.programs,
      tell: { [log] in log.note($0) })
    return ACMEFeature(on: ordering, cluster: cluster, system: system, snapshots: snapshots, secrets: secrets)
  }

  func sites(
    _ served: LocalSites, _ system: SocketActorSystem, _ cluster: ClusterRuntime, _ access: ConnectedCluster,
    _ snapshots: SnapshotPublisher, _ identities: CertificateManager, resolvingBy proxy: ProxyRuntime
  ) -> SitesFeature {
    SitesFeature(
      served, as: node.border, cluster: cluster, access: access, system: system, snapshots: snapshots, identities: identities,
      storage: storage, clusterFilePath: file.path, lookUp: { proxy.lookUp($0, $1) },
      tell: { [log] in log.note($0) })
  }

  func modules(
    _ system: SocketActorSystem, _ cluster: ClusterRuntime, _ allowlist: EgressAllowlist, for proxy: ProxyRuntime,
    on loop: EventLoop
  ) -> WasmModuleLoader {
    for problem in Self.forwardProxies.problems { log.warning(problem) }
    let fetcher = ModuleFetcher(
      client: Self.client(resolvingBy: proxy, on: loop), allowlist: allowlist, allowedHosts: file.moduleHosts,
      insecureRegistries: file.insecureRegistries)
    return WasmModuleLoader(
      cluster: cluster, system: system, proxy: proxy, fetcher: fetcher, directory: "\(directory)/modules",
      library: file.wasmtimeLibrary.map { file.resolved($0) }, tell: { [log] in log.note($0) })
  }

  private var lifetimes: IssuedLifetimes { IssuedLifetimes(node: file.certificates.node, workload: file.certificates.workload) }

  func identities(
    _ system: SocketActorSystem, _ cluster: ClusterRuntime, provingTo links: LinkNetwork, _ snapshots: SnapshotPublisher,
    seed: UInt64
  ) -> CertificateManager {
    let linksUpdatedAt = Mutex(ContinuousClock.now)
    return CertificateManager(
      cluster: cluster, system: system, authority: authority, directory: "\(directory)/pki", node: identity, trust: trust,
      operatorRoots: operatorRoots, lifetimes: lifetimes, clock: clock, seed: seed,
      changed: { holdings in
        linksUpdatedAt.withLock { updatedAt in
          guard updatedAt <= holdings.takenAt else { return }
          updatedAt = holdings.takenAt
          do { try links.update(linkCredentials(holdings.node, holdings.trust)) } catch {
            log.error("the renewed certificate cannot be used for links: \(error)")
          }
        }
        await snapshots.use(holdings)
      }, report: { [log] in log.warning($0) })
  }

  /// - Parameter prepare: opens listeners for the workloads there are, and gets the certificates they need.
  func workloads(
    _ system: SocketActorSystem, _ cluster: ClusterRuntime, calledBy proxy: ProxyRuntime, on loop: EventLoop,
    prepare: @escaping @Sendable () async throws -> Void
  ) -> LocalWorkloads {
    LocalWorkloads(
      cluster: cluster, loop: loop, ports: outboundPorts,
      remember: { [storage, log] ports, completion in
        storage.set(StoredFact.outboundPorts, ports) { error in
          if let error { log.warning("which outbound port belongs to which workload cannot be kept: \(error)") }
          completion()
        }
      }, wallMilliseconds: clock.milliseconds, propagation: EndpointPropagation(cluster: cluster, system: system),
      underWay: { [name = node.name] key in proxy.requestsUnderWay(to: "\(key.namespace)/\(key.name)@\(name)") },
      lasting: { [name = node.name] key in await proxy.longLivedStreams(to: "\(key)@\(name)") },
      prepare: prepare)
  }

  func gateways(_ cluster: ClusterRuntime, prepare: @escaping @Sendable () async throws -> Void) -> LocalGateways {
    LocalGateways(
      cluster: cluster, ofFile: node.allGateways, added: addedGateways,
      remember: { [storage] gateways in
        let bytes = Array(try JSONEncoder().encode(gateways))
        try await withCheckedThrowingContinuation { (stored: CheckedContinuation<Void, any Error>) in
          storage.set(StoredFact.gateways, bytes) { error in stored.resume(with: error.map { .failure($0) } ?? .success(())) }
        }
      }, wallMilliseconds: clock.milliseconds, prepare: prepare)
  }

  private var addedGateways: [GatewayDefinition] {
    do {
      return try storage.value(StoredFact.gateways).map { try JSONDecoder().decode([GatewayDefinition].self, from: Data($0)) }
        ?? []
    } catch {
      log.error("the gateways that were added by command are lost (\(error)); add them again")
      return []
    }
  }
}

extension ClusterFile {
  /// Ports that no Gateway may open.
  var nodePorts: NodePorts {
    NodePorts(
      mesh: ports.mesh, link: ports.link, metrics: ports.metrics, health: ports.health, outboundFirst: ports.outboundFirst)
  }
}

extension StartFailure {
  /// Explains why a node could not start, with the likeliest cause.
  init(_ error: any Error, of node: ClusterFile.Node) {
    let hint =
      switch (error as? SystemError)?.code {
      case EADDRINUSE: "\nIs node \(node.name) running already? See: mesh-node status --node \(node.name)"
      case EADDRNOTAVAIL:
        "\nThis host does not have that address, or it is still tentative. See: ip address"
          + "\nIf a router translates it, add the host's own address to the node as \"listen\"."
      default: ""
      }
    self.init("\(error)\(hint)")
  }
}
