import Border
import Cluster
import Consensus
import Membership
import Primitives
import Proxy
import Sites
import SnapshotModel
import Synchronization

/// Drives this node's border thread: plans down, and on a border its observations into rows and into the log.
public actor SiteController {
  private let settings: BorderSettings?
  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private let identities: CertificateManager
  private let configuration: ConfigurationClient
  private let proxy: ProxyRuntime
  private let storage: NodeStorage
  private let clock: WallClock
  private let tell: @Sendable (Notice) -> Void

  private nonisolated let observation: Mutex<BorderObservation> = Mutex(BorderObservation())
  private let ledgerNews: Wakeup = Wakeup()
  private var planner: BorderPlanner
  private var markers: SiteMarkers
  private var rows: BorderRows = BorderRows()
  private var published: [BorderRow.Key: BorderRow] = [:]
  private var written: [DNSLabel: SiteTrust] = [:]
  private var unwritten: Set<DNSLabel> = []
  private var savedAt: ContinuousClock.Instant = .now
  private var pathsOffset: UInt64 = 0
  private var isFrozen: Bool = false
  private var trouble: String?

  /// After a crash, the age of a site's news is too high by at most this.
  private static let saveInterval: Duration = .seconds(600)
  /// These two bound the work that another site can cause by changing its news without end.
  private static let pausePerRow: Duration = .milliseconds(5)
  private static let pausePerEntry: Duration = .milliseconds(200)
  private static let entryTime: Duration = .seconds(5)
  /// From the start of a process until the one before it accepts no more.
  private static let handoverTime: Duration = .seconds(2)

  public init(
    as settings: BorderSettings?, cluster: ClusterRuntime, snapshots: SnapshotPublisher, identities: CertificateManager,
    configuration: ConfigurationClient, proxy: ProxyRuntime, storage: NodeStorage, directory: String, clock: WallClock,
    tell: @escaping @Sendable (Notice) -> Void
  ) {
    (self.settings, self.cluster, self.snapshots, self.identities) = (settings, cluster, snapshots, identities)
    (self.configuration, self.proxy, self.storage, self.clock, self.tell) = (configuration, proxy, storage, clock, tell)
    (planner, markers) = (BorderPlanner(cluster.local), SiteMarkers(in: directory))
  }

  private nonisolated var sites: LocalSites { snapshots.sites }
  private var runtime: BorderRuntime? { sites.runtime.withLock { $0 } }
  private var border: BorderSettings? { cluster.isWorker ? nil : settings }

  /// For `status`.
  public var notes: [String] {
    let refusal: String? =
      settings != nil && border == nil ? "a worker node cannot be a border: remove \"border\" from its cluster file" : nil
    return [refusal, trouble].compactMap(\.self) + sites.current.problems(atMilliseconds: clock.milliseconds())
  }

  /// Returns when the workers know the services that this border has saved.
  public func start() async {
    if settings != nil { rows = (try? BorderRows(saved: storage.value(StoredFact.borderRows) ?? [])) ?? rows }
    await step()
    guard published.count > 1 else { return }
    let keys: [RowKey] = published.keys.map(rowKey)
    await awaitView(of: cluster, by: .now + Self.handoverTime) { view in keys.allSatisfy { view.registry.row($0) != nil } }
    await snapshots.refresh()
  }

  public func run() async {
    while runtime == nil, !Task.isCancelled { await nextStep() }
    async let members: Void = followMembers()
    async let entries: Void = keepLedger()
    while !Task.isCancelled { await nextStep() }
    _ = await (members, entries)
  }

  /// After a reload: has all nodes give up the connections that the previous process still carries.
  public func takeOverCalls() async {
    guard border != nil, (try? await Task.sleep(for: Self.handoverTime)) != nil else { return }
    pathsOffset &+= 1
    sites.changes.signal()
  }

  /// Asks all peers to take other ways.
  ///
  /// - Parameter isReplaced: another process goes on with this one's rows.
  public func leave(isReplaced: Bool) {
    isFrozen = isReplaced
    runtime?.leave()
    guard border != nil else { return }
    save()
    do { if isReplaced { try markers.leave(for: sites.current.joined) } } catch {
      tell(.bad("open calls of this process would outlast the removal of a site: \(error)"))
    }
  }

  /// In a process that was replaced: ends the streams of the sites that have been removed since.
  public func followRemovals() { for site in markers.takeRemoved() { runtime?.remove(site) } }

  /// Returns the number of streams that cross to other sites at this node. Once that is 0, the node takes no further one.
  public func closeIfIdle() async -> Int { await runtime?.closeIfIdle() ?? 0 }

  private func followMembers() async { for await _ in cluster.changes(of: [.members, .trust]) { sites.changes.signal() } }

  private func nextStep() async {
    await sites.changes.wait(atMost: trouble == nil ? Self.saveInterval : .seconds(1))
    if !Task.isCancelled, case let count = await step(), count > 0 { try? await Task.sleep(for: Self.pausePerRow * count) }
  }

  // MARK: Plans and rows

  /// Returns the number of rows that it has written.
  @discardableResult private func step() async -> Int {
    guard border != nil || runtime != nil || !sites.current.sites.isEmpty else { return 0 }
    let holdings: CertificateManager.Holdings = await identities.holdings
    guard !isFrozen else { return 0 }
    do {
      let siteSnapshot: SiteSnapshot = sites.current
      markers.keepOnly(Set(siteSnapshot.joined.map(\.string)))
      try use(planner.plan(as: border, siteSnapshot, cluster.view, holdings, cluster.secrets))
      let count: Int = try await publishRows(siteSnapshot.ledger)
      trouble = nil
      return count
    } catch {
      trouble = "calls to other sites may fail: \(error)"
      return 0
    }
  }

  private func use(_ plan: BorderPlan) throws {
    if let runtime { return runtime.use(plan) }
    let surroundings: BorderRuntime.Surroundings = BorderRuntime.Surroundings(
      lookUp: { [proxy] in proxy.lookUp($0, $1) }, wallMilliseconds: clock.milliseconds,
      observed: { [self] seen in
        observation.withLock { $0 = seen }
        sites.changes.signal()
      })
    let made: BorderRuntime = try BorderRuntime(plan, in: surroundings)
    sites.runtime.withLock { $0 = made }
  }

  private func publishRows(_ ledger: SiteRecords) async throws -> Int {
    guard let border else { return 0 }
    let seen: BorderObservation = observation.withLock { $0 }
    ledgerNews.signal()
    rows.set(
      BorderStatus(
        address: border.address,
        problem: ([seen.problem].compactMap(\.self) + planner.problems.prefix(3)).joined(separator: "; ")))
    let joined: [DNSLabel: SiteRecord] = ledger.records.filter { !$1.isInvited }
    rows.keep(sites: Set(joined.keys.map(\.string)))
    var hasOtherStates: Bool = false
    for (name, record) in joined.sorted(by: { $0.key < $1.key }) {
      let status: LinkStatus = status(of: name, seen.sites[name]?.status ?? LinkStatus(), ledger)
      if status.isConnected != rows.status(of: name)?.isConnected ?? false {
        hasOtherStates = true
        let text: String = "site \(name) is " + (status.isConnected ? "connected" : "not connected any more: \(status.problem)")
        if record.relation != .guest { tell(status.isConnected ? .good(text) : .bad(text)) }
      }
      rows.set(status, news: seen.sites[name]?.news, of: record)
    }
    let next: [BorderRow.Key: BorderRow] = rows.rows
    // Withdrawals make room, and a site's services come before the row that says it is connected.
    let keys: [BorderRow.Key] =
      published.keys.filter { next[$0] == nil } + next.keys.filter { published[$0] != next[$0] }.sorted(by: >)
    if hasOtherStates || next.keys != published.keys || savedAt.duration(to: .now) >= Self.saveInterval { save() }
    if !keys.isEmpty { try await cluster.publish(border: keys.map { (rowKey($0), next[$0]?.bytes) }) }
    published = next
    return keys.count
  }

  private func status(of site: DNSLabel, _ observed: LinkStatus, _ ledger: SiteRecords) -> LinkStatus {
    var status: LinkStatus = observed
    if status.paths != 0 { status.paths &+= pathsOffset }
    if status.isConnected, ledger.trust[site] == nil || unwritten.contains(site) {
      (status.isConnected, status.problem) = (ledger.trust[site] != nil, "its newest CAs are not in this site's log yet")
    }
    return status
  }

  private func rowKey(_ key: BorderRow.Key) -> RowKey {
    RowKey(owner: cluster.local.name, kind: .border, namespace: key.site, name: key.name)
  }

  private func save() {
    savedAt = .now
    storage.set(StoredFact.borderRows, rows.saved(atMilliseconds: clock.milliseconds()))
  }

  // MARK: The log

  /// Apart from the rows: an entry that waits for the voters must not delay the news of a silent site.
  private func keepLedger() async {
    var ledger: SiteRecords = SiteRecords()
    while border != nil, !Task.isCancelled {
      await ledgerNews.wait(atMost: Self.saveInterval)
      for name in observation.withLock({ Array($0.sites.keys) }) where !isFrozen {
        _ = ledger.update(cluster.view.control)
        guard let record = ledger.records[name], let seen = observation.withLock({ $0.sites[name] }) else { continue }
        if seen.news?.trust == ledger.trust[name] { written[name] = seen.news?.trust }
        guard let change = SiteRecordUpkeep.change(of: record, seen: seen, written: written[name], ledger, cluster.secrets)
        else {
          if unwritten.remove(name) != nil { sites.changes.signal() }
          continue
        }
        let answer: Bool? = try? await configuration.write(
          change, author: "the border \(cluster.local.name)", deadline: .now + Self.entryTime)
        _ = ledger.update(cluster.view.control)
        if seen.news?.trust == ledger.trust[name] { written[name] = seen.news?.trust }
        if answer == nil { unwritten.insert(name) }
        if answer == true, record.isInvited { tell(.good("site \(name) has joined")) }
        try? await Task.sleep(for: Self.pausePerEntry)
        sites.changes.signal()
      }
    }
  }
}
