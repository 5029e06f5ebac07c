import Primitives
import Synchronization

/// One call that is waiting or running here.
final class InboundCall: Sendable {
  let caller: NodeName
  let id: UInt64
  let order: MeshTarget.Order
  /// The size of the call's arguments.
  let bytes: Int
  private let mailbox: Mailbox
  private let work: @Sendable (InboundCall) async -> Void
  private let state = Mutex(State())

  private struct State {
    /// The task that runs the call. A runner runs other calls, too, and belongs to this one only while it is set here.
    var task: Task<Void, Never>?
    var isCancelled = false
    /// Whether the call counts against its mailbox's limit of concurrent calls.
    var holdsPlace = false
  }

  init(
    caller: NodeName, id: UInt64, order: MeshTarget.Order, bytes: Int, in mailbox: Mailbox,
    work: @escaping @Sendable (InboundCall) async -> Void
  ) {
    self.caller = caller
    self.id = id
    self.order = order
    self.bytes = bytes
    self.mailbox = mailbox
    self.work = work
  }

  var isCancelled: Bool { state.withLock { $0.isCancelled } }

  /// Cancels the call whether it waits or runs; it still gets its one reply.
  func cancel() {
    let task = state.withLock { state in
      state.isCancelled = true
      return state.task
    }
    // Cancelling runs the function's handlers, so it must happen outside the lock. A runner that has seen the flag takes no
    // further call.
    task?.cancel()
    if !mailbox.limits.countsCancelledCalls { giveUpPlace() }
  }

  /// Runs the call in a runner's task. Returns false if that task was cancelled with the call, so a new runner is needed.
  func run(in runner: Task<Void, Never>?) async -> Bool {
    let wasCancelledBeforeRun = state.withLock { state in
      if !state.isCancelled { state.task = runner }
      return state.isCancelled
    }
    await work(self)
    return state.withLock { state in
      state.task = nil
      return !state.isCancelled || wasCancelledBeforeRun
    }
  }

  /// Runs the call in a task of its own.
  ///
  /// - Parameter immediately: the task runs on this thread until it has to wait.
  func start(immediately: Bool) {
    state.withLock { $0.holdsPlace = true }
    let task =
      immediately
      ? Task.immediateDetached { await self.runInOwnTask() }
      : Task.detached(executorPreference: mailbox.executor) { await self.runInOwnTask() }
    let wasCancelled = state.withLock { state in
      state.task = task
      return state.isCancelled
    }
    if wasCancelled { task.cancel() }
  }

  private func runInOwnTask() async {
    await work(self)
    giveUpPlace()
  }

  private func giveUpPlace() {
    if state.withLock({ exchange(&$0.holdsPlace, with: false) }) { mailbox.freePlace(of: self) }
  }
}
