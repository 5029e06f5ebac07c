/// Exponential backoff: the delay doubles with each failure in a row, up to a limit.
public struct Backoff: Hashable, Sendable {
  public let initial: Duration
  public let limit: Duration
  private var failures = 0

  /// Enough doublings to grow one millisecond beyond a month, while staying far from overflow.
  private static let doublingsMax = 32

  public init(from initial: Duration, upTo limit: Duration) {
    self.initial = initial
    self.limit = limit
  }

  /// For callers that count failures themselves: `initial` after no earlier failure, twice that after one.
  public func delay(afterEarlierFailures count: Int) -> Duration {
    min(initial * (1 << min(max(count, 0), Self.doublingsMax)), limit)
  }

  /// Counts a failure and returns the delay before the next attempt.
  public mutating func next() -> Duration {
    defer { failures = min(failures + 1, Self.doublingsMax) }
    return delay(afterEarlierFailures: failures)
  }

  /// Whether no failure was counted since the start or the last `reset`.
  public var isReset: Bool { failures == 0 }

  public mutating func reset() { failures = 0 }
}

extension SeededGenerator {
  /// Between half of `delay` and all of it, so that clients that failed together do not retry together.
  public mutating func jittered(_ delay: Duration) -> Duration { duration(in: delay / 2...delay) }
}
