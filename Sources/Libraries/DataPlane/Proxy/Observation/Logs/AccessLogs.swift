import SnapshotModel
import Telemetry

/// One worker's access log lines, flushed together at the end of each event loop iteration.
final class AccessLogs {
  private struct OtherLog {
    var writer: AccessLogWriter
    var bytes: [UInt8] = []

    mutating func append(_ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts) {
      writer.append(record, texts, to: &bytes)
    }
  }

  private unowned let worker: Worker
  private var writer: AccessLogWriter
  private var bytes: [UInt8] = []
  /// Parallel to `ProxyOptions.otherAccessLogs`.
  private var otherLogs: [OtherLog]
  /// Set where workloads have logs of their own.
  private var scopedLines: ScopedLines?

  init(of worker: Worker) {
    self.worker = worker
    writer = AccessLogWriter(worker.state.options.accessLogFormat)
    otherLogs = worker.state.options.otherAccessLogs.map { OtherLog(writer: AccessLogWriter($0.format)) }
    scopedLines = worker.state.scopedLogs.map { ScopedLines($0) }
  }

  /// Called before the worker takes the new state, so that the lines so far go to the old sinks.
  func prepare(for new: ServingState) {
    let formats = [worker.state, new].map { [$0.options.accessLogFormat] + $0.options.otherAccessLogs.map(\.format) }
    if formats[0] != formats[1] {
      flushMeshLog()
      writer = AccessLogWriter(new.options.accessLogFormat)
      otherLogs = new.options.otherAccessLogs.map { OtherLog(writer: AccessLogWriter($0.format)) }
    }
    if scopedLines?.logs !== new.scopedLogs {
      scopedLines?.flush()
      scopedLines = new.scopedLogs.map { ScopedLines($0) }
    }
  }

  func flush() {
    flushMeshLog()
    scopedLines?.flush()
  }

  // MARK: The mesh's log

  func log(_ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts) {
    writer.append(record, texts, to: &bytes)
    for index in otherLogs.indices { otherLogs[index].append(record, texts) }
    if bytes.count >= ProxyLimits.logBatchBytes { flushMeshLog() } else { worker.askForTurnEnd() }
  }

  private func flushMeshLog() {
    guard !bytes.isEmpty else { return }
    let state = worker.state
    state.options.accessLog?(bytes)
    bytes.removeAll(keepingCapacity: true)
    for (index, output) in state.options.otherAccessLogs.enumerated() where otherLogs.indices.contains(index) {
      output.sink(otherLogs[index].bytes)
      otherLogs[index].bytes.removeAll(keepingCapacity: true)
    }
  }

  // MARK: Logs of workloads

  /// Logs one call in the logs of both its ends, in each of them once.
  func log(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, _ attributes: some CallAttributes, by logs: ScopedLogs,
    of ends: LoggedEnds, in state: ServingState
  ) {
    var needsMeshLog = ends.client == nil && ends.server == nil
    // One bit for each output that already has this call. Outputs beyond the 64th are not tracked.
    var writtenOutputs: UInt64 = 0
    for (local, isClient) in [(ends.client, true), (ends.server, false)] {
      guard let local, logs.sides.indices.contains(local) else { continue }
      guard let workloadLogs = isClient ? logs.sides[local].client : logs.sides[local].server else {
        needsMeshLog = true
        continue
      }
      for log in workloadLogs {
        let bit: UInt64 = log.output < 64 ? 1 << UInt64(log.output) : 0
        guard writtenOutputs & bit == 0, log.filter?.holds(for: attributes, isServer: !isClient) ?? true else { continue }
        writtenOutputs |= bit
        write(record, texts, to: log.output, of: logs, for: local, in: state)
      }
    }
    if needsMeshLog, state.options.accessLog != nil { self.log(record, texts) }
  }

  func write(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to output: Int, of logs: ScopedLogs, for local: Int,
    in state: ServingState
  ) {
    switch logs.outputs[output] {
    case .nothing: break
    case .service(let receiver, let format):
      if case .accessLog(let isTCP) = receiver.form, isTCP != (record.loggedProtocol == .tcp) { return }
      worker.exports.log(record, texts, to: receiver, format: format, of: local, in: state)
    case .file(let format, let sink):
      guard scopedLines?.logs === logs else {
        // The log settings have changed since the call began, so use a temporary writer with the old format.
        var writer = AccessLogWriter(format)
        var line = [UInt8]()
        writer.append(record, texts, to: &line)
        return sink(line)
      }
      let isBatchFull: Bool = scopedLines?.append(record, texts, to: output) == true
      if isBatchFull { scopedLines?.flush() } else { worker.askForTurnEnd() }
    }
  }
}
