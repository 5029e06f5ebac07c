import CLinux
import Glibc
import Synchronization
import Transport

/// Runs a computation whose length a user decides on a thread of its own.
///
/// Swift's pool has one thread for each core and never interrupts a task, so a few long computations would stop all actors.
/// The kernel lets threads take turns.
package enum LongWork {
  /// Whether nobody waits for the result any more. The work asks this between its steps, and may then return anything.
  package typealias IsAbandoned = @Sendable () -> Bool

  private static let running = Mutex<Int>(0)

  /// Throws if the task is cancelled or the deadline passes before the work has ended.
  ///
  /// - Parameter isUrgent: whether other changes wait for this work, so that it must not wait for a free place.
  package static func run<Value: Sendable>(
    until deadline: ContinuousClock.Instant? = nil, isUrgent: Bool = false,
    _ work: @escaping @Sendable (_ isAbandoned: @escaping IsAbandoned) -> Value
  ) async throws -> Value {
    let caller = Caller(deadline: deadline)
    while !takePlace(isUrgent: isUrgent) {
      if caller.hasGivenUp { throw timedOut }
      try await Task.sleep(for: ConfigurationLimits.longWorkPollInterval)
    }
    defer { running.withLock { $0 -= 1 } }
    let value: Value = await withTaskCancellationHandler {
      await withCheckedContinuation { (result: CheckedContinuation<Value, Never>) in
        Job { result.resume(returning: work { caller.hasGivenUp }) }.start()
      }
    } onCancel: {
      caller.isCancelled.store(true, ordering: .relaxed)
    }
    if caller.hasGivenUp { throw timedOut }
    return value
  }

  static var timedOut: MeshError {
    MeshError(.timeout, "the objects were not checked in time; split them into several changes, or allow more time")
  }

  private static func takePlace(isUrgent: Bool) -> Bool {
    running.withLock { count in
      guard isUrgent || count < ConfigurationLimits.longWorksMax else { return false }
      count += 1
      return true
    }
  }

  private final class Caller: Sendable {
    let isCancelled = Atomic<Bool>(false)
    private let deadline: ContinuousClock.Instant?

    init(deadline: ContinuousClock.Instant?) { self.deadline = deadline }

    var hasGivenUp: Bool {
      if isCancelled.load(ordering: .relaxed) { return true }
      return deadline.map { ContinuousClock.now >= $0 } ?? false
    }
  }

  private final class Job: Sendable {
    private let body: @Sendable () -> Void

    init(_ body: @escaping @Sendable () -> Void) { self.body = body }

    /// If the system gives no thread, the work runs on the caller's.
    func start() {
      var thread = pthread_t()
      let context: UnsafeMutableRawPointer = Unmanaged.passRetained(self).toOpaque()
      if pthread_create(&thread, nil, { Job.main($0) }, context) == 0 { pthread_detach(thread) } else { _ = Job.main(context) }
    }

    private static func main(_ context: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
      guard let context else { return nil }
      cl_use_signal_stack()
      Unmanaged<Job>.fromOpaque(context).takeRetainedValue().body()
      return nil
    }
  }
}
