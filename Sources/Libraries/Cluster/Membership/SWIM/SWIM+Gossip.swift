import Primitives

extension SWIM {
  /// The path on which a reply is sent.
  enum ReplyPath: Hashable, Sendable {
    /// A source that is not a member's address. To prevent amplification, the reply is no larger than the request.
    case unknown(NodeAddress)
    case datagram(Member)
    case stream(Member)
  }

  // MARK: Receiving

  /// Handles a datagram. It counts as a sign of life, and is served like a member's, only if it comes from the address that the
  /// table has for its sender. Its rumours are applied in any case.
  mutating func receive(
    _ message: SWIMMessage, fromAddress address: NodeAddress, at now: Instant, into effects: inout [Effect]
  ) {
    guard message.sender != local.name else {
      effects.append(.claimRejected(.senderMismatch(claimed: message.sender, peer: nil)))
      return
    }
    lastDatagramAt = now
    let isAtItsAddress = table[message.sender]?.member.address == address
    if isAtItsAddress { heard(from: message.sender, at: now) }
    for rumor in message.rumors { apply(rumor, from: message.sender, at: now, into: &effects) }
    // Look the sender up again, because the rumours may have changed its record.
    let path: ReplyPath =
      if isAtItsAddress, let member = table[message.sender]?.member { .datagram(member) } else { .unknown(address) }
    switch message.body {
    case .ping(let sequence, let target): answerPing(sequence: sequence, target: target, replyTo: path, into: &effects)
    case .pingRequest(let sequence, let target):
      if isAtItsAddress { relayPing(sequence: sequence, target: target, from: address, at: now, into: &effects) }
    case .acknowledgement(let sequence): acknowledged(sequence: sequence, by: message.sender, at: now, into: &effects)
    case .negativeAcknowledgement(let sequence): nacked(sequence: sequence, by: message.sender)
    case .gossip: correct(message.sender, isAtItsAddress: isAtItsAddress, at: now, into: &effects)
    case .introduction, .synchronisation: break
    }
    compareRegistry(with: message, into: &effects)
  }

  /// Handles a message on a link, whose handshake has authenticated the peer.
  mutating func receive(_ message: SWIMMessage, fromPeer peer: NodeName, at now: Instant, into effects: inout [Effect]) {
    guard message.sender == peer, peer != local.name else {
      effects.append(.claimRejected(.senderMismatch(claimed: message.sender, peer: peer)))
      return
    }
    table.heard(peer, at: now)
    for rumor in message.rumors { apply(rumor, from: peer, at: now, into: &effects) }
    // Answer a rumour about this node with its own record. If UDP is blocked, the nodes that have no link to this one can learn
    // of the refutation only through this peer's gossip.
    let linksToAllMembers: Bool = linked == nil
    let hasRumorAboutThisNode: Bool = message.rumors.contains { $0.subject == local.name }
    if !linksToAllMembers, hasRumorAboutThisNode, !isLeaving, let member = table[peer]?.member {
      effects.append(.sendStream(self.message(.introduction(local, wantsReply: false)), to: peer, at: member.address))
    }
    switch message.body {
    case .ping(let sequence, let target):
      if let member = table[peer]?.member {
        answerPing(sequence: sequence, target: target, replyTo: .stream(member), into: &effects)
      }
    case .acknowledgement(let sequence): acknowledged(sequence: sequence, by: peer, at: now, into: &effects)
    case .introduction(let record, let wantsReply):
      introduced(record, by: peer, wantsReply: wantsReply, at: now, into: &effects)
    case .synchronisation(let claims, let wantsReply):
      synchronised(claims, by: peer, wantsReply: wantsReply, at: now, into: &effects)
    case .pingRequest, .negativeAcknowledgement, .gossip: break
    }
    compareRegistry(with: message, into: &effects)
  }

  /// Tells a gossiping member that we consider it dead, so that it refutes. Rate-limited, as it may think the same of us.
  private mutating func correct(
    _ sender: NodeName, isAtItsAddress: Bool, at now: Instant, into effects: inout [Effect]
  ) {
    guard isAtItsAddress, let entry = table[sender], entry.state == .dead else { return }
    if let corrected = entry.correctedAt, now < corrected + configuration.probeInterval { return }
    table.update(sender) { $0.correctedAt = now }
    sendDatagram(.gossip, to: entry.member, into: &effects)
  }

  private func compareRegistry(with message: SWIMMessage, into effects: inout [Effect]) {
    guard message.registryDigest != registryDigest, table[message.sender]?.state.isLive == true else { return }
    effects.append(.registryDiffers(message.sender, digest: message.registryDigest))
  }

  // MARK: Sending

  func message(_ body: SWIMMessage.Body, rumors: [Rumor] = []) -> SWIMMessage {
    SWIMMessage(sender: local.name, registryDigest: registryDigest, body: body, rumors: rumors)
  }

  /// Returns the rumour that accuses this member, which is sent to it before any other (Lifeguard §IV.C, buddy system).
  private func accusation(of member: Member) -> Rumor? {
    guard let entry = table[member.name] else { return nil }
    return switch entry.state {
    case .suspect: .suspect(member.name, incarnation: entry.incarnation, accuser: entry.suspicion?.accusers.first ?? local.name)
    case .dead: .dead(member.name, incarnation: entry.incarnation, accuser: local.name)
    case .left: .left(member.name, incarnation: entry.incarnation)
    case .alive: nil
    }
  }

  /// Selects the rumours that fit in one datagram: first those the receiver must know, then the least transmitted.
  private mutating func piggyback(for member: Member, body: SWIMMessage.Body, telling extra: Rumor?) -> [Rumor] {
    var required: [Rumor] = []
    if let extra { required.append(extra) }
    if let accusation = accusation(of: member), accusation != extra { required.append(accusation) }
    let usedBytes = SWIMMessage.headerBytes(sender: local.name) + body.bytesMax + required.reduce(0) { $0 + $1.encodedBytes }
    let queued = rumors.take(
      bytesMax: MembershipLimits.datagramBytesMax - usedBytes, countMax: MembershipLimits.rumorsPerMessageMax - required.count,
      transmissionsMax: configuration.retransmitFactor * Self.digits(liveCount))
    return required + queued.filter { !required.contains($0) }
  }

  mutating func sendDatagram(
    _ body: SWIMMessage.Body, to member: Member, telling extra: Rumor? = nil, into effects: inout [Effect]
  ) {
    let rumors = piggyback(for: member, body: body, telling: extra)
    effects.append(.sendDatagram(message(body, rumors: rumors), to: member.address))
  }

  /// A datagram without rumors, no longer than the one it answers.
  func sendBare(_ body: SWIMMessage.Body, to address: NodeAddress, into effects: inout [Effect]) {
    effects.append(.sendDatagram(message(body), to: address))
  }

  mutating func sendStream(_ body: SWIMMessage.Body, to member: Member, into effects: inout [Effect]) {
    let rumors = accusation(of: member).map { [$0] } ?? []
    effects.append(.sendStream(message(body, rumors: rumors), to: member.name, at: member.address))
  }

  // MARK: Spreading

  /// One round of gossip to random live members.
  mutating func gossip(at now: Instant, into effects: inout [Effect]) {
    nextGossipAt = now + configuration.gossipInterval + gracePeriod(at: now).perRound
    for entry in table.pick(configuration.gossipFanout, using: &generator, where: { $0.state.isLive }) {
      guard !rumors.isEmpty else { return }
      sendDatagram(.gossip, to: entry.member, into: &effects)
    }
  }

  /// Queues a rumour and sends it immediately to up to `announceFanout` members.
  mutating func announce(_ rumor: Rumor, at now: Instant, into effects: inout [Effect]) {
    rumors.enqueue(rumor)
    for entry in table.pick(configuration.announceFanout, using: &generator, where: { $0.state.isLive }) {
      sendDatagram(.gossip, to: entry.member, telling: rumor, into: &effects)
    }
  }
}

extension SWIMMessage.Body {
  /// Upper bound of the bytes of a body that travels by datagram.
  var bytesMax: Int {
    switch self {
    case .ping(_, let target), .pingRequest(_, let target): 6 + target.string.utf8.count
    case .acknowledgement, .negativeAcknowledgement: 5
    case .gossip: 1
    case .introduction, .synchronisation: MembershipLimits.datagramBytesMax
    }
  }
}
