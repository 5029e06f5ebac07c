import Primitives

/// A token bucket that refills over time up to its burst size. Useful work earns tokens beyond that.
struct FloodBudget {
  private let burst: Double
  private let perSecond: Double
  private var tokens: Double
  private var filled: Instant?

  init(burst: Int, perSecond: Int) {
    self.burst = Double(burst)
    self.perSecond = Double(perSecond)
    tokens = Double(burst)
  }

  /// Takes one token. Returns false if the budget is spent.
  mutating func take(at now: Instant) -> Bool {
    if tokens < 1 || filled == nil { refill(now) }
    guard tokens >= 1 else { return false }
    tokens -= 1
    return true
  }

  private mutating func refill(_ now: Instant) {
    if let filled { tokens = min(burst, tokens + max(0, (now - filled).inSeconds) * perSecond) }
    filled = now
  }

  /// Adds earned tokens without a cap, because the peer's frames for many requests may all arrive at once.
  mutating func give(_ count: Double) { tokens += count }
}
