import Primitives

/// How long one server keeps an idle connection, as far as its closes show. A request that cannot be repeated fails if it crosses
/// such a close on the wire.
///
/// A restart looks like a timeout too. So the limit holds only until a connection outlives it, and expires unless closes confirm it.
struct ServerIdleLimit {
  private var shortest: Duration
  /// The limit to go back to if `shortest` proves wrong.
  private var longest: Duration
  private var confirmedAt: Instant

  /// Whether a close can be the server's timeout. No timeout is shorter than the margin, but some servers close each connection after
  /// its first response without saying so.
  static func isTimeout(closedAfter idle: Duration, responses: Int) -> Bool {
    idle > ProxyLimits.closeMargin || responses == 1
  }

  init(closedAfter idle: Duration, at now: Instant) {
    shortest = idle
    longest = idle
    confirmedAt = now
  }

  mutating func noteClose(after idle: Duration, at now: Instant) {
    if hasExpired(at: now) { self = ServerIdleLimit(closedAfter: idle, at: now) }
    if idle <= shortest + ProxyLimits.closeMargin { confirmedAt = now }
    shortest = min(shortest, idle)
    longest = max(longest, idle)
  }

  func hasExpired(at now: Instant) -> Bool { now - confirmedAt > ProxyLimits.closingTimeKnownFor }

  /// Whether the server may be about to close a connection that has been idle for so long.
  func isNear(after idle: Duration) -> Bool { idle + ProxyLimits.closeMargin >= shortest }

  /// Whether a connection that is still open after so long disproves the limit. The factor allows for servers with coarse timers.
  func isDisproved(byOpenFor idle: Duration) -> Bool { idle >= shortest * 2 + ProxyLimits.closeMargin }

  /// What remains once the server has stopped, which explains the earliest close.
  var afterStop: ServerIdleLimit? {
    longest > ProxyLimits.closeMargin ? ServerIdleLimit(closedAfter: longest, at: confirmedAt) : nil
  }

  /// What remains of a disproved limit.
  func corrected(byOpenFor idle: Duration) -> ServerIdleLimit? {
    let earlier = ServerIdleLimit(closedAfter: longest, at: confirmedAt)
    return earlier.isDisproved(byOpenFor: idle) ? nil : earlier
  }
}
