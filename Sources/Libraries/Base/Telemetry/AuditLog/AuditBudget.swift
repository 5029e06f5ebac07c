import Primitives

/// How many lines may be written: so many at once, and after that so many in a second. The others are counted.
public struct AuditBudget: Sendable {
  private let burst: Int64
  /// When all that was written would have been, one line after the other.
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

  /// Counts a line that was written in any case.
  public mutating func charge(at now: Instant, perSecond rate: Int) {
    caughtUp = max(caughtUp, now) + .nanoseconds(1_000_000_000 / Int64(max(1, rate)))
  }

  /// How many lines were left out since this was last asked.
  public mutating func takeLeftOut() -> UInt64 {
    defer { leftOut = 0 }
    return leftOut
  }
}
