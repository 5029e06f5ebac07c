import CLinux
import Networking
import Primitives

/// Runs a worker's plug-in VMs on separate stacks, so that a long-running one can be suspended and resumed.
final class Fibers: TimerHandler {
  private final class Fiber {
    /// The queue that the fiber works for; nil once that work is done.
    var queue: CallbackQueue?
    var label: CrashLabel?
    private(set) var handle: OpaquePointer?

    init?() {
      handle = cl_fiber_new(
        FilterLimits.stackBytes, { Unmanaged<Fiber>.fromOpaque($0)._withUnsafeGuaranteedRef { $0.work() } },
        Unmanaged.passUnretained(self).toOpaque())
      if handle == nil { return nil }
    }

    deinit { if let handle { cl_fiber_free(handle) } }

    private func work() {
      queue?.work()
      queue = nil
    }
  }

  let loop: EventLoop
  private var spare: Fiber?
  private var running: OpaquePointer?
  /// Only the last paused fiber may resume, because Wasmtime keeps a thread's active calls as a stack.
  private var paused: [Fiber] = []
  private var timer = TimerToken.none

  init(on loop: EventLoop) { self.loop = loop }

  /// Returns when the queue's work is done, or has paused.
  func work(for queue: CallbackQueue) {
    guard let fiber = spare.take() ?? Fiber() else { return queue.work() }
    fiber.queue = queue
    fiber.label = queue.label
    enter(fiber)
  }

  /// Suspends the running fiber, so that the worker can serve other work.
  func pause() { if let running { cl_fiber_suspend(running) } }

  /// Runs the fiber until it finishes or pauses. A finished fiber is kept for reuse, and a paused one waits for the timer.
  private func enter(_ fiber: Fiber) {
    guard let handle = fiber.handle else { return }
    let outer = exchange(&running, with: handle)
    let outerName = cl_crash_set_filter(fiber.label?.text)
    cl_fiber_resume(handle)
    cl_crash_set_filter(outerName)
    running = outer
    if fiber.queue == nil { spare = fiber } else { paused.append(fiber) }
    if timer == .none, !paused.isEmpty { timer = loop.schedule(at: EventLoop.monotonicNow() + FilterLimits.slicePause, self) }
  }

  func timerFired(_ token: TimerToken) {
    timer = .none
    // When a fiber finishes, the next one gets a time slice before a new fiber can be stacked on top of it.
    while let fiber = paused.popLast() {
      enter(fiber)
      if fiber.queue != nil { return }
    }
  }
}
