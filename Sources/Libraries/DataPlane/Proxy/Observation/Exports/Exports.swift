import Networking
import Primitives
import SnapshotModel
import Telemetry

/// One worker's spans and log records that wait to be sent to telemetry receivers.
///
/// Each worker sends its own spans and log records, with the identity of the workload that produced them. This needs no lock.
/// Records of different workers may arrive out of order, which receivers accept. `TelemetryLimits.exportBytesMax` limits the
/// sum of one worker's queues, over all receivers.
final class Exports {
  private unowned let worker: Worker
  private var all: [Export.Key: Export] = [:]
  /// The span recorder for each tracer of the current state.
  private var byTracer: [ObjectIdentifier: SpanRecorder] = [:]
  private var latestRecorder: SpanRecorder?
  private var logs: [LogPlace: [Export]] = [:]
  private struct LogPlace: Hashable {
    /// The generation of the serving state in which the workload index is valid.
    var generation: UInt64
    var workload: Int
  }
  /// The accumulated counts of removed exports and of metric exports.
  private var past: [ExportStatus.Subject: ExportCounts] = [:]

  /// From the loop's clock to Unix time, in nanoseconds, and until when that holds.
  private var clockOffset: (nanoseconds: UInt64, until: Instant)?

  init(of worker: Worker) { self.worker = worker }

  /// The offset from the loop's clock to Unix time, in nanoseconds. Fixed for a second, so timestamps keep their order and
  /// spacing.
  func unixOffset(at now: Instant) -> UInt64 {
    if let known = clockOffset, now < known.until { return known.nanoseconds }
    let offset = wallClockNanoseconds() &- EventLoop.monotonicNow().nanoseconds
    clockOffset = (offset, now + .seconds(1))
    return offset
  }

  /// Nil for a tracer without a receiver.
  func recorder(of tracer: Tracer) -> SpanRecorder? {
    if latestRecorder?.tracer !== tracer { latestRecorder = byTracer[ObjectIdentifier(tracer)] ?? makeRecorder(of: tracer) }
    return latestRecorder
  }

  @inline(never) private func makeRecorder(of tracer: Tracer) -> SpanRecorder? {
    guard let receiver = tracer.policy.receiver else { return nil }
    let key = Export.Key(receiver: receiver, workload: tracer.workload)
    let recorder = SpanRecorder(tracer, all[key] ?? Export(key, resource: tracer.resource, node: "", worker))
    all[key] = recorder.export
    byTracer[ObjectIdentifier(tracer)] = recorder
    return recorder
  }

  func log(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to receiver: TelemetryReceiver, format: AccessLogFormat,
    of workload: Int, in state: ServingState
  ) {
    let place = LogPlace(generation: state.generation, workload: workload)
    if let known = logs[place]?.first(where: { $0.key.receiver == receiver && $0.key.format == format }) {
      return known.log(record, texts)
    }
    let snapshot = state.snapshot
    guard snapshot.localWorkloads.indices.contains(workload),
      snapshot.workloads.indices.contains(snapshot.localWorkloads[workload].workload)
    else { return }
    let local = snapshot.localWorkloads[workload]
    let facts = snapshot.workloads[local.workload]
    let key = Export.Key(receiver: receiver, workload: facts.key, format: format)
    let found = all[key] ?? Export(key, resource: Tracer.resource(of: facts), node: Tracer.nodeID(of: local, facts), worker)
    all[key] = found
    logs[place, default: []].append(found)
    found.log(record, texts)
  }

  /// Call before serving a new state. It flushes the exports whose receivers that state no longer uses.
  func prepare(for new: ServingState) {
    byTracer = [:]
    latestRecorder = nil
    logs = [:]
    for (key, export) in all {
      export.leaveEndpoint(unlessServedBy: new)
      let isStillConfigured: Bool = new.tells(key)
      if isStillConfigured {
        // Retries have backed off while the receiver was unreachable; the new state can reach it.
        if export.isFailing, new.reaches(key), !worker.state.reaches(key) {
          worker.loop.schedule(after: .zero) { export.flush() }
        }
        continue
      }
      export.flush()
      if !export.isIdle { continue }
      past[export.subject, default: ExportCounts()].add(export.counts)
      all[key] = nil
    }
  }

  var failingReceivers: [String] { all.filter { $1.isFailing && worker.state.tells($0) }.map(\.value.subject.receiver) }

  /// Drops the oldest batch of the export with the largest backlog, until there is room.
  func makeRoom() {
    while all.values.reduce(0, { $0 + $1.waitingBytes }) > TelemetryLimits.exportBytesMax {
      guard all.values.max(by: { $0.waitingBytes < $1.waitingBytes })?.dropOldest() ?? false else { return }
    }
  }

  /// Sends all there is, now.
  func flush() { for export in all.values { export.flush() } }

  /// Whether everything that can be sent has been sent.
  var isSettled: Bool { all.values.allSatisfy(\.isSettled) }

  func count(pushed counts: ExportCounts, to receiver: TelemetryReceiver) {
    let subject = ExportStatus.Subject(receiver: "\(receiver.service.host):\(receiver.service.port)", signal: "metrics")
    past[subject, default: ExportCounts()].add(counts)
  }

  var statuses: [ExportStatus] {
    past.map { ExportStatus(subject: $0.key, counts: $0.value) }
      + all.values.map { ExportStatus(subject: $0.subject, counts: $0.counts) }
  }
}

/// The outcome of the exports to one receiver.
public struct ExportStatus: Sendable, Hashable {
  public struct Subject: Sendable, Hashable {
    /// `host:port`
    public var receiver: String
    /// `traces`, `logs` or `metrics`.
    public var signal: String
  }
  public var subject: Subject
  public var counts: ExportCounts

  /// Adds up the statuses of several workers and workloads.
  static func sums(_ all: some Sequence<ExportStatus>) -> [ExportStatus] {
    var sums: [Subject: ExportCounts] = [:]
    for status in all { sums[status.subject, default: ExportCounts()].add(status.counts) }
    return sums.map { ExportStatus(subject: $0.key, counts: $0.value) }
      .sorted { ($0.subject.receiver, $0.subject.signal) < ($1.subject.receiver, $1.subject.signal) }
  }
}
