/// Wakes an idle task. A signal sent before the task starts waiting is not lost.
public struct Wakeup: Sendable {
  private let stream: AsyncStream<Void>
  private let continuation: AsyncStream<Void>.Continuation

  public init() { (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1)) }

  public func signal() { continuation.yield() }

  /// Waits like `wait()`, but at most for `limit`.
  public func wait(atMost limit: Duration) async {
    let timer: Task<Void, Never> = Task { if (try? await Task.sleep(for: limit)) != nil { signal() } }
    defer { timer.cancel() }
    await wait()
  }

  /// Waits for a signal. Only one task may wait, and its cancellation ends this wakeup for good.
  public func wait() async {
    var iterator: AsyncStream<Void>.Iterator = stream.makeAsyncIterator()
    await iterator.next()
  }
}
