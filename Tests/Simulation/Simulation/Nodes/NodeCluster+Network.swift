import Consensus
import Membership
import Primitives

/// Links, datagrams, and who lets whom in.
extension NodeCluster {
  func areLinked(_ a: Int, _ b: Int) -> Bool {
    !cuts.contains(Way(from: a, to: b)) && !cuts.contains(Way(from: b, to: a))
  }

  /// Whether a node believes another by what it knows: the trust bundle, the cluster's file, a token, or a later member's proof.
  func believes(_ index: Int, _ peer: Int) -> Bool {
    guard let control = nodes[index].process?.control else { return false }
    let name = nodes[peer].name
    guard control.desiredState(of: name) != .gone else { return false }
    let known = control.trust.anchors.filter { $0.node == name }
    if known.contains(where: { $0.certificate == nodes[peer].disk.authority }) { return true }
    guard known.isEmpty else { return false }
    if nodes[peer].token == nil, listed.contains(name), nodes[index].token == nil { return true }
    if !nodes[index].isWorker, let entry = nodes[peer].token.flatMap(control.token), entry.refusal(at: wall(index)) == nil {
      return true
    }
    // A worker node has neither the key that answers a token nor that of a later member.
    guard let theirs = nodes[peer].process?.control, !nodes[peer].isWorker else { return false }
    // Until it is a member, a node with a token believes whoever knows the token.
    guard control.trust.anchors.contains(where: { $0.node == nodes[index].name }) else {
      return nodes[index].token.flatMap(theirs.token) != nil
    }
    return theirs.trust.version.number > control.trust.version.number
  }

  func mayLink(_ a: Int, _ b: Int) -> Bool { (canDial(a, b) || canDial(b, a)) && believes(a, b) && believes(b, a) }

  // MARK: Sending

  private mutating func transmit(_ parcel: Parcel, from: Int, to: Int) {
    var delay = generator.duration(in: faults.delay)
    if nodes[from].slowness > .zero { delay += generator.duration(in: .zero...nodes[from].slowness) }
    let generation = nodes[from].process?.control.generation ?? Generation(0)
    queue.add(.deliver(parcel, generation, from: from, to: to, life: nodes[to].life), at: now + delay)
  }

  /// By UDP: may be lost, doubled, overtaken.
  mutating func sendDatagram(_ message: SWIMMessage, from: Int, to address: NodeAddress) {
    guard let to = nodes.firstIndex(where: { $0.address == address }) else { return }
    guard !cuts.contains(Way(from: from, to: to)) else { return counts.blocked += 1 }
    if generator.chance(faults.loss) { return counts.lost += 1 }
    transmit(.swim(message, isStream: false), from: from, to: to)
    if generator.chance(faults.duplication) {
      counts.duplicated += 1
      transmit(.swim(message, isStream: false), from: from, to: to)
    }
  }

  /// By a link, which may break at any moment: so messages on it are lost too.
  mutating func send(_ parcel: Parcel, from: Int, to name: NodeName) {
    if faults.areOfMachines {
      guard let to = carry(parcel, from: from, to: name) else { return counts.blocked += 1 }
      return transmit(parcel, from: from, to: to)
    }
    guard let to = index(of: name), to != from else { return }
    guard areLinked(from, to), nodes[to].process != nil, mayLink(from, to) else {
      counts.blocked += 1
      if case .swim = parcel { feed(from, .linkDown(name, .reset)) }
      return
    }
    if generator.chance(faults.loss / 4) { return counts.lost += 1 }
    transmit(tampered(parcel), from: from, to: to)
  }

  /// Somebody in between changes entries that are not its own.
  private mutating func tampered(_ parcel: Parcel) -> Parcel {
    guard case .registry(.entries(var entries, let continuations)) = parcel, !entries.isEmpty,
      generator.chance(faults.tampering)
    else {
      return parcel
    }
    counts.tampered += 1
    let victim = generator.index(below: entries.count)
    var payload = entries[victim].payload
    guard !payload.isEmpty else { return parcel }
    // Behind the head, so that it still reads as an entry: an address, a port, a label.
    let at = payload.count - 1 - generator.index(below: max(1, payload.count / 3))
    payload[at] ^= 1 << UInt8(generator.below(7))
    entries[victim] = SignedEntry(payload: payload, signature: entries[victim].signature)
    return .registry(.entries(entries, continuations: continuations))
  }

  // MARK: Receiving

  mutating func deliver(_ parcel: Parcel, of generation: Generation, from sender: Int, to receiver: Int, life: Int) {
    guard let process = nodes[receiver].process else { return }
    let name = nodes[sender].name
    if case .swim(let message, false) = parcel {
      guard !cuts.contains(Way(from: sender, to: receiver)), canOpenDatagram(of: sender, at: receiver) else {
        return counts.blocked += 1
      }
      if process.links.refusals.bars(name, at: nodes[sender].address.host, now: clock(receiver)) { return }
      guard (try? SWIMMessage(decoding: message.encoded())) == message else {
        return checker.note("codecs", "a membership message does not survive its encoding")
      }
      return feed(receiver, .datagram(message, from: nodes[sender].address))
    }
    // A link ends with either process.
    let isOpen = faults.areOfMachines ? hasLink(receiver, to: sender) : mayLink(receiver, sender)
    guard nodes[receiver].life == life, areLinked(sender, receiver), isOpen else {
      return counts.blocked += 1
    }
    vouch(receiver, for: sender)
    if awaitsAdmission(sender, at: receiver) {
      return queue.add(.deliver(parcel, generation, from: sender, to: receiver, life: life), at: now + .milliseconds(200))
    }
    feed(receiver, .evidenceOfLife(name, at: clock(receiver)))
    let isForeign = generation != process.control.generation
    switch parcel {
    case .raft where isForeign, .renew where isForeign, .acknowledge where isForeign: break
    case .rollCall(let bytes): receiveHealthPoll(bytes, of: generation, from: name, at: receiver)
    case .swim(let message, _): feed(receiver, .stream(message, from: name))
    case .registry(let message): receiveEntries(message, from: name, at: receiver)
    case .raft(let bytes):
      guard let message = try? RaftMessage(decoding: bytes) else {
        return checker.note("codecs", "a Raft message does not decode")
      }
      feedRaft(receiver, .received(message, from: name))
      if let heard = process.heard, heard.leader != name, process.raft.knownLeader == name { leadershipChanged(receiver) }
    case .renew(let renewal):
      feedAssignment(receiver, .renewal(renewal, from: name, leaderHoldsLease: mayProlong(receiver)))
    case .acknowledge(let renewal): if knownLeader(receiver) == name { feedLease(receiver, .acknowledged(renewal)) }
    case .catchUp(let bytes): receiveCatchUp(bytes, of: generation, from: sender, at: receiver)
    case .forward(let command, let floor): receiveForward(command, floor: floor, from: sender, at: receiver)
    case .written(let place, let floor):
      counts.writesAcknowledged += 1
      checker.answeredWrite(at: place, floor: floor)
    }
  }

  /// The first node that a token is shown to speaks for the newcomer.
  private mutating func vouch(_ index: Int, for peer: Int) {
    guard let token = nodes[peer].token, let control = nodes[index].process?.control, !nodes[index].isWorker else { return }
    guard !control.trust.anchors.contains(where: { $0.node == nodes[peer].name }), control.token(token) != nil else { return }
    guard generator.chance(0.2) else { return }
    let node = AdmittedNode(name: nodes[peer].name, address: nodes[peer].address.host, locality: "", canIssue: true)
    propose(
      .joinByToken(TokenJoin(token: token, node: node, certificate: nodes[peer].disk.authority, at: wall(index))), by: index)
  }

  private mutating func receiveCatchUp(_ bytes: [UInt8], of generation: Generation, from sender: Int, at receiver: Int) {
    guard let message = try? CatchUpMessage(decoding: bytes), let process = nodes[receiver].process else { return }
    // A worker node answers nobody about the log.
    guard !nodes[receiver].isWorker || !message.isRequest else { return }
    let peer = nodes[sender].name
    switch message {
    case .pull(let after, let through):
      send(.catchUp(process.recent.answer(after: after, through: through).encoded()), from: receiver, to: peer)
    case .pullState(let place, let offset):
      let answer = process.states.answer(at: place, offset: offset, state: process.control, now: clock(receiver))
      send(.catchUp(answer.encoded()), from: receiver, to: peer)
    case .askHead: send(.catchUp(CatchUpMessage.reached(process.control.head).encoded()), from: receiver, to: peer)
    case _ where generation < process.control.generation: break
    case .head:
      let voters = process.believedVoters
      let local = clock(receiver)
      let isSuccessor =
        generation > process.control.generation
        || !process.raft.isLeader && process.observer.believesUnknownLeader(voters: voters)
      if isSuccessor || voters.isEmpty || voters.contains(peer) { nodes[receiver].process?.heard = (peer, local) }
      feedObserver(receiver, .received(message, from: peer), believingSender: isSuccessor)
    case .entries, .unavailable, .state, .reached: feedObserver(receiver, .received(message, from: peer))
    }
  }
}

extension CatchUpMessage {
  fileprivate var isRequest: Bool {
    switch self {
    case .pull, .pullState, .askHead: true
    case .head, .reached, .entries, .unavailable, .state: false
    }
  }
}
