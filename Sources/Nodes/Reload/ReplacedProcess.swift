import Admin
import Cluster
import Consensus
import Controllers
import FoundationEssentials
import Glibc
import MeshActors
import Networking
import Primitives
import Proxy
import Telemetry

/// This process after a reload: it serves its open connections until they end, and judges them by what its successors know.
actor ReplacedProcess {
  private let node: NodeRuntime
  private let ask: NodeProcess.AskSuccessor
  private let replacedAt: Instant = EventLoop.monotonicNow()
  /// Of an explicit drain time.
  private var drainEnd: Instant?
  private var followedAt: Instant = EventLoop.monotonicNow()
  private var trouble: String?
  private var mark: ReplacedUpdate.Mark?
  private var state: FollowedState?
  private var openGuards: Int = 0
  private var counted: [MetricFamily] = []
  private var connections: Int = 0

  init(_ node: NodeRuntime, drain: Duration?, ask: @escaping NodeProcess.AskSuccessor) {
    self.node = node
    self.ask = ask
    drainEnd = drain.map { EventLoop.monotonicNow() + $0 }
  }

  /// Returns when the process has to end. A signal cuts it short: systemd starts no process while an old one runs.
  func serve(isToldToEnd: @Sendable () -> Bool) async {
    counted = await node.proxy.statistics().metrics
    connections = await node.proxy.openConnections()
    let following = Task { await follow() }
    repeat {
      try? await Task.sleep(for: ReloadLimits.connectionPoll)
      connections = await node.proxy.openConnections()
      // The clients of this process may still need its links.
      if connections == 0 { connections = await node.sites.closeIfIdle() }
    } while connections > 0 && EventLoop.monotonicNow() < end && !isToldToEnd()
    following.cancel()
    let text = "the replaced process \(getpid()) ends with \(connections) open connections"
    if connections == 0 { node.log.info(text) } else { node.log.warning(text) }
    _ = try? await ask(report(isLast: true), ReloadLimits.lastReport)
  }

  private var end: Instant { min(drainEnd ?? .distantFuture, followedAt + ReloadLimits.withoutFollowing) }

  private func follow() async {
    while !Task.isCancelled {
      do {
        let update = try await ask(report(isLast: false), ReloadLimits.start)
        if !Task.isCancelled { await take(update) }
      } catch {
        // The next reload closes the admin socket's connections, and a version without this route never answers it.
        try? await Task.sleep(for: ReloadLimits.connectionPoll)
      }
    }
  }

  private func report(isLast: Bool) async -> ReplacedReport {
    let calls = await node.ownTraffic.takeCalls()
    let statistics = await node.proxy.statistics()
    let metrics = statistics.isKnown ? statistics.metrics : counted
    let counters = CounterGrowth.all(from: exchange(&counted, with: metrics), to: metrics)
    let served = await node.snapshots.servedRevision
    let now = EventLoop.monotonicNow()
    var status = ReplacedStatus(
      version: MeshVersion.version, replacedAt: replacedAt, connections: connections,
      servedRevision: trouble == nil ? served : 0)
    status.trouble = trouble
    status.drainSeconds = drainEnd.map { max(0, ($0 - now).inSeconds) }
    status.endsInSeconds = trouble == nil ? status.drainSeconds : max(0, (end - now).inSeconds)
    return ReplacedReport(status, mark: mark, calls: calls, counters: counters, isLast: isLast)
  }

  private func take(_ update: ReplacedUpdate) async {
    if let seconds = update.drainSeconds {
      drainEnd = min(drainEnd ?? .distantFuture, EventLoop.monotonicNow() + .seconds(seconds))
    }
    guard let new = update.mark else { return }
    if let configuration = update.configuration { read(configuration) }
    if exchange(&mark, with: new) != new, var state {
      state.endings = new.endings
      state.workloads = new.workloads
      await node.snapshots.follow(state, trusting: node.identities.trustBundle(in: state.control))
      await node.sites.endRemovedSites(openingKeysWith: state.secrets)
      let isStricter = await node.snapshots.serving?.openGuardCount ?? 0 > openGuards
      trouble = isStricter ? "it cannot enforce a policy of revision \(state.control.revision.number)" : nil
      Allocator.returnFreePages(keeping: 0)
    }
    if trouble == nil { followedAt = EventLoop.monotonicNow() }
  }

  private func read(_ configuration: ReplacedUpdate.Configuration) {
    do {
      let control = try ControlState(restoring: Array(configuration.state))
      var secrets = SecretSeal(
        key: configuration.secretKey.map { Array($0) }, cluster: node.file.cluster, mark: control.identity?.secret)
      secrets.borrowed = configuration.borrowedSecrets.map { all in Dictionary(all.map { ($0.key, $0) }) { $1 } }
      state = FollowedState(control, secrets: secrets, endings: ConnectionEndings(), workloads: nil)
      openGuards = configuration.openGuards
    } catch {
      trouble = "it cannot read the cluster's state (\(error))"
      state = nil
    }
  }
}
