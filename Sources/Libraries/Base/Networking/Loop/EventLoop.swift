import CLinux
import Glibc
import Primitives
import Synchronization

/// One thread that waits for sockets, timers and posted jobs, and runs their handlers.
///
/// Handlers, registrations and timers belong to the loop's thread, so they need no lock. Other threads may call only `post`,
/// `postUnlessStopped`, `enqueue`, `start`, `stop`, `join` and `isOnLoop`. An actor may use a loop as its executor.
///
/// Each iteration, or turn, waits for events once. It then runs the socket handlers, the timers, the jobs, the handlers
/// that asked to run at the end of the turn, and finally some steps of long work.
///
/// `Sendable` is unchecked because the compiler cannot express confinement to a thread, so assertions check it instead. Other
/// threads touch only locks and atomics.
public final class EventLoop: SerialExecutor, @unchecked Sendable {
  public let name: String
  /// The monotonic time at which this loop iteration began. Read it on the loop only.
  public private(set) var now: Instant

  private let epoll: Int32
  private let wakeup: Int32
  private let inbox = Mutex(Inbox())
  /// The loop's thread, or 0 while none runs.
  private let thread = Atomic<UInt>(0)
  private let isStopAsked = Mutex(false)
  private let joinable = Mutex<pthread_t?>(nil)

  // Confined to the loop's thread.
  private var stopping = false
  private var jobs = ContiguousArray<Job>()
  private var nextJob = 0
  private var slots = SlotTable()
  private var timers = TimerWheel()
  private var turnEnds: [any TurnHandler] = []
  private var turnEndsRunning: [any TurnHandler] = []
  private var steps = StepQueue()
  /// The start of the latest turn in which a step was taken without waiting.
  private var steppedAt: Instant = .zero
  /// Set while a handler that has waited runs: the end of its time, and whether its first step is yet to come.
  private var sliceEnd: Instant?
  private var isStepOwed: Bool = false
  private let events: UnsafeMutablePointer<cl_epoll_event>

  private enum Job {
    case closure(@Sendable () -> Void)
    case executor(UnownedJob)
  }

  private struct Inbox {
    var jobs = ContiguousArray<Job>()
    /// The loop waits, or is about to wait, in the kernel: the next post has to wake it.
    var waiting = false
  }

  private static let wakeupData = UInt64.max

  /// Creates the loop's descriptors. `name` becomes the thread's name (15 bytes are kept).
  public init(name: String) throws(SystemError) {
    self.name = name
    now = Self.monotonicNow()
    epoll = try SystemError.check(cl_epoll_create(), "create event poll")
    do {
      wakeup = try SystemError.check(cl_eventfd(), "create wake-up event")
    } catch {
      close(epoll)
      throw error
    }
    events = .allocate(capacity: SocketLimits.loopEventsPerTurn)
    let added = cl_epoll_add(epoll, wakeup, CL_EPOLLIN | CL_EPOLLET, Self.wakeupData)
    if added < 0 { throw SystemError("watch wake-up event", code: -added) }
  }

  deinit {
    events.deallocate()
    close(wakeup)
    close(epoll)
  }

  /// Reads the monotonic clock. `now` is cheaper, but constant for a whole loop iteration.
  public static func monotonicNow() -> Instant { Instant(nanoseconds: cl_monotonic_nanoseconds()) }

  // MARK: Life

  /// Starts the thread. Once only.
  public func start() throws(SystemError) {
    var created = pthread_t()
    let loop = Unmanaged.passRetained(self)
    let code = pthread_create(
      &created, nil,
      { raw in
        guard let raw else { return nil }
        Unmanaged<EventLoop>.fromOpaque(raw).takeRetainedValue().run()
        return nil
      }, loop.toOpaque())
    guard code == 0 else {
      loop.release()
      throw SystemError("start thread \(name)", code: code)
    }
    joinable.withLock { $0 = created }
  }

  /// Asks the loop to end after the jobs posted so far. Jobs posted later may never run.
  public func stop() {
    isStopAsked.withLock { $0 = true }
    post { self.stopping = true }
  }

  /// Waits until the thread has ended. Not on the loop itself.
  public func join() {
    let ending = joinable.withLock { thread in
      defer { thread = nil }
      return thread
    }
    if let ending { pthread_join(ending, nil) }
  }

  /// Whether the caller runs on this loop's thread.
  public var isOnLoop: Bool { thread.load(ordering: .acquiring) == UInt(pthread_self()) }

  // MARK: Jobs

  /// Runs `job` on the loop, after the jobs posted before. From any thread.
  public func post(_ job: @escaping @Sendable () -> Void) { submit(.closure(job)) }

  /// Posts a job that is sure to run, or returns false after `stop`. From any thread.
  public func postUnlessStopped(_ job: @escaping @Sendable () -> Void) -> Bool {
    isStopAsked.withLock { isAsked in
      if !isAsked { post(job) }
      return !isAsked
    }
  }

  public func enqueue(_ job: consuming ExecutorJob) { submit(.executor(UnownedJob(job))) }

  public func checkIsolated() { precondition(isOnLoop, "not on loop \(name)") }

  public func isIsolatingCurrentContext() -> Bool? { isOnLoop }

  private func submit(_ job: Job) {
    let wasWaiting = inbox.withLock { inbox in
      inbox.jobs.append(job)
      defer { inbox.waiting = false }
      return inbox.waiting
    }
    if wasWaiting, !isOnLoop { wakeUp() }
  }

  private func wakeUp() {
    // Edge-triggered, so the counter is never read: every write is a new edge. It would take 2^64 to block.
    var one: UInt64 = 1
    _ = write(wakeup, &one, MemoryLayout<UInt64>.size)
  }

  /// Runs the handler once at the end of this iteration, for example to flush batched writes. On the loop only.
  public func atEndOfTurn(_ handler: any TurnHandler) {
    assert(isOnLoop)
    turnEnds.append(handler)
  }

  // MARK: Long work

  /// Whether a step of long work, such as a TLS handshake, may run now. If not, the handler's `resumeStep` is called in its turn, and
  /// then gets true at least once. On the loop only.
  ///
  /// - Parameter lane: the same number for all work of one cause.
  public func mayStep(_ handler: any StepHandler, in lane: @autoclosure () -> Int) -> Bool {
    assert(isOnLoop)
    if let sliceEnd {
      if exchange(&isStepOwed, with: false) || Self.monotonicNow() < sliceEnd { return true }
    } else if steps.isEmpty {
      if exchange(&steppedAt, with: now) != now || Self.monotonicNow() - now < SocketLimits.loopStepSlice { return true }
    }
    steps.add(handler, to: lane())
    return false
  }

  // MARK: Descriptors

  /// Watches a nonblocking descriptor for reading and writing, edge-triggered, until `deregister`. Call it on the loop only.
  ///
  /// The loop retains the handler until `deregister`, which must be called before the descriptor is closed. The handler must
  /// read and write until it gets `wouldBlock`.
  ///
  /// A UDP socket reports that it is writable after every datagram sent. Pass `awaitsRoom: false` to get no writability events.
  public func register(_ descriptor: Int32, _ handler: any EventHandler, awaitsRoom: Bool = true) throws(SystemError)
    -> Registration
  {
    assert(isOnLoop)
    let registration = slots.insert(handler, descriptor: descriptor)
    let interest = CL_EPOLLIN | (awaitsRoom ? CL_EPOLLOUT : 0) | CL_EPOLLRDHUP | CL_EPOLLPRI | CL_EPOLLET
    let code = cl_epoll_add(epoll, descriptor, interest, registration.data)
    guard code == 0 else {
      _ = slots.remove(registration)
      throw SystemError("watch descriptor \(descriptor)", code: -code)
    }
    return registration
  }

  /// Ends a registration, suppressing even the events of the current iteration. A stale registration is ignored.
  ///
  /// - Parameter isClosing: the descriptor has no duplicate and is closed next, which takes it out of the poll (epoll(7)).
  public func deregister(_ registration: Registration, isClosing: Bool = false) {
    assert(isOnLoop)
    guard let descriptor = slots.remove(registration), !isClosing else { return }
    _ = cl_epoll_delete(epoll, descriptor)
  }

  // MARK: Timers

  /// Calls the handler once at `deadline`, up to two milliseconds late and never early. On the loop only.
  public func schedule(at deadline: Instant, _ handler: any TimerHandler) -> TimerToken {
    assert(isOnLoop)
    return timers.insert(handler, at: deadline, now: now)
  }

  /// Calls the handler once, `delay` after the start of the current loop iteration.
  public func schedule(after delay: Duration, _ handler: any TimerHandler) -> TimerToken {
    schedule(at: now + delay, handler)
  }

  /// Calls a closure once after `delay`. This allocates, so avoid it on hot paths.
  @discardableResult
  public func schedule(after delay: Duration, _ action: @escaping () -> Void) -> TimerToken {
    schedule(after: delay, ClosureTimer(action))
  }

  /// Ends a timer. The token of one that has fired or was cancelled is ignored.
  public func cancel(_ token: TimerToken) {
    assert(isOnLoop)
    timers.cancel(token)
  }

  // MARK: The turn

  private func run() {
    thread.store(UInt(pthread_self()), ordering: .releasing)
    cl_set_thread_name(name)
    while !stopping || hasJobs {
      waitForEvents()
      fireTimers()
      runJobs()
      runTurnEnds()
      if !steps.isEmpty { runSteps() }
    }
    slots = SlotTable()
    timers = TimerWheel()
    turnEnds = []
    steps = StepQueue()
    thread.store(0, ordering: .releasing)
  }

  private var hasJobs: Bool { nextJob < jobs.count || inbox.withLock { !$0.jobs.isEmpty } }

  private func waitForEvents() {
    let count = cl_epoll_wait(epoll, events, Int32(SocketLimits.loopEventsPerTurn), waitMilliseconds())
    now = Self.monotonicNow()
    guard count > 0 else {
      precondition(count == 0 || count == -EINTR, "event poll of loop \(name) failed with errno \(-count)")
      return
    }
    for index in 0..<Int(count) {
      let event = events[index]
      guard event.data != Self.wakeupData, let handler = slots.handler(for: event.data) else { continue }
      handler.ready(Readiness(epoll: event.events))
    }
  }

  /// How long to wait: not at all when there is work, else until the next timer (−1: for ever).
  private func waitMilliseconds() -> Int32 {
    guard nextJob >= jobs.count, turnEnds.isEmpty, steps.isEmpty else { return 0 }
    // If the inbox is empty, tell posters under the same lock that they have to wake the loop from now on.
    let isInboxEmpty = inbox.withLock { inbox in
      inbox.waiting = inbox.jobs.isEmpty
      return inbox.waiting
    }
    guard isInboxEmpty else { return 0 }
    guard let deadline = timers.nextDeadline else { return -1 }
    let rest = (deadline - Self.monotonicNow()).nanosecondsClamped
    return rest <= 0 ? 0 : Int32(clamping: (rest + 999_999) / 1_000_000)
  }

  private func fireTimers() {
    while let (handler, token) = timers.popExpired(at: now) { handler.timerFired(token) }
  }

  private func runJobs() {
    if nextJob >= jobs.count {
      inbox.withLock { inbox in
        // Clearing the flag this late allows needless wake-ups, but takes the lock twice per iteration, not three times.
        inbox.waiting = false
        if !inbox.jobs.isEmpty { swap(&inbox.jobs, &jobs) }
      }
    }
    guard !jobs.isEmpty else { return }
    let end = min(jobs.count, nextJob + SocketLimits.loopJobsPerTurn)
    while nextJob < end {
      let job = jobs[nextJob]
      nextJob += 1
      switch job {
      case .closure(let action): action()
      case .executor(let job): job.runSynchronously(on: asUnownedSerialExecutor())
      }
    }
    if nextJob == jobs.count {
      jobs.removeAll(keepingCapacity: true)
      nextJob = 0
    }
  }

  private func runTurnEnds() {
    guard !turnEnds.isEmpty else { return }
    swap(&turnEnds, &turnEndsRunning)
    lend(&turnEndsRunning) { handlers in
      for index in handlers.indices { handlers.lend(at: index) { $0.turnEnded() } }
    }
    // There are few handlers, and `removeAll` costs as much as five `popLast` calls.
    while turnEndsRunning.popLast() != nil {}
  }

  /// A fixed share would starve long work on a busy loop, so it gets half of the time that the rest of the turn has taken.
  @inline(never) private func runSteps() {
    var clock: Instant = Self.monotonicNow()
    let end: Instant = clock + min(max((clock - now) / 2, SocketLimits.loopStepSlice), SocketLimits.loopStepTimeMax)
    while clock < end, let handler = steps.take() {
      sliceEnd = clock + SocketLimits.loopStepSlice
      isStepOwed = true
      handler.resumeStep()
      clock = Self.monotonicNow()
    }
    sliceEnd = nil
  }
}
