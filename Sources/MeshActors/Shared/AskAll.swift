import Primitives

/// The result of one child task, with the key that it was started for.
///
/// Task groups return this instead of a tuple: Swift 6.3 miscompiles groups of tuples in release builds, and frees an element
/// that is still in use. `TidyTests` bans them.
public struct TaskResult<Key: Sendable, Value: Sendable>: Sendable {
  public let key: Key
  public let value: Value

  public init(_ key: Key, _ value: Value) {
    self.key = key
    self.value = value
  }
}

/// Runs `ask` for all keys concurrently and waits for all of them. The results are in the order of the keys.
public func askAll<Key: Sendable, Value: Sendable>(
  _ keys: [Key], _ ask: @escaping @Sendable (Key) async -> Value
) async -> [TaskResult<Key, Value>] {
  await withTaskGroup(of: TaskResult<Int, Value>.self) { group in
    for index in keys.indices { group.addTask { TaskResult(index, await ask(keys[index])) } }
    var results: [TaskResult<Int, Value>] = []
    for await result in group { results.append(result) }
    return results.sorted { $0.key < $1.key }.map { TaskResult(keys[$0.key], $0.value) }
  }
}

/// The result of `work`, which is cancelled at the deadline: a call on this node itself has no time limit of its own.
func result<Value: Sendable>(by deadline: ContinuousClock.Instant, _ work: @escaping @Sendable () async -> Value?) async
  -> Value?
{
  await withTaskGroup(of: Value?.self) { group in
    group.addTask { await work() }
    group.addTask {
      try? await Task.sleep(until: deadline)
      return nil
    }
    let first: Value? = await group.next() ?? nil
    group.cancelAll()
    return first
  }
}
