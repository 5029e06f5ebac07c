import Admin
import Cluster
import Consensus
import FoundationEssentials
import Glibc
import MeshActors
import Networking
import NodeSetup
import Primitives
import Proxy
import SiteControl
import Telemetry

/// This process after a reload. It serves its open connections until they end, rechecking them against its successors' state.
actor ReplacedProcess {
  private let parts: NodeParts
  private let proxy: ProxyRuntime
  private let snapshots: SnapshotPublisher
  private let identities: CertificateManager
  private let sites: SitesFeature
  private let ownTraffic: TrafficRecorder
  private let ask: NodeProcess.AskSuccessor
  private let replacedAt: Instant = EventLoop.monotonicNow()
  /// The deadline set by an explicit drain time.
  private var drainEnd: Instant?
  /// When this process last took an update and could enforce it.
  private var followedAt: Instant = EventLoop.monotonicNow()
  /// Why this process cannot enforce the present configuration, if it cannot.
  private var trouble: String?
  private var mark: ReplacedUpdate.Mark?
  private var gossipMark: GossipNews.Mark?
  private var state: FollowedState?
  /// The number of access controls that the present process does not enforce either.
  private var openGuards: Int = 0
  /// The metrics at the last report. The next one carries only their growth.
  private var counted: [MetricFamily] = []
  private var connections: Int = 0

  init(
    parts: NodeParts, proxy: ProxyRuntime, snapshots: SnapshotPublisher, identities: CertificateManager, sites: SitesFeature,
    ownTraffic: TrafficRecorder, drain: Duration?, ask: @escaping NodeProcess.AskSuccessor
  ) {
    self.parts = parts
    self.proxy = proxy
    self.snapshots = snapshots
    self.identities = identities
    self.sites = sites
    self.ownTraffic = ownTraffic
    self.ask = ask
    drainEnd = drain.map { EventLoop.monotonicNow() + $0 }
  }

  /// Serves until the process has to end. A signal ends it early, since systemd starts no new process while an old one runs.
  func serve(isToldToEnd: @Sendable () -> Bool) async {
    counted = await proxy.statistics().metrics
    connections = await proxy.openConnections()
    let following = Task { await follow() }
    repeat {
      try? await Task.sleep(for: ReloadLimits.connectionPoll)
      connections = await proxy.openConnections()
      // Close the links to other sites last, since this process's clients may still need them.
      if connections == 0 { connections = await sites.closeIfIdle() }
    } while connections > 0 && EventLoop.monotonicNow() < end && !isToldToEnd()
    following.cancel()
    let text = "the replaced process \(getpid()) ends with \(connections) open connections"
    if connections == 0 { parts.log.info(text) } else { parts.log.warning(text) }
    _ = try? await ask(report(isLast: true), ReloadLimits.lastReport)
  }

  private var end: Instant { min(drainEnd ?? .distantFuture, followedAt + ReloadLimits.withoutFollowing) }

  private func follow() async {
    while !Task.isCancelled {
      do {
        let update = try await ask(report(isLast: false), ReloadLimits.start)
        if !Task.isCancelled { await take(update) }
      } catch {
        // Retry later: a further reload closes admin connections, and a version without this route never responds.
        try? await Task.sleep(for: ReloadLimits.connectionPoll)
      }
    }
  }

  private func report(isLast: Bool) async -> ReplacedReport {
    let calls = await ownTraffic.takeCalls()
    let statistics = await proxy.statistics()
    let metrics = statistics.isKnown ? statistics.metrics : counted
    let counters = CounterGrowth.all(from: exchange(&counted, with: metrics), to: metrics)
    let served = await snapshots.servedRevision
    let now = EventLoop.monotonicNow()
    var status = ReplacedStatus(
      version: MeshVersion.version, replacedAt: replacedAt, connections: connections,
      servedRevision: trouble == nil ? served : 0)
    status.trouble = trouble
    status.drainSeconds = drainEnd.map { max(0, ($0 - now).inSeconds) }
    status.endsInSeconds = trouble == nil ? status.drainSeconds : max(0, (end - now).inSeconds)
    var report = ReplacedReport(status, mark: mark, calls: calls, counters: counters, isLast: isLast)
    report.gossipMark = gossipMark
    return report
  }

  /// Applies what the present process has sent: a drain time, its configuration and workloads, and its gossip.
  private func take(_ update: ReplacedUpdate) async {
    if let seconds = update.drainSeconds {
      drainEnd = min(drainEnd ?? .distantFuture, EventLoop.monotonicNow() + .seconds(seconds))
    }
    guard let new = update.mark else { return }
    if let configuration = update.configuration { read(configuration) }
    let hasChanged = mark != new
    mark = new
    if hasChanged, var state {
      state.endings = new.endings
      state.workloads = new.workloads
      await snapshots.follow(state, trusting: identities.trustBundle(in: state.control))
      await sites.endRemovedSites(openingKeysWith: state.secrets)
      let hasUnenforcedPolicy = (await snapshots.serving?.openGuardCount ?? 0) > openGuards
      trouble = hasUnenforcedPolicy ? "it cannot enforce a policy of revision \(state.control.revision.number)" : nil
      Allocator.returnFreePages(keeping: 0)
    }
    if let gossip = update.gossip, state != nil {
      await snapshots.follow(gossip)
      gossipMark = gossip.mark
    }
    if trouble == nil { followedAt = EventLoop.monotonicNow() }
  }

  private func read(_ configuration: ReplacedUpdate.Configuration) {
    do {
      let control = try ControlState(restoring: Array(configuration.state))
      var secrets = SecretSeal(
        key: configuration.secretKey.map { Array($0) }, cluster: parts.file.cluster, mark: control.identity?.secret)
      secrets.borrowed = configuration.borrowedSecrets.map { all in Dictionary(all.map { ($0.key, $0) }) { $1 } }
      state = FollowedState(control, secrets: secrets, endings: ConnectionEndings(), workloads: nil)
      openGuards = configuration.openGuards
    } catch {
      trouble = "it cannot read the cluster's state (\(error))"
      state = nil
    }
  }
}
