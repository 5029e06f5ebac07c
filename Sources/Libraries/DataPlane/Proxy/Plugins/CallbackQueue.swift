import Glibc
import Networking
import Primitives

/// The jobs that enter one VM, one after another. A job that takes long runs in slices, and only this queue waits for it.
final class CallbackQueue: TurnHandler {
  private let fibers: Fibers
  let label: CrashLabel
  /// A job has begun and not ended.
  private(set) var isBusy = false
  private var first: (() -> Void)?
  /// In the place of a first job, which would be allocated.
  private var event: (kind: StreamFilter.Event, filter: StreamFilter)?
  private var waiting: [() -> Void] = []
  /// Have events for the VM; they are woken when it is no longer busy.
  var streams: [StreamFilter] = []
  private var timeLeft = Duration.zero
  /// The thread's CPU time at the start of this slice; nil in a callback's first, which is spared the system call.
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

  /// Ahead of the jobs that wait, while the queue is not busy: a backlog of those must not shut out the VM's streams.
  func begin(_ kind: StreamFilter.Event, of filter: StreamFilter) {
    event = (kind, filter)
    begin(nil)
  }

  private func begin(_ job: (() -> Void)?) {
    isBusy = true
    first = job
    fibers.work(for: self)
  }

  /// Called by `Fibers`. It always ends, so that streams and other VMs get their turn.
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

  /// For a callback whose slice has ended. Returns when it has the next; false when its time is used up.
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
