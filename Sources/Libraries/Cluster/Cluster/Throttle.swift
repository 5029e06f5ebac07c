import Networking
import Primitives

/// Coalesces a burst of triggers into one run of work that scans or notifies all members. Confined to its loop.
final class Throttle {
  private let loop: EventLoop
  private var last: Instant?
  private var waiting: (due: Instant, timer: TimerToken)?

  init(on loop: EventLoop) { self.loop = loop }

  var isWaiting: Bool { waiting != nil }

  /// Does the work after `delay`, and no sooner than `gap` after the last time. Work that waits already is not put off further.
  func run(gap: Duration, after delay: Duration = .zero, _ work: @escaping () -> Void) {
    let due: Instant = max(loop.now + delay, last.map { $0 + gap } ?? .zero)
    if let waiting {
      guard due < waiting.due else { return }
      loop.cancel(waiting.timer)
    }
    guard due > loop.now else { return perform(work) }
    waiting = (due, loop.schedule(after: due - loop.now) { [weak self] in self?.perform(work) })
  }

  private func perform(_ work: () -> Void) {
    last = loop.now
    waiting = nil
    work()
  }
}
