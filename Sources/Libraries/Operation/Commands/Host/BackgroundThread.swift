import CLinux
import Glibc
import Primitives
import Synchronization

/// A thread for blocking work.
final class BackgroundThread: Sendable {
  private final class Work: Sendable {
    let body: @Sendable () -> Void
    init(_ body: @escaping @Sendable () -> Void) { self.body = body }
  }
  private let thread: Mutex<pthread_t?>

  init(_ body: @escaping @Sendable () -> Void) {
    let work = Unmanaged.passRetained(Work(body))
    var created = pthread_t()
    let code = pthread_create(
      &created, nil,
      { raw in
        if let raw { Unmanaged<Work>.fromOpaque(raw).takeRetainedValue().body() }
        return nil
      }, work.toOpaque())
    if code != 0 { work.release() }
    thread = Mutex(code == 0 ? created : nil)
  }

  /// Lets the thread run on without `join`. Its stack is freed when the body returns.
  func detach() {
    if let running = thread.withLock({ $0.take() }) { pthread_detach(running) }
  }

  /// Waits until the body has returned.
  func join() {
    if let ending = thread.withLock({ $0.take() }) { pthread_join(ending, nil) }
  }
}

/// Blocks the calling thread.
func pause(_ duration: Duration) {
  let nanoseconds = Int(max(0, duration.nanosecondsClamped))
  var request = timespec(tv_sec: nanoseconds / 1_000_000_000, tv_nsec: nanoseconds % 1_000_000_000)
  nanosleep(&request, nil)
}
