import Primitives

extension SWIM {
  /// Marks a member as suspect after this node's own probe has failed.
  mutating func accuse(_ name: NodeName, at now: Instant, into effects: inout [Effect]) {
    guard let entry = table[name] else { return }
    switch entry.state {
    case .alive: beginSuspicion(of: entry, accuser: local.name, ownProbeFailed: true, at: now, into: &effects)
    case .suspect:
      var confirmed = false
      table.update(name) {
        $0.suspicion?.ownProbeFailed = true
        $0.suspicion?.verifyAt = nil
        confirmed = $0.suspicion?.confirm(by: local.name) ?? false
      }
      if confirmed { rumors.enqueue(.suspect(name, incarnation: entry.incarnation, accuser: local.name)) }
    case .dead, .left: break
    }
  }

  /// The bounds of a new suspicion's timeout, and the number of confirmations that is `expected` to bring it to the shortest.
  func beginningTimeouts() -> (shortest: Duration, longest: Duration, expected: Int) {
    // memberlist scales with log10(n): rumors and refutations take more rounds in a larger cluster.
    let digits = Self.digits(liveCount)
    let shortest = digits <= 2 ? configuration.suspicionMin : configuration.suspicionMin * digits / 2
    let longest = shortest * max(1, configuration.suspicionMaxFactor)
    return (shortest, longest, min(configuration.confirmations, 3, max(0, liveCount - 2)))
  }

  mutating func beginSuspicion(
    of entry: MemberTable.Entry, accuser: NodeName, ownProbeFailed: Bool, saidToHaveLeft: Bool = false, at now: Instant,
    into effects: inout [Effect]
  ) {
    let (shortest, longest, expected) = beginningTimeouts()
    var suspicion = Suspicion(
      incarnation: entry.incarnation, accuser: accuser, shortest: shortest, longest: longest, expected: expected,
      ownProbeFailed: ownProbeFailed, at: now)
    suspicion.saidToHaveLeft = saidToHaveLeft
    if !ownProbeFailed {
      // In a small cluster all nodes probe the suspect at once. A large one spreads the probes to avoid flooding it, and under
      // overload most then fall after the refutation and are not needed.
      let spread =
        liveCount <= MembershipLimits.smallClusterMax
        ? Duration.zero : (configuration.suspicionMin + gracePeriod(with: entry, at: now)) / 2
      suspicion.verifyAt = now + generator.duration(in: .zero...spread)
    }
    for doubter in entry.doubters where doubter != accuser { _ = suspicion.confirm(by: doubter) }
    table.update(entry.member.name) { $0.doubters = [] }
    changeState(of: entry.member.name, to: .suspect, suspicion: suspicion, at: now, into: &effects)
    rumors.enqueue(.suspect(entry.member.name, incarnation: entry.incarnation, accuser: accuser))
  }

  mutating func advanceSuspicions(at now: Instant, into effects: inout [Effect]) {
    for name in table.suspects {
      guard let entry = table[name], let suspicion = entry.suspicion else { continue }
      if let due = suspicion.verifyAt, now >= due {
        table.update(name) { $0.suspicion?.verifyAt = nil }
        startProbe(of: name, kind: .verification, at: now, into: &effects)
      } else if now >= suspicion.deadline {
        let wasProlonged: Bool = prolong(suspicion, of: entry, at: now)
        if !wasProlonged { decide(suspicion, of: entry, at: now, into: &effects) }
      }
    }
  }

  /// The extra time that a member gets to answer: this node's grace period, and more for a newcomer. A member that seems to
  /// have crashed gets none.
  func gracePeriod(with entry: MemberTable.Entry, at now: Instant) -> Duration {
    guard !entry.isLinkReset else { return .zero }
    let isSettling: Bool = arrivals[entry.member.name].map { now - $0 < MembershipLimits.settlingTime } ?? false
    // A node that joined by token cannot decrypt datagrams until it has the join secret, and is connected to few peers.
    let isDeaf: Bool = linked != nil && lastDatagramAt == .zero && now - localSince < MembershipLimits.settlingTime
    var period: Duration = gracePeriod(at: now)
    if isSettling { period += OverloadGracePeriod.ofNewcomer(members: expectedCount) }
    if isSettling && isDeaf { period += MembershipLimits.deafness * 2 }
    return period
  }

  /// Extends the suspicion's timeout, at most once.
  private mutating func prolong(_ suspicion: Suspicion, of entry: MemberTable.Entry, at now: Instant) -> Bool {
    let time: Duration = gracePeriod(with: entry, at: now)
    guard time > .zero, !suspicion.isProlonged, (entry.heardAt ?? .zero) <= suspicion.startedAt else { return false }
    table.update(entry.member.name) {
      $0.suspicion?.isProlonged = true
      $0.suspicion?.allow(time)
    }
    return true
  }

  /// On timeout, declares the member dead unless this node has heard from it or never probed it.
  private mutating func decide(
    _ suspicion: Suspicion, of entry: MemberTable.Entry, at now: Instant, into effects: inout [Effect]
  ) {
    let name = entry.member.name
    if let heardAt = entry.heardAt, heardAt > suspicion.startedAt {
      // The member is alive but may never have seen the accusation. Start over, and the next ping will inform it.
      changeState(of: name, to: .alive, at: now, into: &effects)
      rumors.drop(about: name)
      return
    }
    guard suspicion.ownProbeFailed else {
      table.update(name) { $0.suspicion?.allow(configuration.probeInterval) }
      startProbe(of: name, kind: .verification, at: now, into: &effects)
      return
    }
    let verdict: MemberState = suspicion.saidToHaveLeft ? .left : .dead
    changeState(of: name, to: verdict, at: now, into: &effects)
    rumors.enqueue(
      verdict == .left
        ? .left(name, incarnation: entry.incarnation)
        : .dead(name, incarnation: entry.incarnation, accuser: local.name))
  }

  /// Another member declared the suspect dead. Follow it early if our own probe failed, there are enough confirmations and the
  /// suspect was silent. A node that is short of CPU waits out its own timeout.
  mutating func followConviction(of name: NodeName, incarnation: UInt64, at now: Instant, into effects: inout [Effect]) {
    guard let entry = table[name], let suspicion = entry.suspicion, entry.incarnation == incarnation,
      suspicion.ownProbeFailed, suspicion.isConfirmed, gracePeriod(with: entry, at: now) == .zero
    else { return }
    if let heardAt = entry.heardAt, heardAt > suspicion.startedAt { return }
    decide(suspicion, of: entry, at: now, into: &effects)
  }

  /// The number of decimal digits of a count, which is ⌈log10(n + 1)⌉.
  static func digits(_ count: Int) -> Int {
    var digits = 1
    var rest = count / 10
    while rest > 0 {
      digits += 1
      rest /= 10
    }
    return digits
  }
}
