import Primitives

/// Time that a node adds to its waits for others while processors are short: its timers fire late, or members that it accused turn out to
/// live. Each accusation, election and new link makes work for all nodes, so without it an overload feeds itself.
struct OverloadGracePeriod: Hashable, Sendable {
  /// Lateness that a timer often has on an idle machine, and that it has there now and then.
  private static let idleLateness: Duration = .milliseconds(4)
  private static let usualLateness: Duration = .milliseconds(15)
  private static let afterLateTimerMax: Duration = .milliseconds(500)
  private static let afterRefutedSuspicion: Duration = .milliseconds(300)
  private static let afterRefutedConviction: Duration = .seconds(1)
  /// The most that late timers or refutations add up to, each by themselves: one slow host must not blind the cluster.
  private static let sumMax: Duration = .seconds(6)
  /// The most where both come together, or a timer was late by seconds. A fair scheduler runs an idle node on time and a busy one
  /// seldom, so only the refutations show how slow the others are.
  private static let severeMax: Duration = .seconds(30)
  /// A refutation that follows a late timer within this time counts as together with it.
  private static let together: Duration = .seconds(5)

  private var sum: Level = .init(wear: 5)
  private var severe: Level = .init(wear: 2)
  private var lateUntil: Instant = .zero

  private struct Level: Hashable, Sendable {
    /// Seconds in which one second of it wears off.
    let wear: UInt64
    var calmAt: Instant = .zero

    func time(at now: Instant) -> Duration {
      now < calmAt ? .nanoseconds(Int64((calmAt.nanoseconds - now.nanoseconds) / wear)) : .zero
    }

    mutating func raise(to time: Duration, at now: Instant) { calmAt = max(calmAt, now + time * wear) }
  }

  /// The work of an accusation grows with the cluster, and so does the bound. Up to five members `Awareness` is enough.
  private static func bound(members: Int) -> Duration { min(severeMax, .milliseconds(150 * max(0, members - 5))) }

  /// For a member that has just come, and verifies the rows and certificates of all others.
  static func ofNewcomer(members: Int) -> Duration {
    min(sumMax, .milliseconds(100 * max(0, members - MembershipLimits.smallClusterMax)))
  }

  func time(members: Int, at now: Instant) -> Duration {
    now < max(sum.calmAt, severe.calmAt)
      ? min(max(sum.time(at: now), severe.time(at: now)), Self.bound(members: members)) : .zero
  }

  mutating func timerFired(late: Duration, members: Int, at now: Instant) {
    let isLarge: Bool = members > MembershipLimits.smallClusterMax
    guard late > (isLarge ? Self.idleLateness : Self.usualLateness) else { return }
    lateUntil = now + Self.together
    // The leader and newcomers have work for each member, and wait so long for each piece of it.
    let ofBusyNodes: Duration = isLarge ? min((late - Self.idleLateness) * (members / 4), Self.afterLateTimerMax) : .zero
    add(max(late * 2, ofBusyNodes), members: members, at: now)
    severe.raise(to: min(late * 6, Self.bound(members: members)), at: now)
  }

  mutating func refuted(_ state: MemberState, members: Int, at now: Instant) {
    add(state == .dead ? Self.afterRefutedConviction : Self.afterRefutedSuspicion, members: members, at: now)
    guard now < lateUntil else { return }
    severe.raise(to: min(time(members: members, at: now) * 3 / 2, Self.bound(members: members)), at: now)
  }

  private mutating func add(_ more: Duration, members: Int, at now: Instant) {
    sum.raise(to: min(sum.time(at: now) + more, Self.sumMax, Self.bound(members: members)), at: now)
  }
}

extension Duration {
  /// Of a grace period, for each round of probing or gossip: a suspicion and its refutation take several.
  var perRound: Duration { self == .zero ? .zero : self / 8 }
}
