import AdminProtocol
import Cluster
import Consensus
import FoundationEssentials
import Glibc
import MeshActors
import Networking
import Primitives

/// The current process's end of the channel over which the processes it has replaced get updates.
struct ReplacedProcessFeed {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let replaced: ReplacedProcesses
  let ownTraffic: TrafficRecorder
  let nodeControl: any NodeControl

  /// The longest time that a reply is held back; short, so that `status` has fresh numbers.
  private static let holdTime: Duration = .seconds(1)
  private static let pollInterval: Duration = .milliseconds(50)
  /// After a crash, workloads register again within a second, and nobody knows how many to expect.
  private static let registrationTime: Duration = .seconds(5)

  var processes: [ReplacedProcessInfo] {
    let now = EventLoop.monotonicNow()
    return replaced.all.map {
      ReplacedProcessInfo(
        process: $0.process, version: $0.status?.version, ageSeconds: (now - $0.replacedAt).inSeconds,
        connections: $0.status?.connections, endsInSeconds: $0.status?.endsInSeconds)
    }
  }

  /// Takes a replaced process's report, and replies as soon as there is a change for it, or after `holdTime`. Its last report
  /// gets an empty reply at once.
  ///
  /// The update has the key of the Secrets, so only a process of the node's own user gets it.
  func answer(_ report: ReplacedReport, from peer: PeerCredentials?) async throws -> ReplacedUpdate {
    guard let peer, peer.user == geteuid(), peer.process > 0, peer.process != getpid() else {
      throw AdminFailure(code: .forbidden, message: "only the node's own earlier processes use this route")
    }
    replaced.note(report.status, counting: report.counters.map(\.family), of: peer.process, at: EventLoop.monotonicNow())
    await ownTraffic.count(replaced: report.calls)
    let deadline = ContinuousClock.now + Self.holdTime
    while !report.isLast {
      var update = ReplacedUpdate()
      update.drainSeconds = replaced.drainEnd(of: report.status).map { max(0, ($0 - EventLoop.monotonicNow()).inSeconds) }
      let isSettled = await !nodeControl.isResuming && settings.startedAt.duration(to: .now) >= Self.registrationTime
      if let serving = await snapshots.serving, let state = serving.followed {
        update.mark = ReplacedUpdate.Mark(
          configuration: [cluster.local.incarnation, replaced.number(ofConfigurationIn: state)], endings: state.endings,
          workloads: isSettled ? state.workloads : nil)
        if update.mark?.configuration != report.mark?.configuration {
          update.configuration = ReplacedUpdate.Configuration(
            state: Data(state.control.snapshot()), secretKey: state.secrets.sharedKey.map { Data($0) },
            borrowedSecrets: state.secrets.borrowed.map { Array($0.values) }, openGuards: serving.openGuardCount)
        }
      }
      let hasNewMark = update.mark != nil && update.mark != report.mark
      let mustBeginDraining = update.drainSeconds != nil && report.status.drainSeconds == nil
      if hasNewMark || mustBeginDraining || ContinuousClock.now >= deadline {
        // A process that has just started does not know all members yet.
        guard isSettled, report.followsGossip == true else { return update }
        update.gossip = GossipNews(in: cluster.view, ofProcess: cluster.local.incarnation, since: report.gossipMark)
        return update
      }
      try await Task.sleep(for: Self.pollInterval)
    }
    return ReplacedUpdate()
  }
}
