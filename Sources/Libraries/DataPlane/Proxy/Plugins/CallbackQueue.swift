import Glibc
import Networking
import Primitives

/// The jobs that enter one VM, one after another. A job that takes long runs in slices, and only this queue waits for it.
final class CallbackQueue: TurnHandler {
  private let fibers: Fibers
  let label: CrashLabel
  /// A job has begun and not ended.
  private(set) var isBusy = false
  /// The job that `work` runs before the waiting ones, unless `event` is set.
  private var first: (() -> Void)?
  /// A stream event to run first. Storing it here avoids allocating a closure for the job.
  private var event: (kind: StreamFilter.Event, filter: StreamFilter)?
  private var waiting: [() -> Void] = []
  /// The streams with events for the VM, which are woken when it is no longer busy.
  var streams: [StreamFilter] = []
  private var timeLeft = Duration.zero
  /// The thread's CPU time at the start of this time slice; nil in a callback's first slice, to save a system call.
  private var sliceBegan: Duration?

  init(_ fibers: Fibers, label: CrashLabel) {
    self.fibers = fibers
    self.label = label
  }

  /// Begins the job at once, unless others come before it.
  func run(_ job: @escaping () -> Void) { if isBusy || !waiting.isEmpty { waiting.append(job) } else { begin(job) } }

  func run(_ kind: StreamFilter.Event, of filter: StreamFilter) {
    if isBusy || !waiting.isEmpty { waiting.append { filter.handle(kind) } } else { begin(kind, of: filter) }
  }

  /// Runs a stream event ahead of the queued jobs, so that they cannot starve streams. The queue must not be busy.
  func begin(_ kind: StreamFilter.Event, of filter: StreamFilter) {
    assert(!isBusy, "a VM runs one callback at a time")
    event = (kind, filter)
    begin(nil)
  }

  private func begin(_ job: (() -> Void)?) {
    isBusy = true
    first = job
    fibers.work(for: self)
  }

  /// Runs a bounded amount of queued work, so that streams and other VMs are not starved. Called by `Fibers`.
  func work() {
    if let event = event.take() { event.filter.handle(event.kind) } else { first.take()?() }
    if !waiting.isEmpty { runWaiting() }
    isBusy = false
    if !streams.isEmpty { for stream in exchange(&streams, with: []) { stream.stopWaiting() } }
    if !waiting.isEmpty { fibers.loop.atEndOfTurn(self) }
  }

  func turnEnded() { if !isBusy, !waiting.isEmpty { begin(nil) } }

  private func runWaiting() {
    var sliceEnd = EventLoop.monotonicNow() + FilterLimits.slice
    for job in exchange(&waiting, with: []) {
      if EventLoop.monotonicNow() > sliceEnd {
        fibers.pause()
        sliceEnd = EventLoop.monotonicNow() + FilterLimits.slice
      }
      job()
    }
  }

  /// Sets the CPU time for the callback that follows.
  func allow(_ time: Duration) {
    timeLeft = time
    sliceBegan = nil
  }

  /// Suspends a callback until its next time slice. Returns false if its time budget is used up.
  func awaitSlice() -> Bool {
    timeLeft -= sliceBegan.map { Self.threadTime - $0 } ?? FilterLimits.slice
    guard timeLeft > .zero else { return false }
    fibers.pause()
    sliceBegan = Self.threadTime
    return true
  }

  private static var threadTime: Duration {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }
}
