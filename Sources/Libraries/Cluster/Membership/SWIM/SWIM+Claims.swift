import Primitives

/// Precedence (SWIM §4.2): a higher incarnation wins; at the same one `left` > `dead` > `suspect` > `alive`.
extension SWIM {
  /// Where a claim comes from.
  enum Origin: Hashable, Sendable {
    /// From the member itself over its authenticated link.
    case firstHand
    /// From another member.
    case hearsay
  }

  mutating func apply(_ rumor: Rumor, from sender: NodeName, at now: Instant, into effects: inout [Effect]) {
    guard isBelieved(sender) else { return takeHint(rumor, from: sender, at: now, into: &effects) }
    switch rumor {
    case .alive(let record): applyAlive(record, origin: .hearsay, at: now, into: &effects)
    case .suspect(let name, let incarnation, let accuser):
      applyAccusation(
        of: name, incarnation: incarnation, accuser: accuser, toldBy: sender, at: now, into: &effects)
    case .dead(let name, let incarnation, let accuser):
      applyAccusation(
        of: name, incarnation: incarnation, accuser: accuser, toldBy: sender, at: now, into: &effects)
      followConviction(of: name, incarnation: incarnation, at: now, into: &effects)
    case .left(let name, let incarnation):
      applyLeft(name, incarnation: incarnation, firstHand: false, from: sender, at: now, into: &effects)
    }
  }

  // MARK: Alive

  /// Applies a record that says a member is alive. If the record is new, the member becomes alive and the record spreads.
  mutating func applyAlive(_ record: MemberRecord, origin: Origin, at now: Instant, into effects: inout [Effect]) {
    if record.name == local.name {
      contradict(record, at: now, into: &effects)
      return
    }
    guard let entry = table[record.name] else {
      insert(record, state: .alive, origin: origin, at: now, into: &effects)
      return
    }
    guard isNews(record, about: entry, origin: origin, at: now, into: &effects) else {
      if origin == .firstHand {
        table.update(record.name) { $0.ownIncarnation = max($0.ownIncarnation ?? 0, record.incarnation) }
      }
      return
    }
    var updated = entry
    updated.member.record = record
    if origin == .firstHand {
      updated.ownIncarnation = record.incarnation
    } else if isFar(record.incarnation, for: entry) {
      // The member has restarted, so what its former process reported no longer bounds its incarnation.
      updated.ownIncarnation = nil
    }
    table.set(updated)
    changeState(of: record.name, to: .alive, previous: entry.member, at: now, into: &effects)
    rumors.enqueue(.alive(record))
    // All nodes learn of a returning member at once, so only some of them dial it.
    if !entry.state.isLive, linked == nil || origin == .firstHand { synchronise(with: record, at: now, into: &effects) }
  }

  /// Whether the record replaces the one in the table. A suspicious second-hand record does not: it is reported, and the member
  /// is asked for its own record.
  private mutating func isNews(
    _ record: MemberRecord, about entry: MemberTable.Entry, origin: Origin, at now: Instant, into effects: inout [Effect]
  ) -> Bool {
    switch origin {
    case .firstHand:
      // A first-hand record overrides a rumoured one, even if its incarnation is lower.
      if entry.ownIncarnation == nil, entry.state == .alive || record.incarnation > entry.incarnation {
        return record != entry.member.record
      }
      return record.incarnation > entry.incarnation
    case .hearsay:
      guard record.incarnation > entry.incarnation else { return false }
      // Only nodes that stay connected to a restarted member verify it. If all former peers dialled, handshakes would flood it.
      let staysConnected: Bool = linked?.contains(record.name) ?? true
      let hasMoved: Bool = record.address != entry.member.address || record.hosts != entry.member.hosts
      let isKnownFirstHand: Bool = entry.ownIncarnation != nil
      if isFar(record.incarnation, for: entry), staysConnected {
        effects.append(.claimRejected(.farIncarnation(record.name, claimed: record.incarnation)))
      } else if hasMoved, isKnownFirstHand {
        effects.append(.claimRejected(.addressMoved(record.name, to: record.address)))
      } else {
        return true
      }
      askForIntroduction(record.name, at: record.address, now: now, into: &effects)
      return false
    }
  }

  /// Whether an incarnation claimed by a third party is implausibly far above the one that the member itself reported.
  private func isFar(_ incarnation: UInt64, for entry: MemberTable.Entry) -> Bool {
    guard let own = entry.ownIncarnation else { return false }
    return incarnation > max(own, entry.incarnation) + MembershipLimits.hearsayIncarnationsAhead
  }

  /// Asks a member for its own record, at most once a second, so that a flood of claims cannot flood it with connections.
  mutating func askForIntroduction(
    _ name: NodeName, at address: NodeAddress, now: Instant, into effects: inout [Effect]
  ) {
    if let asked = table[name]?.introductionAskedAt, now < asked + .seconds(1) { return }
    table.update(name) { $0.introductionAskedAt = now }
    effects.append(.sendStream(message(.introduction(local, wantsReply: true)), to: name, at: address))
  }

  /// Refutes an outdated or false record about this node.
  private mutating func contradict(_ record: MemberRecord, at now: Instant, into effects: inout [Effect]) {
    guard record.incarnation > local.incarnation || (record.incarnation == local.incarnation && record != local) else { return }
    raiseIncarnation(above: record.incarnation, at: now, into: &effects)
  }

  // MARK: Suspect and dead

  /// Applies a `suspect` or `dead` rumour. `dead` only means that another member's suspicion has timed out.
  mutating func applyAccusation(
    of name: NodeName, incarnation: UInt64, accuser: NodeName, toldBy teller: NodeName, at now: Instant,
    into effects: inout [Effect]
  ) {
    if name == local.name {
      refute(incarnation, toldBy: teller, at: now, into: &effects)
      return
    }
    guard var entry = table[name], entry.state.isLive, incarnation >= entry.incarnation, accuser != local.name else { return }
    guard accuser != name, table[accuser]?.state.isLive == true else {
      effects.append(.claimRejected(.accuser(accuser, of: name)))
      return
    }
    if incarnation > entry.incarnation {
      guard !isFar(incarnation, for: entry) else {
        effects.append(.claimRejected(.farIncarnation(name, claimed: incarnation)))
        return
      }
      entry.member.record.incarnation = incarnation
      table.set(entry)
      // The member has refuted the present suspicion, so end it. The new accusation starts afresh below.
      if entry.state == .suspect { changeState(of: name, to: .alive, at: now, into: &effects) }
    }
    if table[name]?.state == .suspect {
      confirm(name, incarnation: incarnation, accuser: accuser)
    } else if let heardAt = entry.heardAt, now < heardAt + configuration.evidenceWindow {
      // We just heard from the member, so only notify it of the accusation and let it refute.
      if entry.doubters.count < configuration.confirmations, !entry.doubters.contains(accuser) {
        table.update(name) { $0.doubters.append(accuser) }
      }
      startProbe(
        of: name, kind: .verification, telling: .suspect(name, incarnation: incarnation, accuser: accuser), at: now,
        into: &effects)
    } else {
      beginSuspicion(of: table[name] ?? entry, accuser: accuser, ownProbeFailed: false, at: now, into: &effects)
    }
  }

  mutating func confirm(_ name: NodeName, incarnation: UInt64, accuser: NodeName) {
    var confirmed = false
    table.update(name) { confirmed = $0.suspicion?.confirm(by: accuser) ?? false }
    if confirmed { rumors.enqueue(.suspect(name, incarnation: incarnation, accuser: accuser)) }
  }

  // MARK: Left

  mutating func applyLeft(
    _ name: NodeName, incarnation: UInt64, firstHand: Bool, from sender: NodeName, at now: Instant,
    into effects: inout [Effect]
  ) {
    if name == local.name {
      if !isLeaving { refute(incarnation, toldBy: sender, at: now, into: &effects) }
      return
    }
    guard var entry = table[name], entry.state != .left, incarnation >= entry.incarnation else { return }
    if !firstHand, isFar(incarnation, for: entry) {
      effects.append(.claimRejected(.farIncarnation(name, claimed: incarnation)))
      return
    }
    if !firstHand, sender != name, entry.state == .alive, let heardAt = entry.heardAt,
      now < heardAt + configuration.evidenceWindow
    {
      // If a third party reports a leave while the member still talks to us, treat it only as a suspicion.
      entry.member.record.incarnation = incarnation
      table.set(entry)
      beginSuspicion(
        of: entry, accuser: sender, ownProbeFailed: false, saidToHaveLeft: true, at: now, into: &effects)
      return
    }
    let previous = entry.member
    entry.member.record.incarnation = incarnation
    if firstHand { entry.ownIncarnation = incarnation }
    table.set(entry)
    changeState(of: name, to: .left, previous: previous, at: now, into: &effects)
    rumors.enqueue(.left(name, incarnation: incarnation))
  }

  // MARK: This node

  /// Refutes an accusation, a sign that this node was slow (Lifeguard). Senders of an already refuted one also get a reply.
  private mutating func refute(_ incarnation: UInt64, toldBy teller: NodeName, at now: Instant, into effects: inout [Effect]) {
    guard !isLeaving, !mutated(.neverRefute) else { return }
    if incarnation >= local.incarnation {
      awareness.add(1)
      raiseIncarnation(above: incarnation, at: now, into: &effects)
    }
    if let teller = table[teller]?.member {
      sendDatagram(.gossip, to: teller, telling: .alive(local), into: &effects)
    }
  }

  /// Only the owner raises its incarnation. A claim too near the end of the range is ignored: no correct node makes it.
  mutating func raiseIncarnation(above claimed: UInt64, at now: Instant, into effects: inout [Effect]) {
    let floor = max(claimed, local.incarnation)
    let leavesReserve: Bool = floor <= MembershipLimits.incarnationMax - MembershipLimits.incarnationReserve
    let isOwnIncarnation: Bool = floor == local.incarnation
    guard leavesReserve || isOwnIncarnation, floor < MembershipLimits.incarnationMax else { return }
    local.incarnation = floor + 1
    effects.append(.incarnationRaised(local.incarnation))
    guard !isLeaving else { return }
    announce(.alive(local), at: now, into: &effects)
  }

  // MARK: The table

  /// Enters a member that was unknown.
  mutating func insert(
    _ record: MemberRecord, state: MemberState, origin: Origin, at now: Instant, into effects: inout [Effect]
  ) {
    guard makeRoom(into: &effects) else {
      effects.append(.claimRejected(.tableFull(record.name)))
      return
    }
    let member = Member(record: record, state: state, since: now)
    table.set(MemberTable.Entry(member: member, ownIncarnation: origin == .firstHand ? record.incarnation : nil))
    effects.append(.memberChanged(MemberChange(old: nil, new: member)))
    switch state {
    case .alive, .suspect:
      arrived(record.name, at: now)
      rumors.enqueue(.alive(record))
    case .dead: scheduleKnock(at: now)
    case .left: break
    }
  }

  private mutating func arrived(_ name: NodeName, at now: Instant) {
    // SWIM §4.3: newcomers enter the permutation at a random place.
    probeOrder.insert(name, at: generator.index(below: probeOrder.count + 1))
    arrivals[name] = now
  }

  /// Makes room for one more member by forgetting the oldest tombstone; false when there is none.
  private mutating func makeRoom(into effects: inout [Effect]) -> Bool {
    guard table.count + 1 >= configuration.membersMax else { return true }
    let tombstones = table.entries.map(\.member).filter { !$0.state.isLive }
    guard let oldest = tombstones.min(by: { $0.since < $1.since }) else { return false }
    forget(oldest, into: &effects)
    return true
  }

  mutating func forget(_ member: Member, into effects: inout [Effect]) {
    table.remove(member.name)
    rumors.drop(about: member.name)
    effects.append(.memberChanged(MemberChange(old: member, new: nil)))
  }

  /// Sets a member's state, and reports the change if there is one.
  mutating func changeState(
    of name: NodeName, to state: MemberState, suspicion: Suspicion? = nil, previous: Member? = nil, at now: Instant,
    into effects: inout [Effect]
  ) {
    guard var entry = table[name] else { return }
    let old = previous ?? entry.member
    entry.suspicion = suspicion
    if entry.member.state != state {
      entry.member.state = state
      entry.member.since = now
    }
    table.set(entry)
    if !old.state.isLive, state.isLive { arrived(name, at: now) }
    // A refuted accusation is a sign of overload, but a restart is not. A restart raises the incarnation by far more.
    if state == .alive, old.state == .suspect || old.state == .dead,
      entry.incarnation <= old.incarnation + MembershipLimits.refutationsInARow
    {
      gracePeriod.refuted(old.state, members: expectedCount, at: now)
    }
    if state == .dead { scheduleKnock(at: now) }
    if !state.isLive { probes.removeAll { $0.target == name } }
    if old != entry.member { effects.append(.memberChanged(MemberChange(old: old, new: entry.member))) }
  }
}
