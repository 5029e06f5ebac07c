import Primitives

/// The membership protocol of one node: SWIM (Das, Gupta, Motivala 2002) with Lifeguard (Dadgar, Phillips, Currey 2017).
///
/// Members may lie or stall, so this implementation adds the following rules:
/// - A member's own messages on a link are authenticated, but claims about other members are not. If a third party reports a
///   new address for a member, or an incarnation far above the member's own last report, the member is asked directly.
/// - `suspect` and `dead` rumors only start or confirm a suspicion. A member is declared dead only if this node's own probe
///   went unanswered, and nothing has been heard from the member since.
/// - A timer that fires late means that this node itself has stalled. Every suspicion and probe is then extended by the lost
///   time, up to a limit. See `StallAllowance`.
/// - Rumors from worker nodes count only as hints. See `takeHint`.
/// - Timeouts grow under CPU overload. See `OverloadGracePeriod`. A suspicion opens no link, because TLS handshakes would slow
///   the suspected node further.
public struct SWIM: Hashable, Sendable {
  public enum Input: Hashable, Sendable {
    /// The armed timer fired. Other inputs also do what is due.
    case tick
    /// A decrypted datagram and its source address.
    case datagram(SWIMMessage, from: NodeAddress)
    /// A message on an authenticated link with its peer.
    case stream(SWIMMessage, from: NodeName)
    /// A link was opened; the handshake proved the peer's name and said its incarnation.
    case linkUp(NodeName, incarnation: UInt64)
    /// A link ended or could not be opened.
    case linkDown(NodeName, LinkDownReason)
    /// Data arrived from the member on some connection at this time, which shows that it was alive.
    case evidenceOfLife(NodeName, at: Instant)
    /// Replaces the seeds, which are dialled now and whenever they are not members. A node may have several addresses.
    case join([Seed])
    /// This node is leaving the cluster.
    case leave
    /// The member announced over its connection that it is leaving.
    case peerLeaving(NodeName, incarnation: UInt64)
    /// The cluster has removed a member that is dead or left: nothing is kept of it.
    case forget(NodeName)
    /// New `Registry.digestHash` of this node.
    case registryDigest(UInt64)
  }

  public enum LinkDownReason: UInt8, Hashable, Sendable {
    /// The connection was closed gracefully.
    case closed
    /// Reset by the peer or its host: the process is likely gone.
    case reset
    /// Nothing was heard in time.
    case timedOut
  }

  /// To be carried out in order. Sending may fail silently.
  public enum Effect: Hashable, Sendable {
    /// Seal and send; the encoding fits `MembershipLimits.datagramBytesMax`.
    case sendDatagram(SWIMMessage, to: NodeAddress)
    /// Send on the urgent lane of the link with the node, opening one to the address when there is none.
    case sendStream(SWIMMessage, to: NodeName, at: NodeAddress)
    case memberChanged(MemberChange)
    /// The local incarnation was raised. The driver must persist it before the next start.
    case incarnationRaised(UInt64)
    /// A member's registry differs from ours: pull from it.
    case registryDiffers(NodeName, digest: UInt64)
    /// A claim that no correct member would make. The driver should count it.
    case claimRejected(ClaimRejection)
    /// The leave was gossiped often enough, or `leaveTimeout` passed, so the process may stop.
    case leaveCompleted
  }

  public enum ClaimRejection: Hashable, Sendable {
    /// The message's sender is not the link's peer, or is this node.
    case senderMismatch(claimed: NodeName, peer: NodeName?)
    /// The claimed incarnation is too far above the member's own last report. The member was asked directly.
    case farIncarnation(NodeName, claimed: UInt64)
    /// A third party claimed a new address for the member. The member was asked directly.
    case addressMoved(NodeName, to: NodeAddress)
    /// The accuser is unknown, not alive, or the accused itself.
    case accuser(NodeName, of: NodeName)
    /// The member table is full.
    case tableFull(NodeName)
  }

  public let configuration: SWIMConfiguration
  public internal(set) var local: MemberRecord
  public internal(set) var isLeaving = false
  public internal(set) var awareness: Awareness

  /// The control and worker nodes, or nil before the first worker token. If set, datagram senders must be authenticated.
  public var classes: NodeClasses?
  /// The members that this node stays connected to, or nil if it connects to all.
  public var linked: [NodeName]?

  var generator: SeededGenerator
  var table = MemberTable()
  var localState = MemberState.alive
  var localSince: Instant
  var seeds: [Seed] = []
  var rumors = RumorQueue()
  var registryDigest: UInt64 = 0

  var probes: [Probe] = []
  var relays: [Relay] = []
  var nextSequence: UInt32
  /// The rest of this round of the random permutation; refilled when it is used up (SWIM §4.3).
  var probeOrder: [NodeName] = []
  /// A full round pings every member, even one that has just been heard.
  var isFullRound: Bool = true
  var nextFullRoundAt: Instant = .zero

  var nextProbeAt: Instant
  var nextGossipAt: Instant = .zero
  var nextSynchroniseAt: Instant
  var nextKnockAt: Instant = .distantFuture
  var nextPurgeAt: Instant
  var leaveDeadline: Instant?
  var strangerHintAllowedAt: Instant = .zero
  var refutationAllowedAt: Instant = .zero
  var gracePeriod = OverloadGracePeriod()
  /// The arrival times of members that may still be catching up.
  var arrivals: [NodeName: Instant] = [:]
  var lastDatagramAt: Instant = .zero
  var dialAllowedAt: Instant = .zero
  /// The number of reconnection attempts. Every fourth also tries the link, for networks that drop UDP.
  var knocks: UInt64 = 0

  /// Starts as a single-member cluster until seeds are given. `seed` determines every random choice.
  public init(local: MemberRecord, configuration: SWIMConfiguration = SWIMConfiguration(), seed: UInt64, at now: Instant) {
    var record = local
    record.metadata = Array(record.metadata.prefix(MembershipLimits.metadataBytesMax))
    self.local = record
    self.configuration = configuration
    awareness = Awareness(scoreMax: configuration.awarenessMax)
    generator = SeededGenerator(seed: seed)
    localSince = now
    nextSequence = UInt32(truncatingIfNeeded: generator.next())
    nextProbeAt = now + generator.duration(in: .zero...configuration.probeInterval)
    nextSynchroniseAt = now + generator.duration(in: .zero...configuration.synchroniseInterval)
    nextPurgeAt = now + configuration.tombstoneLife
  }

  /// Starts with other members already known to be alive, without gossiping them. For simulating large clusters.
  package init(
    local: MemberRecord, knowing others: [MemberRecord], configuration: SWIMConfiguration, seed: UInt64, at now: Instant
  ) {
    self.init(local: local, configuration: configuration, seed: seed, at: now)
    table.reserve(others.count)
    for record in others where record.name != local.name {
      table.set(MemberTable.Entry(member: Member(record: record, state: .alive, since: now)))
    }
    nextSynchroniseAt = now + generator.duration(in: .zero...synchroniseInterval)
  }

  /// All members with this node, sorted by name.
  public var members: [Member] {
    var list = table.entries.map(\.member)
    let own = Member(record: local, state: localState, since: localSince)
    list.insert(own, at: list.firstIndex { local.name < $0.name } ?? list.endIndex)
    return list
  }

  /// One member, this node included.
  public func member(_ name: NodeName) -> Member? {
    name == local.name ? Member(record: local, state: localState, since: localSince) : table[name]?.member
  }

  /// Members alive or suspect, this node included.
  public var liveCount: Int { table.liveCount + 1 }

  /// The number of known members, including dead ones and this node.
  public var memberCount: Int { table.count + 1 }

  /// How slow this node seems to itself: 0 healthy, up to `SWIMConfiguration.awarenessMax`.
  public var localHealthScore: Int { awareness.score }

  /// Returns the extra time that this node adds to suspicion timeouts under CPU overload.
  public func gracePeriod(at now: Instant) -> Duration { gracePeriod.time(members: expectedCount, at: now) }

  /// The expected cluster size. A node starting in a large cluster knows its seeds before it has met any member.
  var expectedCount: Int { linked == nil ? liveCount : max(liveCount, seeds.count) }

  /// Takes one input, does everything that is due, and appends what the driver has to do. `now` never goes backwards.
  public mutating func handle(_ input: Input, at now: Instant, into effects: inout [Effect]) {
    noticeStall(at: now, into: &effects)
    switch input {
    case .tick: break
    case .datagram(let message, let address): receive(message, fromAddress: address, at: now, into: &effects)
    case .stream(let message, let peer): receive(message, fromPeer: peer, at: now, into: &effects)
    case .linkUp(let peer, let incarnation): linkOpened(with: peer, incarnation: incarnation, at: now, into: &effects)
    case .linkDown(let peer, let reason): linkEnded(with: peer, reason, at: now, into: &effects)
    case .evidenceOfLife(let name, let instant): heard(from: name, at: min(instant, now))
    case .join(let seeds): join(seeds, at: now, into: &effects)
    case .leave: leave(at: now, into: &effects)
    case .peerLeaving(let name, let incarnation):
      applyLeft(name, incarnation: incarnation, firstHand: true, from: name, at: now, into: &effects)
    case .forget(let name):
      if let member = table[name]?.member, !member.state.isLive { forget(member, into: &effects) }
    case .registryDigest(let digest): registryDigest = digest
    }
    doWhatIsDue(at: now, into: &effects)
  }

  /// When to call `handle(.tick)` if nothing else happens before; nil once this node has left.
  public var nextDeadline: Instant? {
    if isLeaving, leaveDeadline == nil { return nil }
    var deadline = min(nextProbeAt, nextSynchroniseAt, nextKnockAt, nextPurgeAt)
    if let leaveDeadline { deadline = min(deadline, leaveDeadline) }
    if !rumors.isEmpty, table.liveCount > 0 { deadline = min(deadline, nextGossipAt) }
    for probe in probes { deadline = min(deadline, probe.nextDeadline) }
    for relay in relays { deadline = min(deadline, relay.nextDeadline) }
    for name in table.suspects {
      guard let suspicion = table[name]?.suspicion else { continue }
      deadline = min(deadline, suspicion.verifyAt ?? suspicion.deadline, suspicion.deadline)
    }
    return deadline
  }

  private mutating func doWhatIsDue(at now: Instant, into effects: inout [Effect]) {
    advanceProbes(at: now, into: &effects)
    advanceRelays(at: now, into: &effects)
    advanceSuspicions(at: now, into: &effects)
    if now >= nextProbeAt { startRegularProbe(at: now, into: &effects) }
    if now >= nextSynchroniseAt { synchroniseWithSomebody(at: now, into: &effects) }
    if now >= nextKnockAt { knock(at: now, into: &effects) }
    if now >= nextPurgeAt { purgeTombstones(at: now, into: &effects) }
    if !rumors.isEmpty, table.liveCount > 0, now >= nextGossipAt { gossip(at: now, into: &effects) }
    finishLeaving(at: now, into: &effects)
  }

  /// A variant of Lifeguard §IV.A: a late timer shows that this node was stalled, so missing replies may be queued in its own
  /// socket. The stall time is added to the deadlines of all watched members.
  private mutating func noticeStall(at now: Instant, into effects: inout [Effect]) {
    guard let due = nextDeadline, now > due else { return }
    let late = now - due
    let usual: Duration = gracePeriod(at: now)
    gracePeriod.timerFired(late: late, members: expectedCount, at: now)
    guard late > configuration.stallTolerance else { return }
    awareness.add(late > configuration.probeInterval * 2 ? 2 : 1)
    let allowance = late + configuration.probeTimeout
    for name in table.suspects { table.update(name) { $0.suspicion?.noteStall(of: allowance, gracePeriod: usual) } }
    for index in probes.indices { probes[index].noteStall(of: allowance, gracePeriod: usual) }
    // Do not announce a usual delay: when all nodes are slow, each announcement would add to their load.
    guard late >= configuration.suspicionMin + usual / 2, !isLeaving else { return }
    // The stall was long enough to cause suspicion, so refute pre-emptively and catch up on missed changes.
    raiseIncarnation(above: local.incarnation, at: now, into: &effects)
    nextSynchroniseAt = now
    nextKnockAt = min(nextKnockAt, now)
  }
}
