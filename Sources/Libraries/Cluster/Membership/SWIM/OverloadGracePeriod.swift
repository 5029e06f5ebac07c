import Primitives

/// Extra time added to timeouts under CPU overload, which shows as late timers or refuted suspicions. Each suspicion, election
/// and new link costs all nodes work, so overload would otherwise feed itself.
struct OverloadGracePeriod: Hashable, Sendable {
  /// The typical and the occasional lateness of a timer on an idle machine.
  private static let idleLateness: Duration = .milliseconds(4)
  private static let usualLateness: Duration = .milliseconds(15)
  private static let afterLateTimerMax: Duration = .milliseconds(500)
  private static let afterRefutedSuspicion: Duration = .milliseconds(300)
  private static let afterRefutedConviction: Duration = .seconds(1)
  /// The cap from late timers alone or refutations alone, so that one slow host cannot disable failure detection.
  private static let sumMax: Duration = .seconds(6)
  /// The cap when late timers and refutations coincide, or a timer is seconds late. A fair scheduler runs idle nodes on time and
  /// busy ones rarely, so only refutations show how slow the others are.
  private static let severeMax: Duration = .seconds(30)
  /// A refutation within this time after a late timer counts as coinciding with it (see `severeMax`).
  private static let coincidenceWindow: Duration = .seconds(5)

  /// The grace period is the greater of two levels. `sum` adds up the signs of overload, and is capped by `sumMax`. `severe`
  /// follows very late timers and coinciding refutations up to `severeMax`, and decays faster.
  private var sum = Level(decayFactor: 5)
  private var severe = Level(decayFactor: 2)
  private var lateUntil: Instant = .zero

  /// A duration that decays linearly, and reaches zero at `calmAt`.
  private struct Level: Hashable, Sendable {
    /// The decay rate: the grace period shrinks by one second in this many seconds.
    let decayFactor: UInt64
    var calmAt: Instant = .zero

    func time(at now: Instant) -> Duration {
      now < calmAt ? .nanoseconds(Int64((calmAt.nanoseconds - now.nanoseconds) / decayFactor)) : .zero
    }

    mutating func raise(to time: Duration, at now: Instant) { calmAt = max(calmAt, now + time * decayFactor) }
  }

  /// Caps the grace period by cluster size, as suspicions cost more in large ones. Up to five members, `Awareness` suffices.
  private static func bound(members: Int) -> Duration { min(severeMax, .milliseconds(150 * max(0, members - 5))) }

  /// The grace period for a member that has just joined, and is verifying all others' entries and certificates.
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
    lateUntil = now + Self.coincidenceWindow
    // Scale the delay by cluster size: the leader and new nodes do work per member, and incur the delay each time.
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
  /// The share of a grace period for one probe or gossip round. A suspicion and its refutation take several rounds.
  var perRound: Duration { self == .zero ? .zero : self / 8 }
}
