import Admin
import Cluster
import Synchronization
import Telemetry

/// The audit log of a node: one JSON line for each decision that asks for it, and for each change that somebody makes through this node.
///
/// Nobody waits for the disk: a thread of its own writes. Lines that it cannot write in time are dropped and counted.
final class AuditLog: AuditSink {
  private struct Queue {
    var decisions: [UInt8] = []
    var isWriting = false
  }

  private let file: NodeLog
  private let node: String
  private let now: @Sendable () -> UInt64
  private let thread = StorageExecutor()
  private let queue = Mutex(Queue())
  private let written = Atomic<UInt64>(0)
  private let dropped = Atomic<UInt64>(0)
  /// The dropped lines that a `left-out` line has reported.
  private let told = Atomic<UInt64>(0)
  private let hasFailed: Atomic<Bool> = Atomic(false)

  init(to file: NodeLog, node: String, now: @escaping @Sendable () -> UInt64) {
    self.file = file
    self.node = node
    self.now = now
  }

  deinit { thread.stop() }

  /// Whole lines about calls, from any thread.
  func add(decisions lines: [UInt8]) {
    let isTaken = queue.withLock { queue in
      guard queue.decisions.count + lines.count <= LogLimits.auditBytesWaitingMax else { return false }
      queue.decisions += lines
      return true
    }
    if isTaken { write() } else { drop(lines) }
  }

  /// Something that somebody has changed.
  ///
  /// - Parameter fill: runs where names of users may be looked up, which can take time.
  func note(_ event: String, _ fill: @escaping @Sendable (inout AuditLine) -> Void) {
    let time = now()
    thread.run { [self] in
      var line = AuditLine(event, on: node, atMilliseconds: time)
      fill(&line)
      append(line.written)
    }
  }

  /// Counts a line that was not handed over because the file is full.
  func noteDropped() { dropped.add(1, ordering: .relaxed) }

  private func write() {
    let begins = queue.withLock { queue in
      defer { queue.isWriting = true }
      return !queue.isWriting
    }
    if begins { thread.run { [self] in drain() } }
  }

  /// On the log's own thread.
  private func drain() {
    let decisions = queue.withLock { queue in
      defer { (queue.decisions, queue.isWriting) = ([], false) }
      return queue.decisions
    }
    // Changes are few, and are written even then.
    if isFull { return drop(decisions) }
    let missing = dropped.load(ordering: .relaxed) - told.load(ordering: .relaxed)
    if missing > 0 {
      var line = AuditLine("left-out", on: node, atMilliseconds: now())
      line.add("not_written", missing)
      if file.appendWhole(line.written) { told.add(missing, ordering: .relaxed) }
    }
    append(decisions)
  }

  private func append(_ lines: [UInt8]) {
    let isWritten = file.appendWhole(lines)
    hasFailed.store(!isWritten, ordering: .relaxed)
    guard isWritten else { return drop(lines) }
    written.add(Self.count(lines), ordering: .relaxed)
  }

  private var isFull: Bool { file.size >= LogLimits.auditFileBytesMax }

  private func drop(_ lines: [UInt8]) { dropped.add(Self.count(lines), ordering: .relaxed) }

  private static func count(_ lines: [UInt8]) -> UInt64 { UInt64(lines.count { $0 == 0x0A }) }

  /// Returns when everything is written that was handed over before.
  func flush() async { await withCheckedContinuation { done in thread.run { done.resume() } } }

  /// Lines that were written, and that were not, since the start.
  var counts: (written: UInt64, dropped: UInt64) {
    (written.load(ordering: .relaxed), dropped.load(ordering: .relaxed))
  }

  /// The reason why lines are not written.
  var trouble: String? {
    guard isFull else {
      return hasFailed.load(ordering: .relaxed) ? "the last line of the audit log could not be written" : nil
    }
    return "the audit log has \(LogLimits.auditFileBytesMax >> 20) MiB, and takes no more decisions until it is rotated"
  }
}
