import Cluster
import Consensus
import Inspection
import MeshObjects
import Primitives
import Transport

/// Drives releases. Every node closes the steps of its own counts; the holder of the configuration role judges, and writes entries.
///
/// It has a timer only while a release is under way.
public actor ReleaseController {
  /// An entry that the log has taken, with the revision that it made, if any.
  public typealias Report = @Sendable (ReleaseRecord, _ revision: UInt64?) -> Void

  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private let configuration: ConfigurationClient
  private let observer: ReleaseObserver
  private let clock: WallClock
  private let report: Report
  /// What each release was last judged on, and the nodes that have called its service.
  private var judged: [ObjectKey: Judged] = [:]
  private var records: (stored: [RecordKey: ObjectRecord], all: [ReleaseRecord]) = ([:], [])
  private var stopped: [ObjectKey] = []
  private var timer: Task<Void, Never>?
  private var isStepDue: Bool = false
  private let wakeups: (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) = AsyncStream.makeStream(
    bufferingPolicy: .bufferingNewest(1))

  private struct Judged: Sendable {
    let versions: [RecordKey: LogIndex]
    let callers: Set<String>
  }

  public init(
    cluster: ClusterRuntime, system: SocketActorSystem, snapshots: SnapshotPublisher, clock: WallClock,
    report: @escaping Report
  ) {
    (self.cluster, self.snapshots, self.clock, self.report) = (cluster, snapshots, clock, report)
    configuration = ConfigurationClient(cluster: cluster, system: system)
    observer = ReleaseObserver(cluster: cluster, system: system, clock: clock)
  }

  public func run() async {
    let changes = cluster.changes(of: [.objects, .auxiliary, .roles])
    let follower = Task { for await _ in changes { wakeups.continuation.yield() } }
    wakeups.continuation.yield()
    for await _ in wakeups.stream { await round() }
    follower.cancel()
    timer?.cancel()
  }

  private func round() async {
    let view = cluster.view
    let stored = view.control.auxiliary.mesh[ReleaseRecord.kind]
    if stored != records.stored { records = (stored, ReleaseRecord.all(in: view.control)) }
    let isStep = exchange(&isStepDue, with: false)
    var due: [ReleaseRecord] = []
    if view.heldRoles.contains(.configuration) {
      due = records.all.filter {
        isStep && $0.release.phase.isUnderWay || judged[$0.service]?.versions != $0.versions(in: view.control)
      }
    }
    let services = view.heldRoles.contains(.configuration) ? Set(records.all.map(\.service)) : []
    judged = judged.filter { services.contains($0.key) }
    // A node that serves a remembered state has a release before it has the log.
    setTimer(
      isNeeded: !due.isEmpty || records.all.contains(where: \.release.phase.isUnderWay) || snapshots.releases.isSplitting)
    while !due.isEmpty {
      let batch = Array(due.prefix(ReleaseLimits.concurrentMax))
      due.removeFirst(batch.count)
      _ = await askAll(batch) { await self.judge($0, in: view) }
    }
  }

  // MARK: Steps

  private func setTimer(isNeeded: Bool) {
    guard isNeeded != (timer != nil) else { return }
    timer?.cancel()
    timer = isNeeded ? Task { await closeSteps() } : nil
  }

  private func closeSteps() async {
    while true {
      let (step, elapsed) = CallSeriesSteps.step(at: clock.milliseconds())
      do { try await Task.sleep(for: .seconds(CallSeriesSteps.seconds - elapsed)) } catch { return }
      snapshots.releases.close(step: step)
      let now = snapshots.releases.stopped.map(\.service)
      if exchange(&stopped, with: now) != now { await snapshots.refresh() }
      do { try await Task.sleep(for: ReleaseLimits.closingTime) } catch { return }
      isStepDue = true
      wakeups.continuation.yield()
    }
  }

  // MARK: Judging

  private func judge(_ record: ReleaseRecord, in view: ClusterView) async {
    let versions = record.versions(in: view.control)
    guard let plan = record.plan(in: view.control) else {
      judged[record.service] = Judged(versions: versions, callers: [])
      return await removeIfOrphaned(record, view.control)
    }
    let callers = judged.removeValue(forKey: record.service)?.callers ?? []
    let isSurvey =
      callers.isEmpty || CallSeriesSteps.step(at: clock.milliseconds()).number % ReleaseLimits.stepsBetweenSurveys == 0
    var decision = await observer.decide(record, plan, in: view, asking: isSurvey ? nil : callers)
    // An entry closes its steps for good, so it needs the counts of new callers, too.
    if decision.needsEntry, !isSurvey { decision = await observer.decide(record, plan, in: view) }
    let isSettled = !decision.needsEntry && !ReleaseEntry(record, over: view.control).lacksStatus
    if !isSettled, await !write(decision.release, after: record, in: view) { return }
    judged[record.service] = Judged(versions: versions, callers: Set(decision.release.callers.keys))
  }

  /// False when the entry was not taken; the next round decides again.
  private func write(_ decided: Release, after old: ReleaseRecord, in view: ClusterView) async -> Bool {
    var release = decided
    let isEnd = old.release.phase.isUnderWay && [.succeeded, .failed].contains(release.phase)
    if isEnd, release.judges.doubt >= Judge.stepDoubtMax {
      release.failedRequest = await observer.failedRequest(of: ReleaseRecord(service: old.service, release: release), in: view)
    }
    let next = ReleaseRecord(service: old.service, release: release)
    let entry = ReleaseEntry(next, over: view.control)
    let author = "the release of \(old.id)"
    guard var reply = await submit(isEnd ? entry.endingChange(author: author) : entry.change(author: author)) else {
      return false
    }
    // A team's quota may refuse the status and the revision; the decision holds without them.
    if !reply.isAccepted, release != old.release, !reply.findings.contains(where: { $0.code == Finding.Code.conflict }) {
      reply = await submit(entry.bareChange(author: author)) ?? reply
    }
    guard reply.isAccepted else { return false }
    if (release.phase, release.weight, release.began) != (old.release.phase, old.release.weight, old.release.began) {
      report(next, reply.changes.isEmpty ? nil : reply.revision)
    }
    return true
  }

  /// A holder of an older version removes a Canary without its record.
  private func removeIfOrphaned(_ record: ReleaseRecord, _ control: ControlState) async {
    guard control.objects[RecordKey(record.canary)] == nil else { return }
    var change = AuxiliaryChange()
    (change.deletes, change.preconditions) = ([record.key], record.versions(in: control))
    let isRemoved = try? await configuration.write(change, author: "the release of \(record.id)", deadline: deadline)
    if isRemoved != true { judged[record.service] = nil }
  }

  private func submit(_ change: ConfigChange) async -> ConfigReply? {
    try? await configuration.submit(change, deadline: deadline)
  }

  private var deadline: ContinuousClock.Instant { .now + ReleaseLimits.entryTime }
}
