import Primitives

/// Rate-limits audit lines with a burst and a per-second rate, and counts the dropped lines.
public struct AuditBudget: Sendable {
  private let burst: Int64
  /// The time at which all lines so far would have been written at the steady rate.
  private var caughtUp = Instant.zero
  private var leftOut: UInt64 = 0

  public init(burst: Int) { self.burst = Int64(burst) }

  public mutating func admits(at now: Instant, perSecond rate: Int) -> Bool {
    let interval = Duration.nanoseconds(1_000_000_000 / Int64(max(1, rate)))
    let begun = max(caughtUp, now)
    guard begun - now < interval * Double(burst) else {
      leftOut += 1
      return false
    }
    caughtUp = begun + interval
    return true
  }

  /// Charges the budget for a line that was written regardless of the limit.
  public mutating func charge(at now: Instant, perSecond rate: Int) {
    caughtUp = max(caughtUp, now) + .nanoseconds(1_000_000_000 / Int64(max(1, rate)))
  }

  /// How many lines were left out since this was last asked.
  public mutating func takeLeftOut() -> UInt64 {
    defer { leftOut = 0 }
    return leftOut
  }
}
