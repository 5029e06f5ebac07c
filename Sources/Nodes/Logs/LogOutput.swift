import Dispatch
import Glibc
import Networking
import Primitives
import Synchronization

/// Writes a log to its file, pipe or terminal without blocking callers: a dedicated thread drains a bounded queue. Lines that do
/// not fit or cannot be written are dropped and counted.
final class LogOutput: Sendable {
  /// Builds the line that reports how many lines were dropped.
  typealias GapLine = @Sendable (_ dropped: UInt64) -> [UInt8]

  private enum Writer { case absent, waiting, working }

  private struct State {
    var events: [UInt8] = []
    var calls: [UInt8] = []
    var writer: Writer = .absent
    /// When the writer last got work or made progress.
    var movedAt: Instant = .zero
    var droppedAt: Instant?
    var written: UInt64 = 0
    var dropped: UInt64 = 0
    /// Dropped lines that no gap line has reported yet.
    var untold: UInt64 = 0
  }

  private struct WeakOutput: Sendable { weak var output: LogOutput? }

  private static let instances: Mutex<[WeakOutput]> = Mutex([])
  private static let callBytesOfAll: Atomic<Int> = Atomic(0)
  private static let droppedOfAll: Atomic<UInt64> = Atomic(0)
  static let standardOutput = LogOutput(.standardOutput)

  let destination: LogDestination
  private let fileBytesMax: Int?
  private let gapLine: GapLine?
  private let state: Mutex<State> = Mutex(State())
  private let wakeup = DispatchSemaphore(value: 0)

  /// - Parameter fileBytesMax: once the file has this size, lines about calls are dropped. Events are still written.
  init(_ destination: LogDestination, fileBytesMax: Int? = nil, gapLine: GapLine? = nil) {
    self.destination = destination
    self.fileBytesMax = fileBytesMax
    self.gapLine = gapLine
    Self.instances.withLock { $0 = $0.filter { $0.output != nil } + [WeakOutput(output: self)] }
    // Queuing nothing starts the writer thread, which opens the file.
    if destination.descriptor == nil { enqueue([]) { _ in true } }
  }

  static var all: [LogOutput] { instances.withLock { $0.compactMap(\.output) } }
  static var droppedLines: UInt64 { droppedOfAll.load(ordering: .relaxed) }

  // MARK: Lines

  /// Queues whole lines about node events. They have their own queue, so that request lines cannot displace them.
  func add(events lines: [UInt8]) {
    enqueue(lines) { state in
      guard state.events.count < LogLimits.waitingBytesMax else { return false }
      state.events.append(contentsOf: lines)
      return true
    }
  }

  /// Queues whole lines about calls, whose volume clients control.
  func add(calls lines: [UInt8]) {
    enqueue(lines) { state in
      let isTight = Self.callBytesOfAll.load(ordering: .relaxed) >= LogLimits.waitingBytesOfAllMax
      guard state.calls.count < (isTight ? LogLimits.waitingBytesMin : LogLimits.waitingBytesMax) else { return false }
      Self.callBytesOfAll.add(lines.count, ordering: .relaxed)
      state.calls.append(contentsOf: lines)
      return true
    }
  }

  /// Lets `append` queue the lines, counts them as dropped if it returns false, and in both cases starts or wakes the writer.
  private func enqueue(_ lines: [UInt8], by append: (inout State) -> Bool) {
    let (isTaken, writer) = state.withLock { state in
      if state.writer != .working { state.movedAt = EventLoop.monotonicNow() }
      return (append(&state), exchange(&state.writer, with: .working))
    }
    if !isTaken { noteDropped(Self.count(lines[...])) }
    switch writer {
    case .absent: startWriter()
    case .waiting: wakeup.signal()
    case .working: break
    }
  }

  func noteDropped(_ count: UInt64) {
    guard count > 0 else { return }
    Self.droppedOfAll.add(count, ordering: .relaxed)
    state.withLock { state in
      state.dropped += count
      state.untold += count
      state.droppedAt = EventLoop.monotonicNow()
    }
  }

  private static func count(_ lines: ArraySlice<UInt8>) -> UInt64 {
    lines.withUnsafeBytes { bytes in
      guard var next = bytes.baseAddress else { return 0 }
      let end = next + bytes.count
      var count: UInt64 = 0
      while let found = memchr(next, 0x0A, end - next) {
        count += 1
        next = UnsafeRawPointer(found) + 1
      }
      // An access log format may lack a trailing newline.
      return next < end ? count + 1 : count
    }
  }

  // MARK: Condition

  /// The numbers of lines written and dropped since the start.
  var counts: (written: UInt64, dropped: UInt64) { state.withLock { ($0.written, $0.dropped) } }

  /// Whether the file has reached its size limit. This accesses the disk.
  var isFull: Bool { fileBytesMax.map { destination.size >= $0 } ?? false }

  var trouble: String? {
    if isStalled { return "\(destination.name) takes no output, so lines of the log wait or are dropped" }
    guard let at = state.withLock({ $0.droppedAt }), EventLoop.monotonicNow() - at < LogLimits.lossShownFor else { return nil }
    return "lines of the log could not be written to \(destination.name)"
  }

  private var isStalled: Bool {
    state.withLock { $0.writer == .working && EventLoop.monotonicNow() - $0.movedAt >= LogLimits.stalledAfter }
  }

  /// Returns when all logs have written their lines, except those that take no output.
  static func flushAll(within limit: Duration = LogLimits.flushTime) async {
    let end = EventLoop.monotonicNow() + limit
    for output in all {
      while output.state.withLock({ $0.writer == .working }), !output.isStalled, EventLoop.monotonicNow() < end {
        try? await Task.sleep(for: LogLimits.gatherTime)
      }
    }
  }

  // MARK: The writer

  private func startWriter() {
    if BlockingThread.start("mesh-log", hasOwnDescriptors: destination.isOfWriter, { self.writeUntilIdle() }) { return }
    // The next line tries to start the writer thread again.
    state.withLock { $0.writer = .absent }
  }

  private func writeUntilIdle() {
    // Double buffering keeps the proxy from allocating.
    var calls: [UInt8] = []
    repeat {
      destination.open()
      let events = state.withLock { state in
        swap(&state.calls, &calls)
        return exchange(&state.events, with: [])
      }
      write(events)
      if isFull {
        noteDropped(Self.count(calls[...]))
      } else {
        write(calls)
        tellGap()
      }
      Self.callBytesOfAll.subtract(calls.count, ordering: .relaxed)
      if !calls.isEmpty { poll(nil, 0, Int32(LogLimits.gatherTime.inMilliseconds)) }
      calls.removeAll(keepingCapacity: calls.count <= LogLimits.keptBufferBytesMax)
    } while awaitLines()
  }

  /// Waits for more lines. Returns false if none came in `writerIdleTime`, so that the thread ends.
  private func awaitLines() -> Bool {
    let hasLines = state.withLock { state in
      state.movedAt = EventLoop.monotonicNow()
      if state.events.isEmpty, state.calls.isEmpty { state.writer = .waiting }
      return state.writer == .working
    }
    // A file that only this thread has open would be closed with it.
    let end: DispatchTime = destination.isOfWriter ? .distantFuture : .now() + LogLimits.writerIdleTime.inSeconds
    if hasLines || wakeup.wait(timeout: end) == .success { return true }
    // Lines may have come just after the timeout. Their sender signals the semaphore, and that signal has to be consumed.
    let hasLateLines = state.withLock { state in
      if state.writer == .waiting { state.writer = .absent }
      return state.writer == .working
    }
    if hasLateLines { wakeup.wait() }
    return hasLateLines
  }

  private func write(_ lines: [UInt8]) {
    guard !lines.isEmpty else { return }
    let end = destination.write(lines) { state.withLock { $0.movedAt = EventLoop.monotonicNow() } }
    let written = Self.count(lines[..<end])
    state.withLock { $0.written += written }
    noteDropped(Self.count(lines[end...]))
  }

  private func tellGap() {
    let untold = state.withLock { $0.untold }
    guard untold > 0, let line = gapLine?(untold), destination.write(line, moved: {}) == line.count else { return }
    state.withLock { $0.untold -= untold }
  }
}
