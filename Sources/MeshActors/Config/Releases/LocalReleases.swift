import Consensus
import Inspection
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Synchronization
import Telemetry

/// This node's part in releases: the traffic splits, the call counts, and the canaries that it has stopped on its own.
public final class LocalReleases: SnapshotInput {
  /// One release as this node knows it.
  private struct Followed: Sendable {
    var record: ReleaseRecord
    var plan: ReleasePlan?
    var versions: [RecordKey: LogIndex] = [:]
    var split: ReleaseSplit?
    let counts = ReleaseCounts()
    var ledger = ReleaseCounters()
    var lastClosedStep: UInt64 = 0
    /// Whether each workload is in the baseline or the candidate, by workload key.
    var sides: [String: ReleaseSide] = [:]
    /// The counts by peer for the current step.
    var peers = ReleasePeers()

    mutating func count(_ calls: CountedCalls) {
      let source = calls.source
      if source.called.name == record.service.name {
        count(calls, .inbound, source.caller.id, at: "\(source.called.namespace)/\(source.replica)@\(source.toNode)")
      }
      // Retried attempts count against the called version, but not the calling one, since the retry masks the failure.
      guard let caller = calls.labels?.source, caller.namespace == record.service.namespace,
        calls.result.kind != .retriedAttempt
      else { return }
      let called = source.called == .nowhere ? "no destination" : source.called.id
      count(calls, .outbound, called, at: "\(caller.namespace)/\(caller.workload)@\(source.fromNode)")
    }

    private mutating func count(_ calls: CountedCalls, _ direction: ReleasePeers.Direction, _ peer: String, at workload: String)
    {
      let answers = AnswerCounts(comparing: calls.result, count: calls.count, durations: calls.durations)
      switch sides[workload] {
      case .canary?: peers.add(direction, peer, candidate: answers)
      case .primary?: peers.add(direction, peer, baseline: answers)
      case nil: break
      }
    }

    mutating func close(step: UInt64) {
      guard step != lastClosedStep, let plan else { return }
      lastClosedStep = step
      let counted = exchange(&peers, with: ReleasePeers())
      ledger.close(
        ReleaseStep(
          number: step, canary: ReleaseStep.Side(counts.take(.canary)), primary: ReleaseStep.Side(counts.take(.primary)),
          peers: counted),
        failureLimit: plan.failureLimit)
    }
  }

  private let followed: Mutex<[ObjectKey: Followed]> = Mutex([:])

  package init() {}

  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    compiler.use(releases: splits(in: round.control))
  }

  private func splits(in control: ControlState) -> [ObjectKey: ServiceRelease] {
    followed.withLock { followed in
      var updated: [ObjectKey: Followed] = [:]
      for service in control.auxiliary.mesh[ReleaseRecord.kind].keys.compactMap(ReleaseRecord.service) {
        updated[service] = Self.follow(service, in: control, after: followed[service])
      }
      followed = updated
      return updated.compactMapValues { one in
        let sides = one.record.sides
        let split = one.ledger.hasStopped ? nil : one.split
        return sides.primary.isEmpty
          ? nil : ServiceRelease(primary: sides.primary, candidate: sides.candidate, split: split, former: sides.former)
      }
    }
  }

  private static func follow(_ service: ObjectKey, in control: ControlState, after old: Followed?) -> Followed? {
    if let old, old.versions == old.record.versions(in: control) { return old }
    guard let record = ReleaseRecord(of: service, in: control) else { return nil }
    let release = record.release
    // The counts carry over as long as it is the same release, which its start time tells.
    var next = old.flatMap { $0.record.release.began == release.began ? $0 : nil } ?? Followed(record: record)
    if next.record.release.weight != release.weight { next.ledger.resume() }
    next.record = record
    next.plan = record.plan(in: control)
    next.versions = record.versions(in: control)
    next.split = nil
    if let plan = next.plan, release.phase.isUnderWay, release.weight > 0 {
      next.split = ReleaseSplit(
        weight: release.weight, canaryName: release.names.candidate, slowAfter: plan.slowAfter, counts: next.counts)
    }
    return next
  }

  /// Assigns workloads to a release's baseline or candidate.
  package func assign(_ workloads: [WorkloadRecord], to record: ReleaseRecord) {
    let release = record.sides
    let sides: [String: ReleaseSide] = workloads.reduce(into: [:]) {
      $0[$1.key] = release.side(of: $1, behind: record.service.name)
    }
    followed.withLock { $0[record.service]?.sides = sides }
  }

  /// Counts the calls that this node's workloads have made to or from either version of a release.
  package func count(_ calls: [CountedCalls]) {
    followed.withLock { followed in
      for index in followed.indices where followed.values[index].split != nil {
        // Calls without a receiver are those that were counted on the caller's side.
        for one in calls where one.receiver == nil { followed.values[index].count(one) }
      }
    }
  }

  /// Records the proxy threads' counts as the step that has just ended.
  package func close(step: UInt64) {
    followed.withLock { followed in
      for index in followed.indices { followed.values[index].close(step: step) }
    }
  }

  package var isSplitting: Bool { followed.withLock { $0.values.contains { $0.split != nil } } }

  /// The active releases whose canary this node has stopped calling, based on its own counts.
  public var stopped: [ReleaseRecord] {
    followed.withLock { $0.values.filter { $0.ledger.hasStopped && $0.split != nil }.map(\.record) }.sorted { $0.id < $1.id }
  }

  package func report(_ question: ReleaseQuestion) -> ReleaseReport? {
    followed.withLock { followed in
      guard let one = followed[question.service], one.record.release.began == question.began else { return nil }
      return one.ledger.report(after: question.after)
    }
  }
}
