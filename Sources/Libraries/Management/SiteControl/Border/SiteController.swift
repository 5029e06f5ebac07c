import Border
import Cluster
import FeatureSupport
import HTTPClient
import Membership
import MeshActors
import Primitives
import Problems
import Sites
import SnapshotModel
import Synchronization
import Telemetry

/// Drives this node's border thread: sends it plans and, on a border, writes its observations to the registry and the Raft log.
actor SiteController: NodeComponent {
  /// The controller's dependencies on the rest of the node.
  struct Surroundings: Sendable {
    let holdings: @Sendable () async -> CertificateManager.Holdings
    let lookUp: HTTPClient.LookUp
    let publish: @Sendable ([(key: RegistryKey, body: [UInt8]?)]) async throws -> Void
    /// Returns once the proxy threads route by these registry entries, or after a short timeout.
    let serve: @Sendable ([RegistryKey]) async -> Void
    let savedEntries: [UInt8]
    let saveEntries: @Sendable ([UInt8]) -> Void
    let tell: @Sendable (Notice) -> Void

    init(
      cluster: ClusterRuntime, snapshots: SnapshotPublisher, identities: CertificateManager,
      lookUp: @escaping HTTPClient.LookUp,
      storage: NodeStorage, tell: @escaping @Sendable (Notice) -> Void
    ) {
      holdings = { await identities.holdings }
      self.lookUp = lookUp
      publish = { try await cluster.publish(opaque: $0) }
      serve = { keys in
        await awaitView(of: cluster, by: .now + SiteController.handoverTime) { view in
          keys.allSatisfy { view.registry.entry($0) != nil }
        }
        await snapshots.refresh()
      }
      savedEntries = (try? storage.value(StoredFact.borderEntries)) ?? []
      saveEntries = { storage.set(StoredFact.borderEntries, $0) }
      self.tell = tell
    }
  }

  private let settings: BorderSettings?
  private let cluster: any ClusterAccess
  private let sites: LocalSites
  private let node: Surroundings
  private let writer: SiteRecordWriter

  private var planner: BorderPlanner
  private var entries = BorderEntries()
  private var published: [BorderEntry.Key: BorderEntry] = [:]
  private var savedAt: ContinuousClock.Instant = .now
  private var plannedKeys: [DNSLabel: [UInt8]] = [:]
  /// Added to the published `LinkStatus.paths`. Raising it tells the nodes that the links have changed.
  private var pathsOffset: UInt64 = 0
  /// A successor process has taken over, so this one no longer plans or publishes.
  private var isFrozen: Bool = false
  private var trouble: String?

  /// After a crash, the age of a site's last update is too high by at most this.
  private static let saveInterval: Duration = .seconds(600)
  /// Bounds the work that another site can cause by changing its advertisement without end.
  private static let pausePerEntry: Duration = .milliseconds(5)
  /// The time from a process's start until its predecessor stops accepting connections.
  private static let handoverTime: Duration = .seconds(2)

  init(as settings: BorderSettings?, cluster: any ClusterAccess, sites: LocalSites, in node: Surroundings) {
    self.settings = settings
    self.cluster = cluster
    self.sites = sites
    self.node = node
    planner = BorderPlanner(cluster.local)
    writer = SiteRecordWriter(cluster: cluster, written: sites.changes.signal, tell: node.tell)
  }

  private var runtime: BorderRuntime? { sites.runtime.withLock { $0 } }
  private var border: BorderSettings? { cluster.isWorker ? nil : settings }

  /// Returns once the proxy threads know the services that this border node had saved.
  func start() async {
    if settings != nil { entries = (try? BorderEntries(saved: node.savedEntries)) ?? entries }
    await step()
    // The first entry is the border's own status.
    let hasSiteEntries: Bool = published.count > 1
    if hasSiteEntries { await node.serve(published.keys.map(registryKey)) }
  }

  private nonisolated func runWriterOnBorder() async {
    if settings != nil { await writer.run() }
  }

  /// Runs two loops, so that a Raft write awaiting a quorum does not delay registry updates for an unreachable site.
  func run() async {
    async let writing: Void = runWriterOnBorder()
    await Reconciler(cluster, on: [.members, .trust], wakeup: sites.changes).run {
      let writtenCount: Int = await step()
      if writtenCount > 0 { try? await Task.sleep(for: Self.pausePerEntry * writtenCount) }
      if trouble != nil { return .retry(atLatest: .seconds(1)) }
      return runtime == nil ? .never : .after(Self.saveInterval)
    }
    await writing
  }

  func stop(_ phase: StopPhase) async {
    switch phase {
    case .leaving: leave()
    case .replacing:
      isFrozen = true
      leave()
      await writer.freeze()
    case .draining(let deadline):
      while ContinuousClock.now < deadline, await closeIfIdle() > 0 { try? await Task.sleep(for: .milliseconds(10)) }
    case .drained, .closing, .replaced: break
    }
  }

  func problems() async -> [Problem] {
    let refusal =
      settings != nil && border == nil ? "a worker node cannot be a border: remove \"border\" from its cluster file" : nil
    return [refusal.map { Problem(.siteLink, $0).withoutRemedy }, trouble.map { Problem(.siteLink, $0) }].compactMap(\.self)
      + sites.current.problems(atMilliseconds: cluster.clock.milliseconds()).map { Problem(.siteLink, $0, scope: .cluster) }
  }

  nonisolated func metrics() async -> [MetricFamily] {
    SiteMetrics.families(sites.current.sorted, atMilliseconds: cluster.clock.milliseconds())
  }

  /// After a reload: has all nodes give up the connections that the previous process still carries.
  func takeOverCalls() async {
    guard border != nil, (try? await Task.sleep(for: Self.handoverTime)) != nil else { return }
    pathsOffset &+= 1
    sites.changes.signal()
  }

  /// Asks all peers to route around this node.
  private func leave() {
    runtime?.leave()
    if border != nil { save() }
  }

  /// In a replaced process, closes the streams of sites that have since been removed or paired again.
  func endRemovedSites(openingKeysWith secrets: SecretSeal) {
    let records = sites.current.ledger.records
    for (name, key) in plannedKeys where records[name].flatMap({ secrets.open($0.sealedKey) }) != key {
      plannedKeys[name] = nil
      runtime?.remove(name)
    }
  }

  /// Returns the number of cross-site streams through this node. If that is 0, it stops accepting new ones.
  func closeIfIdle() async -> Int { await runtime?.closeIfIdle() ?? 0 }

  // MARK: Plans and entries

  /// Returns the number of registry entries written.
  @discardableResult private func step() async -> Int {
    guard border != nil || runtime != nil || !sites.current.sites.isEmpty else { return 0 }
    let holdings: CertificateManager.Holdings = await node.holdings()
    guard !isFrozen else { return 0 }
    do {
      let siteSnapshot: SiteSnapshot = sites.current
      try use(planner.plan(as: border, siteSnapshot, cluster.view, holdings, cluster.secrets))
      let count: Int = try await publishEntries(siteSnapshot.ledger)
      trouble = nil
      return count
    } catch {
      trouble = "calls to other sites may fail: \(error)"
      return 0
    }
  }

  private func use(_ plan: BorderPlan) throws {
    plannedKeys = plan.peers.compactMapValues(\.key)
    if let runtime { return runtime.use(plan) }
    let surroundings = BorderRuntime.Surroundings(
      lookUp: node.lookUp, wallMilliseconds: cluster.clock.milliseconds,
      observed: { [self] seen in
        writer.observation.withLock { $0 = seen }
        sites.changes.signal()
      })
    let made = try BorderRuntime(plan, in: surroundings)
    sites.runtime.withLock { $0 = made }
  }

  /// Turns the border thread's observation into registry entries, publishes those that changed, and returns their number.
  private func publishEntries(_ ledger: SiteRecords) async throws -> Int {
    guard let border else { return 0 }
    let seen: BorderObservation = writer.observation.withLock { $0 }
    writer.wake()
    entries.set(
      BorderStatus(
        address: border.address,
        problem: ([seen.problem].compactMap(\.self) + planner.problems.prefix(3)).joined(separator: "; ")))
    let joined: [DNSLabel: SiteRecord] = ledger.records.filter { !$1.isInvited }
    entries.keep(sites: Set(joined.keys.map(\.string)))
    var hasConnectionChanged: Bool = false
    for (name, record) in joined.sorted(by: { $0.key < $1.key }) {
      let status: LinkStatus = status(of: name, seen.sites[name]?.status ?? LinkStatus(), ledger)
      let wasConnected: Bool = entries.status(of: name)?.isConnected ?? false
      if status.isConnected != wasConnected {
        hasConnectionChanged = true
        let text: String = "site \(name) is " + (status.isConnected ? "connected" : "not connected any more: \(status.problem)")
        if record.relation != .guest { node.tell(status.isConnected ? .good(text) : .bad(text)) }
      }
      entries.set(status, news: seen.sites[name]?.news, of: record)
    }
    let next: [BorderEntry.Key: BorderEntry] = entries.byKey
    // Write removals first to make room, and a site's services before the entry that marks it as connected.
    let keys: [BorderEntry.Key] =
      published.keys.filter { next[$0] == nil } + next.keys.filter { published[$0] != next[$0] }.sorted(by: >)
    if hasConnectionChanged || next.keys != published.keys || savedAt.duration(to: .now) >= Self.saveInterval { save() }
    if !keys.isEmpty { try await node.publish(keys.map { (registryKey($0), next[$0]?.bytes) }) }
    published = next
    return keys.count
  }

  /// The link's status as it is published. A site counts as connected only once its CAs are in this site's Raft log.
  private func status(of site: DNSLabel, _ observed: LinkStatus, _ ledger: SiteRecords) -> LinkStatus {
    var status: LinkStatus = observed
    if status.paths != 0 { status.paths &+= pathsOffset }
    if status.isConnected, ledger.trust[site] == nil || writer.isBehind(site) {
      status.isConnected = ledger.trust[site] != nil
      status.problem = "its newest CAs are not in this site's log yet"
    }
    return status
  }

  private func registryKey(_ key: BorderEntry.Key) -> RegistryKey {
    RegistryKey(owner: cluster.local.name, kind: .border, namespace: key.site, name: key.name)
  }

  private func save() {
    savedAt = .now
    node.saveEntries(entries.saved(atMilliseconds: cluster.clock.milliseconds()))
  }
}
