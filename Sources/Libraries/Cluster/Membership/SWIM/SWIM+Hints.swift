import Primitives

/// A worker node's claims about other members change no state. They are hints that this node verifies by its own probe or link,
/// so updates still spread among workers, but false claims stop at the first receiver.
extension SWIM {
  func isBelieved(_ node: NodeName) -> Bool { classes?.controlNodes.contains(node) ?? true }

  /// Picks live members whose claims about other members are trusted.
  mutating func pickWitnesses(_ count: Int, except: NodeName? = nil) -> [MemberTable.Entry] {
    let believed = classes?.controlNodes
    return table.pick(count, using: &generator) {
      $0.state == .alive && $0.member.name != except && believed?.contains($0.member.name) ?? true
    }
  }

  mutating func takeHint(_ rumor: Rumor, from worker: NodeName, at now: Instant, into effects: inout [Effect]) {
    switch rumor {
    case .alive(let record) where record.name == worker:
      if mayClaimAddress(record, into: &effects) { applyAlive(record, origin: .hearsay, at: now, into: &effects) }
    case .left(worker, let incarnation):
      applyLeft(worker, incarnation: incarnation, firstHand: false, from: worker, at: now, into: &effects)
    case .alive(let record): lookForReturn(of: record, at: now, into: &effects)
    case .suspect(let name, let incarnation, _), .dead(let name, let incarnation, _), .left(let name, let incarnation):
      if name == local.name {
        answerAccusation(by: worker, incarnation: incarnation, at: now, into: &effects)
      } else {
        lookForDeath(of: name, incarnation: incarnation, toldBy: worker, at: now, into: &effects)
      }
    }
  }

  /// Datagrams and links find a member by its address, so a worker may not take that of a live one.
  func mayClaimAddress(_ record: MemberRecord, into effects: inout [Effect]) -> Bool {
    guard !isBelieved(record.name) else { return true }
    if let known = table[record.name]?.member, known.address == record.address, known.hosts == record.hosts { return true }
    let hosts = record.hosts.all
    let isTaken = members.contains {
      $0.name != record.name && $0.state.isLive && $0.address.port == record.address.port
        && $0.hosts.all.contains(where: hosts.contains)
    }
    if isTaken { effects.append(.claimRejected(.addressMoved(record.name, to: record.address))) }
    return !isTaken
  }

  /// Checks a worker's hint that a member is back, by contacting the address already known and never the one in the hint.
  private mutating func lookForReturn(of record: MemberRecord, at now: Instant, into effects: inout [Effect]) {
    if let entry = table[record.name] {
      guard entry.state != .alive, record.incarnation > entry.incarnation else { return }
      askForIntroduction(record.name, at: entry.member.address, now: now, into: &effects)
    } else if record.name != local.name, now >= strangerHintAllowedAt {
      // If the hinted new node really exists, a control node will know it.
      strangerHintAllowedAt = now + MembershipLimits.hintGap
      synchroniseWithSomebody(at: now, into: &effects)
    }
  }

  private mutating func lookForDeath(
    of name: NodeName, incarnation: UInt64, toldBy worker: NodeName, at now: Instant, into effects: inout [Effect]
  ) {
    guard let entry = table[name], entry.state.isLive, incarnation >= entry.incarnation, name != worker else { return }
    if let suspicion = entry.suspicion {
      if suspicion.ownProbeFailed { confirm(name, incarnation: entry.incarnation, accuser: worker) }
      return
    }
    if let heardAt = entry.heardAt, now < heardAt + configuration.evidenceWindow { return }
    // Probes triggered by workers' hints may use only half of the limit, leaving room for this node's own.
    guard probes.count < MembershipLimits.probesMax / 2, !probes.contains(where: { $0.target == name }) else { return }
    startProbe(of: name, kind: .verification, at: now, into: &effects)
  }

  /// Refutes a worker's claim that this node is dead. The incarnation rises by only one, and rarely, because each rise is
  /// persisted and broadcast.
  private mutating func answerAccusation(
    by worker: NodeName, incarnation: UInt64, at now: Instant, into effects: inout [Effect]
  ) {
    guard !isLeaving else { return }
    if incarnation >= local.incarnation {
      guard now >= refutationAllowedAt else { return }
      refutationAllowedAt = now + MembershipLimits.hintGap
      raiseIncarnation(above: local.incarnation, at: now, into: &effects)
    }
    if let teller = table[worker]?.member { sendDatagram(.gossip, to: teller, telling: .alive(local), into: &effects) }
  }
}

extension SWIMMessage.Claim {
  func rumor(toldBy teller: NodeName) -> Rumor {
    state == .alive ? .alive(record) : .suspect(record.name, incarnation: record.incarnation, accuser: teller)
  }
}
