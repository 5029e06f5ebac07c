import Dispatch
import Glibc
import Networking
import Primitives
import Synchronization

/// Tells systemd that the process lives, unless one of its event loops hangs (`WatchdogSec`).
///
/// It has a queue of its own, because the threads of the actors may all wait for the disk.
final class Watchdog: Sendable {
  private struct Loop {
    let loop: EventLoop
    var thread: ThreadActivity?
    /// The thread's CPU time when a test job was posted to its loop; nil once that job has run.
    var askedAt: Duration?
  }

  private struct State {
    var loops: [Loop] = []
    var isReleased: Bool = false
  }

  /// Five reports may be late before systemd acts.
  private static let reportsPerTimeout: Int = 6

  private let microseconds: UInt64
  private let queue = DispatchQueue(label: "watchdog")
  private let state = Mutex(State())

  /// Nil where no service manager asks for reports. `WATCHDOG_PID` is ignored, since a reload starts another process.
  init?() {
    guard let text = getenv("WATCHDOG_USEC"), let value = UInt64(String(cString: text)), value > 0 else { return nil }
    microseconds = min(value, UInt64(Int64.max) / 1000)
    queue.async { self.keepReporting() }
  }

  private var timeout: Duration { .microseconds(microseconds) }

  func watch(_ loops: [EventLoop]) {
    queue.async { [self] in
      state.withLock { $0.loops = loops.map { Loop(loop: $0) } }
      report()
    }
  }

  /// Turns the watchdog off for a reload. The new process turns it on again.
  func release() {
    queue.sync {
      state.withLock { $0.isReleased = true }
      ServiceManager.notify("WATCHDOG_USEC=0")
    }
  }

  private func keepReporting() {
    guard !state.withLock({ $0.isReleased }) else { return }
    report()
    queue.asyncAfter(deadline: .now() + timeout.inSeconds / Double(Self.reportsPerTimeout)) { self.keepReporting() }
  }

  private func report() {
    let loops = state.withLock { $0.loops }
    if !loops.contains(where: hangs) { ServiceManager.notify("WATCHDOG_USEC=\(microseconds)", "WATCHDOG=1") }
    for (index, loop) in loops.enumerated() where loop.askedAt == nil { ask(loop, at: index) }
  }

  private func ask(_ loop: Loop, at index: Int) {
    let used = loop.thread?.cpuTime ?? .zero
    state.withLock { $0.loops[index].askedAt = used }
    loop.loop.post { [self] in
      let thread = loop.thread ?? ThreadActivity()
      state.withLock { $0.loops[index] = Loop(loop: loop.loop, thread: thread) }
    }
  }

  /// Whether the loop has not run its test job because its thread sleeps, or computes without end. A thread that waits for the
  /// disk or for a processor is only slow.
  private func hangs(_ loop: Loop) -> Bool {
    guard let askedAt = loop.askedAt, let thread = loop.thread else { return false }
    switch thread.state {
    case .waitsForDisk, .ended: return false
    case .runnable: return thread.cpuTime - askedAt > timeout / 3
    case .asleep: return true
    }
  }
}
