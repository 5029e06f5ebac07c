import SnapshotModel
import Telemetry

/// The per-workload access logs of this node (Istio, Telemetry API), prepared for the worker threads.
final class ScopedLogs: Sendable {
  typealias Open = @Sendable (_ path: String) -> (@Sendable ([UInt8]) -> Void)?

  enum Output: Sendable {
    /// Lines of this format go to the sink.
    case file(AccessLogFormat, @Sendable ([UInt8]) -> Void)
    case service(TelemetryReceiver, AccessLogFormat)
    /// A file that cannot be written.
    case nothing
  }
  struct Log: Sendable {
    /// An index into `outputs`.
    let output: Int
    let filter: AttributeExpression?
  }
  /// The access logs of one local workload. A nil side uses the mesh-wide log.
  struct Sides: Sendable {
    var client: [Log]?
    var server: [Log]?
  }
  private struct Wanted: Equatable {
    let client: [RequestLog]?
    let server: [RequestLog]?
  }
  private struct Target: Hashable {
    let output: RequestLog.Output
    let format: AccessLogFormat
  }

  let outputs: [Output]
  /// Parallel to the snapshot's `localWorkloads`.
  let sides: [Sides]
  /// Some log needs values that have to be kept until a request's end.
  let asksForPast: Bool
  /// The logs that patches add to connection managers, parallel to `ManagerTable.logs`.
  let added: [Log]
  private let wanted: (ofWorkloads: [Wanted], added: [RequestLog])

  private init(_ wanted: [Wanted], adding added: [RequestLog], _ open: Open?) {
    self.wanted = (wanted, added)
    var places: [Target: Int] = [:]
    var outputs: [Output] = []
    var asksForPast = false
    /// Gives each log its index in `outputs`. Logs with the same destination and format share one output.
    func assignOutputs(to logs: [RequestLog]?) -> [Log]? {
      logs?.map { log in
        let target = Target(output: log.output, format: log.format)
        let place = places[target] ?? outputs.count
        if place == outputs.count {
          places[target] = place
          outputs.append(Self.output(of: log, open))
        }
        if case .service = log.output { asksForPast = true }
        if log.format.asksForPast || log.filter?.asksForPast == true { asksForPast = true }
        return Log(output: place, filter: log.filter)
      }
    }
    sides = wanted.map { Sides(client: assignOutputs(to: $0.client), server: assignOutputs(to: $0.server)) }
    self.added = assignOutputs(to: added) ?? []
    self.outputs = outputs
    self.asksForPast = asksForPast
  }

  /// Returns nil if all workloads use the mesh-wide log. Unchanged settings keep their open files and line order.
  static func of(_ snapshot: MeshSnapshot, adding added: [RequestLog], _ open: Open?, after old: ScopedLogs?) -> ScopedLogs? {
    let wanted = snapshot.localWorkloads.map { Wanted(client: $0.telemetry?.client.logs, server: $0.telemetry?.server.logs) }
    guard !added.isEmpty || wanted.contains(where: { $0.client != nil || $0.server != nil }) else { return nil }
    if let old, old.wanted == (wanted, added) { return old }
    return ScopedLogs(wanted, adding: added, open)
  }

  private static func output(of log: RequestLog, _ open: Open?) -> Output {
    switch log.output {
    case .file(let path): open?(path).map { .file(log.format, $0) } ?? .nothing
    case .service(let receiver): .service(receiver, log.format)
    }
  }
}

/// Lines that one worker has not yet handed on.
struct ScopedLines {
  let logs: ScopedLogs
  private var writers: [AccessLogWriter?]
  private var lines: [[UInt8]]

  init(_ logs: ScopedLogs) {
    self.logs = logs
    writers = logs.outputs.map { if case .file(let format, _) = $0 { AccessLogWriter(format) } else { nil } }
    lines = Array(repeating: [], count: logs.outputs.count)
  }

  /// Returns whether enough lines are buffered to flush before the event loop iteration ends.
  mutating func append(_ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to output: Int) -> Bool {
    writers[output]?.append(record, texts, to: &lines[output])
    return lines[output].count >= ProxyLimits.logBatchBytes
  }

  mutating func flush() {
    for (index, output) in logs.outputs.enumerated() where !lines[index].isEmpty {
      if case .file(_, let sink) = output { sink(lines[index]) }
      lines[index].removeAll(keepingCapacity: true)
    }
  }
}

/// The workloads of this node at the two ends of a call: indices into the state's `localWorkloads`.
struct LoggedEnds {
  var client: Int?
  var server: Int?
}
