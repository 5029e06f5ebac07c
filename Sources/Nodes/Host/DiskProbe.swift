import Networking
import Synchronization

/// The answer to one question about a disk that may hang.
final class DiskProbe<Value: Sendable>: Sendable {
  private final class Latest: Sendable {
    let value: Mutex<Value?> = Mutex(nil)
  }

  /// Short, since `top` waits for a node's problems and must not consider the node unresponsive.
  private static var timeout: Duration { .milliseconds(250) }

  private let latest = Latest()
  private let calls: BlockingCalls<Int, Void>

  init(hasOwnDescriptors: Bool = false, _ ask: @escaping @Sendable () -> Value?) {
    calls = BlockingCalls(patience: Self.timeout, hasOwnDescriptors: hasOwnDescriptors) { [latest] _ in
      let value: Value? = ask()
      latest.value.withLock { $0 = value }
    }
  }

  /// The current result, or the previous one if the disk is slow.
  var value: Value? {
    get async {
      _ = await calls.values(for: [0])
      return latest.value.withLock { $0 }
    }
  }
}
