import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Networking
import Primitives
import Problems
import Telemetry
import Trials

/// Every node's part in a trial: it counts calls per step, reports them, and reverts the change on its own timer.
package struct TrialParticipant: NodeComponent {
  private let cluster: any ClusterAccess
  private let snapshots: SnapshotPublisher
  private let traffic: TrafficRecorder
  private let trouble: @Sendable () async -> String?
  private let follow: @Sendable () async -> Void

  /// - Parameters:
  ///   - trouble: why the node is not ready.
  ///   - follow: fetches the key sets and modules that a new snapshot names.
  package init(
    cluster: any ClusterAccess, snapshots: SnapshotPublisher, traffic: TrafficRecorder,
    trouble: @escaping @Sendable () async -> String?, follow: @escaping @Sendable () async -> Void
  ) {
    self.cluster = cluster
    self.snapshots = snapshots
    self.traffic = traffic
    self.trouble = trouble
    self.follow = follow
  }

  private var records: TrialRecords { TrialRecords(cluster.view.control) }

  package func start() async { await traffic.use(trialAnswers: { await answer($0) }) }

  /// No timer runs while there is no trial.
  package func run() async {
    var beginning: LogIndex?
    var part: Task<Void, Never>?
    await Reconciler(cluster, on: [.auxiliary, .objects]).run {
      guard records.beginning != beginning else { return .never }
      part?.cancel()
      await part?.value
      let current = records
      beginning = current.beginning
      part = current.running.map { trial in Task { await attend(trial) } }
      return .never
    }
    part?.cancel()
  }

  package func problems() async -> [Problem] {
    guard let running = records.runningStatus else { return [] }
    let serves = await snapshots.serving?.trial == running.number
    return [Problem(.trial, "\(running.sentence); this node \(serves ? "serves" : "does not serve") that change")]
  }

  package func metrics() async -> [MetricFamily] {
    let last = records.statuses.last
    let isServed = await snapshots.serving?.trial != nil
    let running: Double = last?.phase == .running ? 1 : 0
    return [
      MetricFamily(\.meshTrialRunning, value: running),
      MetricFamily(\.meshTrialServed, value: isServed ? 1 : 0),
      MetricFamily(
        \.meshTrialsTotal,
        series: [TrialStatus.Phase.promoted, .dropped, .aborted].map {
          MetricSeries(labelValues: ["\($0)"], value: .number(Double(last?.total(of: $0) ?? 0)))
        }),
    ]
  }

  private func answer(_ question: TrialQuestion) async -> TrialAnswer {
    if question.isBeforeTrial { await traffic.catchUp() }
    // Read the counters first: they start after the change is served, so in the other order a new trial could look ended.
    var answer = traffic.trialCounts.with { ledger, now in ledger.answer(to: question, at: now) }
    answer.add(life: cluster.local.incarnation, served: await snapshots.serving?.trial, trouble: await trouble())
    return answer
  }

  /// Takes part in a trial until it is cancelled at the trial's end. Trial nodes serve the change and go back at the deadline;
  /// they and the baseline nodes count their calls per step.
  private func attend(_ trial: Trial) async {
    let node = cluster.local.name
    let counts = traffic.trialCounts
    // A trial node takes part only in the process that was chosen, so a restart ends its part.
    let isChosenProcess = trial.lives[node] == cluster.local.incarnation
    let isBaselineNode = trial.baseline[node] != nil
    guard isChosenProcess || isBaselineNode else { return }
    let isTrialNode = trial.lives[node] != nil
    await traffic.catchUp()
    let unanswered = await traffic.newlyUnansweredRequests()
    if isTrialNode { await refresh() }
    counts.with { $0.attend(trial, on: node, unanswered: unanswered, at: $1) }
    let deadline = ContinuousClock.now + .seconds(trial.seconds) + TrialLimits.grace
    if isTrialNode { await follow() }
    while !Task.isCancelled, let end = counts.with({ ledger, _ in ledger.nextStepEnd }) {
      try? await Task.sleep(for: end - EventLoop.monotonicNow())
      await traffic.catchUp()
      let unanswered = await traffic.newlyUnansweredRequests()
      let outlasting = isTrialNode ? await traffic.pairs(outlasting: trial) : []
      counts.with { $0.closeSteps(unanswered: unanswered, outlasting: outlasting, at: $1) }
    }
    if isTrialNode {
      try? await Task.sleep(until: deadline)
      await goBack(from: trial)
    }
    // Keep the steps, since a new role holder may still ask for them.
    while !Task.isCancelled { try? await Task.sleep(for: .seconds(3_600)) }
    counts.with { ledger, _ in ledger.leave() }
  }

  /// Refreshes the snapshot in a separate task, so that the end of a trial does not cancel a compilation that others wait for.
  private func refresh() async { await Task { await snapshots.refresh() }.value }

  /// Refreshes the snapshot until it no longer has the change on trial.
  private func goBack(from trial: Trial) async {
    await refresh()
    // The clock that `TrialSeat` uses stops while the host is suspended.
    while !Task.isCancelled, await snapshots.serving?.trial == trial.number {
      try? await Task.sleep(for: .seconds(1))
      await refresh()
    }
    await Task { await follow() }.value
    await traffic.catchUp()
  }
}
