import Primitives

/// A probe of one member: first a direct ping, then indirect pings and a TCP fallback, until it times out.
struct Probe: Hashable, Sendable {
  enum Kind: Hashable, Sendable {
    /// The scheduled probe of this interval.
    case regular
    /// An extra probe, triggered by an accusation or a lost connection.
    case verification
  }

  let sequence: UInt32
  let target: NodeName
  let kind: Kind
  let startedAt: Instant
  /// When to start indirect probes, or nil once they have been sent.
  var indirectAt: Instant?
  var endAt: Instant
  /// Members asked to probe for us, which answer with an acknowledgement or a nack.
  var askedMembers: [NodeName] = []
  var nackedMembers: [NodeName] = []
  /// Whether the probe used only UDP and skipped the TCP fallback.
  var sparedLink: Bool = false
  var stalls = StallAllowance()

  var nextDeadline: Instant { indirectAt.map { min($0, endAt) } ?? endAt }

  mutating func noteStall(of time: Duration, gracePeriod: Duration) {
    let granted: Duration = stalls.grant(time, gracePeriod: gracePeriod)
    indirectAt = indirectAt.map { $0 + granted }
    endAt = endAt + granted
  }
}

/// A probe carried out for another member.
struct Relay: Hashable, Sendable {
  let sequence: UInt32
  let target: NodeName
  let requester: NodeAddress
  let requesterSequence: UInt32
  /// When the nack is sent; nil once it was.
  var nackAt: Instant?
  let endAt: Instant

  var nextDeadline: Instant { nackAt.map { min($0, endAt) } ?? endAt }
}

extension SWIM {
  /// The probe interval, halved up to 32 nodes: all nodes miss a dead member with probability 1/e per interval, so detection has
  /// a long tail, and shortening it is worth ten small datagrams a second. It is doubled above 64 nodes, where probes take a
  /// third of the idle CPU and the suspicion timeout dominates detection time.
  private var regularInterval: Duration {
    if liveCount <= MembershipLimits.smallClusterMax { return configuration.probeInterval / 2 }
    return liveCount <= 2 * MembershipLimits.smallClusterMax ? configuration.probeInterval : configuration.probeInterval * 2
  }

  private mutating func takeSequence() -> UInt32 {
    nextSequence &+= 1
    return nextSequence
  }

  // MARK: Starting

  mutating func startRegularProbe(at now: Instant, into effects: inout [Effect]) {
    let target = nextInOrder(at: now)
    // Answered probes lower the score, so a node that is left alone would keep it for ever.
    if target == nil { awareness.add(-1) }
    endTurn(at: now)
    if let target { startProbe(of: target, kind: .regular, at: now, into: &effects) }
  }

  /// Records a message from a member, such as a Raft heartbeat. If the member is next to be probed, the message can replace that probe.
  mutating func heard(from name: NodeName, at now: Instant) {
    table.heard(name, at: now)
    guard nextInOrder(at: now) == name, !isFullRound, awareness.score == 0, table.suspects.isEmpty else { return }
    endTurn(at: now)
  }

  private mutating func endTurn(at now: Instant) {
    _ = probeOrder.popLast()
    nextProbeAt = now + awareness.scaled(regularInterval) + gracePeriod(at: now).perRound
  }

  /// The next live member of the random permutation.
  private mutating func nextInOrder(at now: Instant) -> NodeName? {
    while let name = probeOrder.last, table[name]?.state.isLive != true { probeOrder.removeLast() }
    guard probeOrder.isEmpty else { return probeOrder.last }
    probeOrder = table.entries.filter(\.state.isLive).map(\.member.name)
    generator.shuffle(&probeOrder)
    isFullRound = now >= nextFullRoundAt
    if isFullRound { nextFullRoundAt = now + MembershipLimits.fullRoundInterval }
    return probeOrder.last
  }

  /// Probes a member unless a probe of it is under way or too many are.
  mutating func startProbe(
    of name: NodeName, kind: Probe.Kind, telling extra: Rumor? = nil, at now: Instant, into effects: inout [Effect]
  ) {
    guard let entry = table[name] else { return }
    guard probes.count < MembershipLimits.probesMax, !probes.contains(where: { $0.target == name }) else {
      // A probe is already in flight, but the member does not know of the accusation yet.
      if kind == .verification { sendDatagram(.gossip, to: entry.member, telling: extra, into: &effects) }
      return
    }
    let timeout = awareness.scaled(configuration.probeTimeout) + gracePeriod(with: entry, at: now).perRound * 2
    let probe = Probe(
      sequence: takeSequence(), target: name, kind: kind, startedAt: now, indirectAt: now + timeout,
      endAt: now + max(awareness.scaled(configuration.probeInterval), timeout * 2))
    probes.append(probe)
    sendDatagram(.ping(sequence: probe.sequence, target: name), to: entry.member, telling: extra, into: &effects)
  }

  // MARK: Time

  mutating func advanceProbes(at now: Instant, into effects: inout [Effect]) {
    var index = 0
    while index < probes.count {
      let probe = probes[index]
      if now >= probe.endAt {
        probes.remove(at: index)
        probeFailed(probe, at: now, into: &effects)
        continue
      }
      if let due = probe.indirectAt, now >= due {
        probes[index].indirectAt = nil
        nextFullRoundAt = now
        let usesLink: Bool = mayUseLink(for: probe, at: now)
        probes[index].sparedLink = !usesLink
        probes[index].askedMembers = askOthers(to: probe, andByLink: usesLink, into: &effects)
      }
      index += 1
    }
  }

  /// Asks k members for indirect pings (SWIM §3.1), and optionally pings the target over TCP, as memberlist does.
  private mutating func askOthers(to probe: Probe, andByLink usesLink: Bool, into effects: inout [Effect]) -> [NodeName] {
    guard let target = table[probe.target]?.member else { return [] }
    let helpers = pickWitnesses(configuration.indirectProbes, except: probe.target)
    for helper in helpers {
      sendDatagram(.pingRequest(sequence: probe.sequence, target: probe.target), to: helper.member, into: &effects)
    }
    if usesLink {
      sendStream(.ping(sequence: probe.sequence, target: probe.target), to: target, into: &effects)
    }
    return helpers.map(\.member.name)
  }

  /// Whether to also probe over TCP. That is always allowed if a link to the target is kept anyway, or if UDP seems blocked.
  /// Otherwise it costs a handshake, so only a regular probe may dial, since all nodes verify a suspicion at once. Overload
  /// makes those dials rarer, and severe overload stops them.
  private mutating func mayUseLink(for probe: Probe, at now: Instant) -> Bool {
    let keepsLinkToTarget: Bool = linked?.contains(probe.target) ?? true
    if keepsLinkToTarget { return true }
    let receivesDatagrams: Bool = now - lastDatagramAt < MembershipLimits.deafness + gracePeriod(at: now)
    if !receivesDatagrams { return true }
    guard probe.kind == .regular, now >= dialAllowedAt, gracePeriod(at: now) < MembershipLimits.deafness else { return false }
    dialAllowedAt = now + gracePeriod(at: now)
    return true
  }

  private mutating func probeFailed(_ probe: Probe, at now: Instant, into effects: inout [Effect]) {
    guard let entry = table[probe.target], entry.state.isLive else { return }
    if let heardAt = entry.heardAt, heardAt > probe.startedAt { return }
    // Not even a nack arrived, so UDP may have just been blocked. Leave the decision to a later probe over TCP.
    if probe.sparedLink, lastDatagramAt <= probe.startedAt { return }
    // Healthy helpers send a nack, so each missing one suggests that the fault is local (Lifeguard §IV.A).
    let missing = probe.askedMembers.count - probe.nackedMembers.count
    if probe.askedMembers.isEmpty { awareness.add(1) } else if missing > 0 { awareness.add(missing) }
    accuse(probe.target, at: now, into: &effects)
  }

  mutating func advanceRelays(at now: Instant, into effects: inout [Effect]) {
    for index in relays.indices {
      guard let due = relays[index].nackAt, now >= due else { continue }
      relays[index].nackAt = nil
      let body = SWIMMessage.Body.negativeAcknowledgement(sequence: relays[index].requesterSequence)
      sendBare(body, to: relays[index].requester, into: &effects)
    }
    relays.removeAll { now >= $0.endAt }
  }

  // MARK: Messages

  /// Acknowledges a ping on the path that it arrived by.
  mutating func answerPing(sequence: UInt32, target: NodeName, replyTo: ReplyPath, into effects: inout [Effect]) {
    guard target == local.name else { return }
    switch replyTo {
    case .unknown(let address): sendBare(.acknowledgement(sequence: sequence), to: address, into: &effects)
    case .datagram(let member): sendDatagram(.acknowledgement(sequence: sequence), to: member, into: &effects)
    case .stream(let member): sendStream(.acknowledgement(sequence: sequence), to: member, into: &effects)
    }
  }

  mutating func relayPing(
    sequence: UInt32, target: NodeName, from requester: NodeAddress, at now: Instant, into effects: inout [Effect]
  ) {
    guard let entry = table[target], relays.count < MembershipLimits.relaysMax else {
      sendBare(.negativeAcknowledgement(sequence: sequence), to: requester, into: &effects)
      return
    }
    let relay = Relay(
      sequence: takeSequence(), target: target, requester: requester, requesterSequence: sequence,
      nackAt: now + configuration.probeTimeout * 4 / 5, endAt: now + configuration.probeInterval * 2)
    relays.append(relay)
    sendDatagram(.ping(sequence: relay.sequence, target: target), to: entry.member, into: &effects)
  }

  mutating func acknowledged(
    sequence: UInt32, by sender: NodeName, at now: Instant, into effects: inout [Effect]
  ) {
    if let index = probes.firstIndex(where: { $0.sequence == sequence }) {
      let probe = probes[index]
      guard sender == probe.target || probe.askedMembers.contains(sender) else { return }
      probes.remove(at: index)
      table.heard(probe.target, at: now)
      awareness.add(-1)
    } else if let index = relays.firstIndex(where: { $0.sequence == sequence && $0.target == sender }) {
      let relay = relays.remove(at: index)
      sendBare(.acknowledgement(sequence: relay.requesterSequence), to: relay.requester, into: &effects)
    }
  }

  mutating func nacked(sequence: UInt32, by sender: NodeName) {
    guard let index = probes.firstIndex(where: { $0.sequence == sequence }) else { return }
    guard probes[index].askedMembers.contains(sender), !probes[index].nackedMembers.contains(sender) else { return }
    probes[index].nackedMembers.append(sender)
  }
}
