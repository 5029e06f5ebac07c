import Primitives

/// Time that a node adds to its probes, gossip and suspicions while processors are short: its timers fire late, or members that it accused
/// turn out to live. Each accusation makes work for all nodes, so without it an overload feeds itself.
struct OverloadGracePeriod: Hashable, Sendable {
  /// Lateness that a timer has on an idle machine, too.
  private static let usualLateness: Duration = .milliseconds(15)
  private static let afterRefutedSuspicion: Duration = .milliseconds(300)
  private static let afterRefutedConviction: Duration = .seconds(1)
  /// Seconds in which one second of it wears off.
  private static let wear: Int = 5

  /// When none is left.
  private var calmAt: Instant = .zero

  /// The work of an accusation grows with the cluster, and so does the bound. Up to five members `Awareness` is enough.
  private static func bound(members: Int) -> Duration { min(.seconds(6), .milliseconds(150) * max(0, members - 5)) }

  func time(members: Int, at now: Instant) -> Duration {
    now < calmAt ? min((calmAt - now) / Self.wear, Self.bound(members: members)) : .zero
  }

  mutating func timerFired(late: Duration, members: Int, at now: Instant) {
    if late > Self.usualLateness { add(late * 2, members: members, at: now) }
  }

  mutating func refuted(_ state: MemberState, members: Int, at now: Instant) {
    add(state == .dead ? Self.afterRefutedConviction : Self.afterRefutedSuspicion, members: members, at: now)
  }

  private mutating func add(_ more: Duration, members: Int, at now: Instant) {
    calmAt = now + min(time(members: members, at: now) + more, Self.bound(members: members)) * Self.wear
  }
}
