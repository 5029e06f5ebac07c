import Cluster
import Consensus
import FeatureSupport
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import Problems
import SnapshotModel
import Telemetry

/// Drives releases. Every node counts its own calls per step; the configuration role's holder evaluates them and writes Raft
/// entries.
///
/// It has a timer only while a release is under way.
package actor ReleaseController: NodeComponent {
  /// Called for each committed entry, with the revision that it created, if any.
  package typealias Report = @Sendable (ReleaseRecord, _ revision: UInt64?) -> Void

  private let cluster: any ClusterAccess
  private let local: LocalReleases
  private let refreshSnapshot: @Sendable () async -> Void
  private let collectCounts: @Sendable () async -> Void
  private let observer: ReleaseObserver
  private let report: Report
  /// The inputs of each release's last evaluation, and the nodes that have called its service.
  private var judged: [ObjectKey: Evaluation] = [:]
  /// The time step up to which the releases under way were last evaluated.
  private var judgedStep: UInt64?
  private var decoded: (stored: [RecordKey: ObjectRecord], all: [ReleaseRecord]) = ([:], [])
  /// The services whose releases this node had stopped by itself when the last time step ended.
  private var stopped: [ObjectKey] = []
  /// The time step in which this node counts calls now; nil while there is no release.
  private var currentStep: UInt64?
  /// By service: how the workloads of each side have stopped during the release.
  private var stops: [ObjectKey: Stops] = [:]

  private struct Stops {
    /// The start time of the release.
    let began: UInt64
    var sides: (baseline: WorkloadStops, candidate: WorkloadStops) = (WorkloadStops(), WorkloadStops())
  }

  private struct Evaluation: Sendable {
    let versions: [RecordKey: LogIndex]
    let callers: Set<String>
  }

  package init(
    cluster: any ClusterAccess, local: LocalReleases, refreshSnapshot: @escaping @Sendable () async -> Void,
    collectCounts: @escaping @Sendable () async -> Void, errors: @escaping @Sendable () async -> [ActiveError],
    report: @escaping Report
  ) {
    self.cluster = cluster
    self.local = local
    self.refreshSnapshot = refreshSnapshot
    self.collectCounts = collectCounts
    self.report = report
    observer = ReleaseObserver(cluster, errors: errors)
  }

  /// Runs separate loops, so that waiting for other nodes neither delays a time step nor hides a workload restart.
  package func run() async {
    async let closing: Void = Reconciler(cluster, on: [.objects, .auxiliary]).run { await closeStep() }
    async let counting: Void = Reconciler(cluster, on: [.auxiliary, .registry], holding: .configuration).run {
      await countStops()
    } resign: {
      await forgetStops()
    }
    await Reconciler(cluster, on: [.objects, .auxiliary], holding: .configuration).run {
      await judgeAll()
    } resign: {
      judged = [:]
      judgedStep = nil
    }
    _ = await (closing, counting)
  }

  package func problems() async -> [Problem] { ReleaseReports(records(in: cluster.view)).problems(stoppedHere: local.stopped) }

  package func metrics() async -> [MetricFamily] { ReleaseReports(records(in: cluster.view)).metrics }

  private func records(in view: ClusterView) -> [ReleaseRecord] {
    let stored = view.control.auxiliary.mesh[ReleaseRecord.kind]
    if stored != decoded.stored { decoded = (stored, ReleaseRecord.all(in: view.control)) }
    return decoded.all
  }

  /// Runs on every node. When a time step has ended, closes this node's counts of it, and refreshes the snapshot if that has
  /// changed which releases are stopped here.
  private func closeStep() async -> Reconciler.Next {
    let view = cluster.view
    let underWay = records(in: view).filter(\.release.phase.isUnderWay)
    for record in underWay { local.assign(view.workloadRecords(in: record.service.namespace), to: record) }
    // A node serving its saved state can have a release before it has caught up with the Raft log.
    guard local.isSplitting || !underWay.isEmpty else {
      currentStep = nil
      return .never
    }
    let step = CallSeriesSteps.step(at: cluster.clock.milliseconds()).number
    let previousStep = exchange(&currentStep, with: step)
    if let ended = previousStep, ended != step {
      await collectCounts()
      local.close(step: ended)
      let stoppedNow = local.stopped.map(\.service)
      let stoppedBefore = exchange(&stopped, with: stoppedNow)
      if stoppedBefore != stoppedNow { await refreshSnapshot() }
    }
    return .after(timeUntil(endOf: step))
  }

  private func forgetStops() { stops = [:] }

  /// Notes which workloads serve each side of the releases under way, so that those that stop are counted.
  private func countStops() -> Reconciler.Next {
    let view = cluster.view
    let now = cluster.clock.milliseconds()
    let earlierStops = exchange(&stops, with: [:])
    for record in records(in: view) where record.release.phase.isUnderWay {
      // Ignore workloads on lost hosts, whose loss is not the version's fault.
      let workloads = view.workloadRecords(in: record.service.namespace).filter {
        $0.health == .healthy || $0.health == .unreachable
      }
      let sides = record.sides
      func serving(_ side: ReleaseSide) -> Set<String> {
        Set(workloads.filter { sides.side(of: $0, behind: record.service.name) == side }.map(\.key))
      }
      var counted =
        earlierStops[record.service].flatMap { $0.began == record.release.began ? $0 : nil }
        ?? Stops(began: record.release.began)
      counted.sides.baseline.observe(serving(.primary), at: now)
      counted.sides.candidate.observe(serving(.canary), at: now)
      stops[record.service] = counted
    }
    return .never
  }

  private func timeUntil(endOf step: UInt64) -> Duration {
    let end = (step + 1) * UInt64(CallSeriesSteps.seconds * 1000)
    return .milliseconds(Int64(clamping: end) - Int64(clamping: cluster.clock.milliseconds()))
  }

  /// Evaluates each release whose objects have changed and, once per time step, each one that is under way.
  private func judgeAll() async -> Reconciler.Next {
    let view = cluster.view
    let all = records(in: view)
    let step = CallSeriesSteps.step(at: cluster.clock.milliseconds() - UInt64(ReleaseLimits.closingTime.inMilliseconds)).number
    let isNewStep = exchange(&judgedStep, with: step) != step
    let services = Set(all.map(\.service))
    judged = judged.filter { services.contains($0.key) }
    var due = all.filter { record in
      if isNewStep, record.release.phase.isUnderWay { return true }
      return judged[record.service]?.versions != record.versions(in: view.control)
    }[...]
    while !due.isEmpty {
      _ = await askAll(Array(due.prefix(ReleaseLimits.concurrentMax))) { await self.judge($0, in: view) }
      due = due.dropFirst(ReleaseLimits.concurrentMax)
    }
    let next = all.contains(where: \.release.phase.isUnderWay) ? timeUntil(endOf: step) + ReleaseLimits.closingTime : nil
    let hasFailedWrite = judged.count < all.count
    if hasFailedWrite { return .retry(atLatest: next) }
    return next.map { .after($0) } ?? .never
  }

  // MARK: Judging

  /// Evaluates a release. If a write fails, the release is left out of `judged`.
  private func judge(_ record: ReleaseRecord, in view: ClusterView) async {
    let versions = record.versions(in: view.control)
    guard let plan = record.plan(in: view.control) else {
      judged[record.service] = Evaluation(versions: versions, callers: [])
      return await removeIfOrphaned(record, view.control)
    }
    let stops = self.stops[record.service].flatMap { $0.began == record.release.began ? $0.sides : nil }
    let callers = judged.removeValue(forKey: record.service)?.callers ?? []
    // A survey asks all nodes. Between surveys, only the nodes that are known to call the service are asked.
    let isSurvey =
      callers.isEmpty || CallSeriesSteps.step(at: cluster.clock.milliseconds()).number % ReleaseLimits.stepsBetweenSurveys == 0
    var decision = await observer.decide(record, plan, in: view, asking: isSurvey ? nil : callers, stops: stops)
    // A Raft entry finalises its steps, so it must include the counts of nodes that have only just begun calling.
    if decision.needsEntry, !isSurvey { decision = await observer.decide(record, plan, in: view, stops: stops) }
    let isSettled = !decision.needsEntry && !ReleaseEntry(record, over: view.control).lacksStatus
    if !isSettled, await !write(decision.release, after: record, in: view) { return }
    judged[record.service] = Evaluation(versions: versions, callers: Set(decision.release.callers.keys))
  }

  /// Returns false if the Raft entry was not accepted. The next round then decides again.
  private func write(_ decided: Release, after old: ReleaseRecord, in view: ClusterView) async -> Bool {
    var release = decided
    let isEnd = old.release.phase.isUnderWay && [.succeeded, .failed].contains(release.phase)
    if isEnd, release.judges.doubt >= Tally.weakEvidence {
      release.failedRequest = await observer.failedRequest(of: ReleaseRecord(service: old.service, release: release), in: view)
    }
    let next = ReleaseRecord(service: old.service, release: release)
    let entry = ReleaseEntry(next, over: view.control)
    let author = "the release of \(old.id)"
    guard var reply = await submit(isEnd ? entry.endingChange(author: author) : entry.change(author: author)) else {
      return false
    }
    // A team's quota may reject the status update and the new revision, but the decision is valid without them.
    if !reply.isAccepted, release != old.release, !reply.findings.contains(where: { $0.code == Finding.Code.conflict }) {
      reply = await submit(entry.bareChange(author: author)) ?? reply
    }
    guard reply.isAccepted else { return false }
    if (release.phase, release.weight, release.began) != (old.release.phase, old.release.weight, old.release.began) {
      report(next, reply.changes.isEmpty ? nil : reply.revision)
    }
    return true
  }

  /// Versions before 0.2.0 removed a Canary without its record, which may still be stored.
  private func removeIfOrphaned(_ record: ReleaseRecord, _ control: ControlState) async {
    guard control.objects[RecordKey(record.canary)] == nil else { return }
    var change = AuxiliaryChange()
    change.deletes = [record.key]
    change.preconditions = record.versions(in: control)
    let isRemoved = try? await cluster.write(change, author: "the release of \(record.id)", within: ReleaseLimits.entryTime)
    if isRemoved != true { judged[record.service] = nil }
  }

  private func submit(_ change: ConfigChange) async -> ConfigReply? {
    try? await cluster.submit(change, deadline: .now + ReleaseLimits.entryTime)
  }
}
