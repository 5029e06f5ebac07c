import Cluster
import FeatureSupport
import Synchronization
import Telemetry

/// A node's audit log: one JSON line for each access decision marked for auditing, and for each change made through this node.
final class AuditLog: AuditSink {
  typealias Fill = @Sendable (inout AuditLine) -> Void

  let output: LogOutput
  private let node: String
  private let now: @Sendable () -> UInt64
  /// Looks up the names of users, which can take time.
  private let naming = StorageExecutor()
  private let unnamed: Atomic<Int> = Atomic(0)
  private let isFull: DiskProbe<Bool>

  init(to destination: LogDestination, node: String, now: @escaping @Sendable () -> UInt64) {
    self.node = node
    self.now = now
    output = LogOutput(destination, fileBytesMax: LogLimits.auditFileBytesMax) { missing in
      var line = AuditLine("left-out", on: node, atMilliseconds: now())
      line.add("not_written", missing)
      return line.written
    }
    isFull = DiskProbe(hasOwnDescriptors: destination.isOfWriter) { [output] in output.isFull }
  }

  deinit { naming.stop() }

  /// Logs a change made by a user. Changes are rare, and are written even if the file is over its size limit.
  func note(_ event: String, _ fill: @escaping Fill) { compose(event, fill) { $0.add(events: $1) } }

  func note(refusal event: String, _ fill: @escaping Fill) { compose(event, fill) { $0.add(calls: $1) } }

  private func compose(_ event: String, _ fill: @escaping Fill, add: @escaping @Sendable (LogOutput, [UInt8]) -> Void) {
    guard unnamed.load(ordering: .relaxed) < LogLimits.unnamedAuditLinesMax else { return output.noteDropped(1) }
    unnamed.add(1, ordering: .relaxed)
    let time = now()
    naming.run { [self] in
      var line = AuditLine(event, on: node, atMilliseconds: time)
      fill(&line)
      add(output, line.written)
      unnamed.subtract(1, ordering: .releasing)
    }
  }

  /// Whether all recorded lines have reached `output`, with none still waiting for a user name lookup.
  var isSettled: Bool { unnamed.load(ordering: .acquiring) == 0 }

  /// The reason why lines are not written.
  var trouble: String? {
    get async {
      guard await isFull.value == true else { return output.trouble }
      return "the audit log has \(LogLimits.auditFileBytesMax >> 20) MiB, and takes no more decisions until it is rotated"
    }
  }
}
