import Primitives

extension SWIM {
  // MARK: Joining and synchronising

  mutating func join(_ newSeeds: [Seed], at now: Instant, into effects: inout [Effect]) {
    seeds = Array(newSeeds.filter { $0.name != local.name }.prefix(MembershipLimits.seedsMax))
    nextKnockAt = now
  }

  /// Sends the full member table, in several messages if necessary. Only the last one carries `wantsReply`.
  private func sendTable(to name: NodeName, at address: NodeAddress, wantsReply: Bool, into effects: inout [Effect]) {
    var claims = [SWIMMessage.Claim(record: local, state: localState)]
    claims += table.entries.map { SWIMMessage.Claim(record: $0.member.record, state: $0.state) }
    let size = MembershipLimits.claimsPerMessageMax
    for start in stride(from: 0, to: claims.count, by: size) {
      let end = min(start + size, claims.count)
      let body = SWIMMessage.Body.synchronisation(
        Array(claims[start..<end]), wantsReply: wantsReply && end == claims.count)
      effects.append(.sendStream(message(body), to: name, at: address))
    }
  }

  mutating func synchronise(with record: MemberRecord, at now: Instant, into effects: inout [Effect]) {
    sendTable(to: record.name, at: record.address, wantsReply: true, into: &effects)
  }

  /// The interval between full state syncs, whose cost grows with the cluster.
  var synchroniseInterval: Duration {
    var interval = configuration.synchroniseInterval
    var members = liveCount
    while members > 32 {
      interval = interval * 2
      members /= 2
    }
    return interval
  }

  mutating func synchroniseWithSomebody(at now: Instant, into effects: inout [Effect]) {
    arrivals = arrivals.filter { now - $0.value < MembershipLimits.settlingTime }
    let interval = synchroniseInterval
    nextSynchroniseAt = now + generator.duration(in: (interval * 3 / 4)...(interval * 5 / 4))
    // Prefer a member that this node has a link to anyway.
    let linkedWitnesses: [MemberTable.Entry] = (linked ?? []).compactMap { table[$0] }.filter {
      $0.state == .alive && isBelieved($0.member.name)
    }
    let partner: MemberTable.Entry? =
      linkedWitnesses.isEmpty ? pickWitnesses(1).first : linkedWitnesses[generator.index(below: linkedWitnesses.count)]
    guard let partner else { return }
    synchronise(with: partner.member.record, at: now, into: &effects)
  }

  mutating func synchronised(
    _ claims: [SWIMMessage.Claim], by peer: NodeName, wantsReply: Bool, at now: Instant, into effects: inout [Effect]
  ) {
    for claim in claims {
      if claim.record.name == peer {
        introduced(claim, by: peer, at: now, into: &effects)
      } else if isBelieved(peer) {
        merge(claim, from: peer, at: now, into: &effects)
      } else {
        takeHint(claim.rumor(toldBy: peer), from: peer, at: now, into: &effects)
      }
    }
    if wantsReply, let member = table[peer]?.member {
      sendTable(to: peer, at: member.address, wantsReply: false, into: &effects)
    }
  }

  private mutating func introduced(
    _ claim: SWIMMessage.Claim, by peer: NodeName, at now: Instant, into effects: inout [Effect]
  ) {
    if claim.state == .left {
      applyLeft(peer, incarnation: claim.record.incarnation, firstHand: true, from: peer, at: now, into: &effects)
    } else {
      introduced(claim.record, by: peer, wantsReply: false, at: now, into: &effects)
    }
  }

  /// Merges a peer's member table. `dead` counts only as an accusation, except for members that are unknown here.
  private mutating func merge(
    _ claim: SWIMMessage.Claim, from peer: NodeName, at now: Instant, into effects: inout [Effect]
  ) {
    let record = claim.record
    if record.name != local.name, table[record.name] == nil, !claim.state.isLive {
      insert(record, state: claim.state, origin: .hearsay, at: now, into: &effects)
      return
    }
    switch claim.state {
    case .alive: applyAlive(record, origin: .hearsay, at: now, into: &effects)
    case .suspect, .dead:
      if record.name != local.name { applyAlive(record, origin: .hearsay, at: now, into: &effects) }
      applyAccusation(
        of: record.name, incarnation: record.incarnation, accuser: peer, toldBy: peer, at: now, into: &effects)
    case .left:
      applyLeft(record.name, incarnation: record.incarnation, firstHand: false, from: peer, at: now, into: &effects)
    }
  }

  // MARK: Links

  mutating func introduced(
    _ record: MemberRecord, by peer: NodeName, wantsReply: Bool, at now: Instant, into effects: inout [Effect]
  ) {
    guard record.name == peer else {
      effects.append(.claimRejected(.senderMismatch(claimed: record.name, peer: peer)))
      return
    }
    guard mayClaimAddress(record, into: &effects) else { return }
    applyAlive(record, origin: .firstHand, at: now, into: &effects)
    table.heard(peer, at: now)
    guard let entry = table[peer] else { return }
    if wantsReply {
      sendStream(.introduction(local, wantsReply: false), to: entry.member, into: &effects)
    } else if entry.state != .alive {
      // The peer's record did not refute what this node thinks of it. The message carries that accusation, so that it can.
      sendStream(.gossip, to: entry.member, into: &effects)
    }
  }

  /// Exchanges member tables with an unknown seed, and records with a known peer that has a new incarnation or is not alive.
  mutating func linkOpened(with peer: NodeName, incarnation: UInt64, at now: Instant, into effects: inout [Effect]) {
    guard peer != local.name else { return }
    table.heard(peer, at: now)
    let seed = seeds.first { $0.name == peer }
    guard let address = table[peer]?.member.address ?? seed?.address else { return }
    guard let entry = table[peer] else {
      sendTable(to: peer, at: address, wantsReply: true, into: &effects)
      return
    }
    let isNewer = incarnation > (entry.ownIncarnation ?? 0) && incarnation <= MembershipLimits.incarnationMax
    if isNewer || entry.state != .alive {
      sendStream(.introduction(local, wantsReply: true), to: entry.member, into: &effects)
    }
  }

  /// A lost link does not make the peer a suspect, but triggers an immediate probe.
  mutating func linkEnded(with peer: NodeName, _ reason: LinkDownReason, at now: Instant, into effects: inout [Effect]) {
    if reason == .reset { table.update(peer) { $0.isLinkReset = true } }
    guard table[peer]?.state == .alive, reason != .closed else { return }
    startProbe(of: peer, kind: .verification, at: now, into: &effects)
  }

  // MARK: Knocking

  mutating func scheduleKnock(at now: Instant) {
    let due = now + generator.duration(in: (configuration.knockInterval / 2)...configuration.knockInterval)
    nextKnockAt = min(nextKnockAt, due + gracePeriod(at: now).perRound * 2)
  }

  /// Tries to reach one dead member. Also dials the absent seeds on every fourth attempt, or while no member is alive.
  mutating func knock(at now: Instant, into effects: inout [Effect]) {
    nextKnockAt = .distantFuture
    guard !isLeaving else { return }
    knocks &+= 1
    let dead = table.pick(1, using: &generator) { $0.state == .dead }
    let absent = seeds.filter { table[$0.name].map { !$0.state.isLive } ?? true }
    if !dead.isEmpty || !absent.isEmpty { scheduleKnock(at: now) }
    // Where nodes link to only some members, only a random few dial. As in Serf, an absent node then gets as many attempts from
    // a large cluster as from a small one.
    let dials: Bool = knocks % 4 == 0 && (linked == nil || generator.index(below: liveCount) < TopologyLimits.keptLinksMax)
    if let member = dead.first?.member {
      sendDatagram(.gossip, to: member, into: &effects)
      if dials { sendStream(.gossip, to: member, into: &effects) }
    }
    guard table.liveCount == 0 || dials else { return }
    var candidates = absent
    generator.shuffle(&candidates)
    for seed in candidates.prefix(configuration.gossipFanout) {
      if linked == nil || table.liveCount == 0 {
        sendTable(to: seed.name, at: seed.address, wantsReply: true, into: &effects)
      } else {
        // Few seeds respond and the member table is large, so send it only once the link is up.
        askForIntroduction(seed.name, at: seed.address, now: now, into: &effects)
      }
    }
  }

  mutating func purgeTombstones(at now: Instant, into effects: inout [Effect]) {
    nextPurgeAt = now + configuration.tombstoneLife / 8
    for member in members where !member.state.isLive && member.name != local.name {
      if now >= member.since + configuration.tombstoneLife { forget(member, into: &effects) }
    }
  }

  // MARK: Leaving

  mutating func leave(at now: Instant, into effects: inout [Effect]) {
    guard !isLeaving else { return }
    let old = Member(record: local, state: .alive, since: localSince)
    isLeaving = true
    raiseIncarnation(above: local.incarnation, at: now, into: &effects)
    localState = .left
    localSince = now
    rumors.drop(about: local.name)
    leaveDeadline = now + configuration.leaveTimeout
    effects.append(.memberChanged(MemberChange(old: old, new: member(local.name))))
    announce(.left(local.name, incarnation: local.incarnation), at: now, into: &effects)
  }

  mutating func finishLeaving(at now: Instant, into effects: inout [Effect]) {
    guard let deadline = leaveDeadline, now >= deadline || rumors.isEmpty || table.liveCount == 0 else { return }
    leaveDeadline = nil
    effects.append(.leaveCompleted)
  }
}
