import CLinux
import Glibc
import Primitives
import Synchronization

/// Runs calls that may hang for ever, such as those of a user's file system or directory server, on threads of their own.
///
/// A key has at most one call under way, so a hung path costs one thread, and callers wait for it only once. Threads exist only
/// while there are calls.
public final class BlockingCalls<Key: Hashable & Sendable, Value: Sendable>: Sendable {
  private final class Call: Sendable {
    let key: Key
    let deadline: Instant
    let answer: Mutex<Value?> = Mutex(nil)

    init(_ key: Key, deadline: Instant) {
      self.key = key
      self.deadline = deadline
    }

    func isAwaited(at now: Instant) -> Bool { now < deadline && answer.withLock { $0 == nil } }
  }

  private struct State {
    var open: [Key: Call] = [:]
    var queue: [Call] = []
    var threads: Int = 0
    /// The threads that are within a call.
    var busy: Int = 0
    /// When a thread last took a call from the queue.
    var movedAt: Instant = .zero
  }

  private static var threadsMax: Int { 256 }
  /// How long queued calls wait for a busy thread before further threads start.
  private static var stall: Duration { .milliseconds(20) }

  private let patience: Duration
  private let hasOwnDescriptors: Bool
  private let work: @Sendable (Key) -> Value
  private let state: Mutex<State> = Mutex(State())

  /// - Parameters:
  ///   - patience: how long after its start a call is no longer waited for.
  ///   - hasOwnDescriptors: `work` uses no descriptor that was opened elsewhere, and keeps none. See `BlockingThread`.
  public init(patience: Duration, hasOwnDescriptors: Bool, _ work: @escaping @Sendable (Key) -> Value) {
    self.patience = patience
    self.hasOwnDescriptors = hasOwnDescriptors
    self.work = work
  }

  /// The answers that have come in time.
  public func values(for keys: Set<Key>) async -> [Key: Value] {
    let calls: [Call] = begin(keys)
    var pause: Duration = .milliseconds(1)
    while keepsWaiting(for: calls) {
      // A cancelled task's sleep would end at once, and its caller would take the calls for hung.
      await Task { [pause] in try? await Task.sleep(for: pause) }.value
      pause = min(pause * 2, Self.stall)
    }
    return answers(to: calls)
  }

  /// As `values`, for a node that is starting and serves nothing yet.
  public func valuesAtStart(for keys: Set<Key>) -> [Key: Value] {
    let calls: [Call] = begin(keys)
    while keepsWaiting(for: calls) { poll(nil, 0, 1) }
    return answers(to: calls)
  }

  private func begin(_ keys: Set<Key>) -> [Call] {
    let deadline: Instant = EventLoop.monotonicNow() + patience
    return state.withLock { state in
      var calls: [Call] = []
      for key in keys {
        let call: Call = state.open[key] ?? Call(key, deadline: deadline)
        if state.open.updateValue(call, forKey: key) == nil { state.queue.append(call) }
        calls.append(call)
      }
      return calls
    }
  }

  private func answers(to calls: [Call]) -> [Key: Value] {
    var answers: [Key: Value] = [:]
    for call in calls { answers[call.key] = call.answer.withLock { $0 } }
    return answers
  }

  /// Starts the first thread, or doubles the threads if all seem to hang.
  private func keepsWaiting(for calls: [Call]) -> Bool {
    let now: Instant = EventLoop.monotonicNow()
    let wanted: Int = state.withLock { state in
      guard state.busy == state.threads, state.threads == 0 || now - state.movedAt >= Self.stall else { return 0 }
      let count: Int = min(max(1, state.threads), state.queue.count, Self.threadsMax - state.threads)
      state.threads += count
      return count
    }
    for _ in 0..<wanted where !BlockingThread.start("mesh-blocking", hasOwnDescriptors: hasOwnDescriptors, { self.drain() }) {
      state.withLock { $0.threads -= 1 }
    }
    return calls.contains { $0.isAwaited(at: now) }
  }

  private func drain() {
    while let call = next() {
      let value: Value = work(call.key)
      state.withLock { state in
        state.open[call.key] = nil
        state.busy -= 1
      }
      call.answer.withLock { $0 = value }
    }
  }

  private func next() -> Call? {
    state.withLock { state in
      guard let call = state.queue.popLast() else {
        state.threads -= 1
        return nil
      }
      state.busy += 1
      state.movedAt = EventLoop.monotonicNow()
      return call
    }
  }
}

/// A thread that may hang, and that nobody joins.
public final class BlockingThread {
  private let body: @Sendable () -> Void

  private init(_ body: @escaping @Sendable () -> Void) { self.body = body }

  /// Returns false if the system gives no thread.
  ///
  /// - Parameter hasOwnDescriptors: the thread shares no descriptors with the process. Otherwise a hung thread would keep the
  ///   node's ports and lock after its exit, and every child process would hang while it closes the thread's file. Such a thread
  ///   cannot wake a loop or a task.
  public static func start(_ name: String, hasOwnDescriptors: Bool, _ body: @escaping @Sendable () -> Void) -> Bool {
    let context = Unmanaged.passRetained(
      BlockingThread {
        cl_set_thread_name(name)
        if hasOwnDescriptors { cl_leave_descriptors() }
        body()
      })
    var thread = pthread_t()
    guard pthread_create(&thread, nil, { BlockingThread.main($0) }, context.toOpaque()) == 0 else {
      context.release()
      return false
    }
    pthread_detach(thread)
    return true
  }

  private static func main(_ context: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
    if let context { Unmanaged<BlockingThread>.fromOpaque(context).takeRetainedValue().body() }
    return nil
  }
}
