import Primitives
import Synchronization

/// The calls waiting for one actor, which are started in the order of their arrival.
///
/// A single task, the runner, takes calls until the queue is empty, so a burst of calls wakes one thread once. The runner waits
/// for a serial call to reply before it takes the next call, but does not wait for a concurrent call. A call that would exceed
/// a limit is refused, never delayed.
final class Mailbox: Sendable {
  struct Limits {
    let waitingCalls: Int
    let waitingBytes: Int
    let concurrentCalls: Int
    let concurrentBytes: Int
    /// Whether a cancelled call counts against the limits until its function returns, since a function may ignore cancellation.
    /// True for callers that are not trusted.
    let countsCancelledCalls: Bool

    static let shared = Limits(
      waitingCalls: CallLimits.mailboxMax, waitingBytes: CallLimits.mailboxBytesMax, concurrentCalls: CallLimits.concurrentMax,
      concurrentBytes: CallLimits.concurrentBytesMax, countsCancelledCalls: false)
    static let small = Limits(
      waitingCalls: CallLimits.smallMailboxMax, waitingBytes: CallLimits.smallMailboxBytesMax,
      concurrentCalls: CallLimits.smallMailboxMax, concurrentBytes: CallLimits.smallConcurrentBytesMax,
      countsCancelledCalls: true)
  }

  let limits: Limits
  /// Where the calls run; nil for the thread pool.
  let executor: LinkExecutor?
  /// Whether a concurrent call runs on the runner's thread until it has joined its actor's queue. Tasks alone keep no order.
  private let startsImmediately: Bool
  private let state = Mutex(State())

  init(on executor: LinkExecutor?, limits: Limits, startsImmediately: Bool = false) {
    self.startsImmediately = startsImmediately
    self.executor = executor
    self.limits = limits
  }

  private struct Share {
    var calls = 0
    var bytes = 0

    mutating func add(_ call: InboundCall) {
      calls += 1
      bytes += call.bytes
    }

    mutating func remove(_ call: InboundCall) {
      calls -= 1
      bytes -= call.bytes
    }

    /// A single call is accepted whatever its size.
    func hasRoom(for call: InboundCall, calls callsMax: Int, bytes bytesMax: Int) -> Bool {
      calls == 0 || (calls < callsMax && bytes + call.bytes <= bytesMax)
    }
  }

  private struct State {
    var queue: [InboundCall?] = []
    var head = 0
    var waiting = Share()
    var waitingByCaller: [NodeName: Share] = [:]
    /// The concurrent calls that wait or run.
    var concurrent = Share()
    var runner: Task<Void, Never>?

    mutating func append(_ call: InboundCall) {
      waiting.add(call)
      waitingByCaller[call.caller, default: Share()].add(call)
      if call.order == .concurrent { concurrent.add(call) }
      queue.append(call)
    }

    mutating func takeFirst() -> InboundCall? {
      guard head < queue.count, let call = queue[head].take() else { return nil }
      head += 1
      if head == queue.count {
        queue.removeAll(keepingCapacity: queue.capacity <= CallLimits.mailboxCallsKept)
        head = 0
      } else if head > 64 && head > queue.count / 2 {
        queue.removeSubrange(..<head)
        head = 0
      }
      waiting.remove(call)
      waitingByCaller[call.caller]?.remove(call)
      if waitingByCaller[call.caller]?.calls == 0 { waitingByCaller[call.caller] = nil }
      return call
    }
  }

  /// The number of queued calls, excluding running ones.
  var count: Int { state.withLock { $0.waiting.calls } }

  /// Takes the call, or returns false when the mailbox or the caller's share of it is full.
  func push(_ call: InboundCall) -> Bool {
    state.withLock { state in
      let own = state.waitingByCaller[call.caller] ?? Share()
      guard state.waiting.hasRoom(for: call, calls: limits.waitingCalls, bytes: limits.waitingBytes),
        own.hasRoom(for: call, calls: CallLimits.mailboxPerCallerMax, bytes: CallLimits.mailboxBytesPerCallerMax),
        call.order == .serial
          || state.concurrent.hasRoom(for: call, calls: limits.concurrentCalls, bytes: limits.concurrentBytes)
      else { return false }
      state.append(call)
      if state.runner == nil { startRunner(&state) }
      return true
    }
  }

  func freePlace(of call: InboundCall) { state.withLock { $0.concurrent.remove(call) } }

  private func startRunner(_ state: inout State) {
    state.runner = Task.detached(executorPreference: executor) { await self.run() }
  }

  private func run() async {
    while let (call, runner) = next() {
      switch call.order {
      case .concurrent: call.start(immediately: startsImmediately)
      case .serial:
        // Cancelling a serial call cancels this task, so a new runner has to take the remaining calls.
        let isRunnerUsable = await call.run(in: runner)
        if !isRunnerUsable { return state.withLock { startRunner(&$0) } }
      }
    }
  }

  /// Takes the next call. Returns nil if the queue is empty, and the runner must then end.
  private func next() -> (InboundCall, runner: Task<Void, Never>?)? {
    state.withLock { state in
      if let call = state.takeFirst() { return (call, state.runner) }
      state.runner = nil
      return nil
    }
  }
}
