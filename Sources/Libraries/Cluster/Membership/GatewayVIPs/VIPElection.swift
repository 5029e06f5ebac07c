import Primitives

/// Decides whether this node holds one gateway VIP. It needs no quorum: gossip triggers a check, and probes on the local
/// network show whether the address is free.
///
/// A holder keeps the VIP until it dies, drains or sees a higher claim. When there is no live holder, the first-ranked
/// candidate probes for the address, and takes it if no host answers. Declaring a node dead can take seconds if another member
/// is slow to confirm, so probing begins as soon as the holder is suspect.
///
/// The address is added to the kernel with a short lifetime, which the holder keeps renewing. If the holder's process stops
/// running, the address expires and the host stops answering for it.
public struct VIPElection: Sendable {
  public enum Fitness: Hashable, Sendable {
    case ready
    /// Holds the address only while no other node is ready.
    case reserve(String)
    /// Like `reserve`, but partitioned from the cluster, so it also yields the VIP to a peer that it sees only by its probes.
    case stranded(String)
    /// The node is shutting down. It acquires no VIP, and keeps this one only while no other node would take it.
    case leaving
    case unable(String)
  }

  public struct Peer: Hashable, Sendable {
    public let name: NodeName
    public let state: MemberState
    public let vipClaim: VIPClaim

    public init(name: NodeName, state: MemberState, vipClaim: VIPClaim) {
      self.name = name
      self.state = state
      self.vipClaim = vipClaim
    }
  }

  public struct Situation: Hashable, Sendable {
    public var fitness: Fitness
    public var peers: [Peer]
    public var hardware: [UInt8]
    /// The kernel has the address from an earlier process of this node.
    public var isInherited: Bool = false
    /// Whether the other nodes' registry entries have had time to arrive since this process started.
    public var isInformed: Bool = true

    public init(fitness: Fitness, peers: [Peer], hardware: [UInt8]) {
      self.fitness = fitness
      self.peers = peers
      self.hardware = hardware
    }
  }

  /// Effects that must be carried out in order, before this node's `VIPClaim` is published.
  public enum Effect: Hashable, Sendable {
    case add(life: Duration)
    case remove
    case send(NeighbourPacket.Kind)
    /// The VIP's ownership has changed. If an external hook moves the VIP, these effects invoke it.
    case acquired(claim: UInt64, because: String)
    case released(claim: UInt64, because: String)
  }

  /// The state of this node while it holds the VIP.
  private struct Tenure {
    var claim: UInt64
    var renewedAt: Instant
    /// The times at which the claim is yet to be announced.
    var announcements: [Instant] = []
    var defendedAt: Instant?
    /// The claim numbers of rival nodes to which this holder has already responded.
    var beaten: [NodeName: UInt64] = [:]
    /// Until this time, the local network is probed for a holder that gossip does not know about.
    var watchesUntil: Instant = .zero
    /// A host that answers for the VIP and is none of the peers.
    var stranger: (hardware: [UInt8], heardAt: Instant)?
    /// The times at which each peer recently probed for the VIP.
    var probes: [NodeName: [Instant]] = [:]
  }

  /// The state of a candidate while it asks the local network whether the VIP is free.
  private struct Probing {
    let since: Instant
    var nextAt: Instant
    var unanswered: Int = 0
    var answeredBy: [UInt8]?
  }

  private let address: [UInt8]
  private let local: NodeName
  /// Whether to probe the local network. False in a cloud, whose network ignores ARP.
  private let asksLink: Bool
  private var situation = Situation(fitness: .unable(""), peers: [], hardware: [])
  private var tenure: Tenure?
  private var probing: Probing?
  private var highestClaim: UInt64 = 0
  /// The holder that was last seen alive, and when.
  private var predecessor: (name: NodeName, seenAt: Instant)?
  /// The peer to which this node has handed the VIP over.
  private var heir: NodeName?
  private var mayInherit: Bool = true
  private var isReloading: Bool = false
  private var steppedAt: Instant
  /// A partitioned node does not probe for the VIP before this time.
  private var quietUntil: Instant = .zero

  public init(address: [UInt8], local: NodeName, asksLink: Bool, at now: Instant) {
    self.address = address
    self.local = local
    self.asksLink = asksLink
    steppedAt = now
  }

  // MARK: Looking

  public var holds: Bool { tenure != nil }

  /// When `update` is due at the latest.
  public var nextDeadline: Instant {
    guard let tenure else { return probing?.nextAt ?? steppedAt + ElectionLimits.renewal }
    return min(tenure.renewedAt + ElectionLimits.renewal, tenure.announcements.first ?? .distantFuture)
  }

  public var vipClaim: VIPClaim {
    var vipClaim = VIPClaim(address: address, phase: .unable, claim: tenure?.claim ?? highestClaim)
    vipClaim.hardware = situation.hardware
    vipClaim.heir = heir
    if let tenure {
      vipClaim.phase = isReloading ? .reloading : .holding
      if case .stranded(let reason) = situation.fitness { vipClaim.report(reason) }
      if let stranger = tenure.stranger { vipClaim.report(words(for: stranger.hardware)) }
      return vipClaim
    }
    switch isReloading ? .leaving : situation.fitness {
    case .ready: vipClaim.phase = .ready
    case .reserve, .stranded: vipClaim.phase = .reserve
    case .leaving: vipClaim.report("it stops or reloads")
    case .unable(let reason): vipClaim.report(reason)
    }
    if let probing, let other = probing.answeredBy, steppedAt - probing.since >= ElectionLimits.conflictTimeout {
      vipClaim.report(words(for: other))
    }
    return vipClaim
  }

  private var isStranded: Bool { if case .stranded = situation.fitness { true } else { false } }

  private func peer(at hardware: [UInt8]) -> Peer? { situation.peers.first { $0.vipClaim.hardware == hardware } }

  private func words(for hardware: [UInt8]) -> String {
    if let peer = peer(at: hardware) { return "\(peer.name) answers for it, but its gossip does not arrive" }
    let text = hardware.map { hexString([$0]) }.joined(separator: ":")
    return "a stranger answers for it (\(text)); take it from that host, or choose another address"
  }

  /// Returns the candidate that should take the VIP first. Hashing spreads different VIPs across the nodes.
  private func first(of candidates: [(name: NodeName, isReady: Bool)]) -> NodeName? {
    func rank(_ candidate: (name: NodeName, isReady: Bool)) -> (Int, UInt64, NodeName) {
      var mixer = SeededGenerator(seed: FNV1a.hash(address + candidate.name.string.utf8))
      return (candidate.isReady ? 0 : 1, mixer.next(), candidate.name)
    }
    return candidates.min { rank($0) < rank($1) }?.name
  }

  private func beats(_ rival: Peer, with claim: UInt64) -> Bool {
    claim == rival.vipClaim.claim ? local < rival.name : claim > rival.vipClaim.claim
  }

  // MARK: Inputs

  public mutating func update(_ situation: Situation, at now: Instant, into effects: inout [Effect]) {
    if now - steppedAt > ElectionLimits.stall {
      probing = nil
      predecessor = nil
    }
    steppedAt = now
    if !situation.hardware.isEmpty, situation.hardware != self.situation.hardware {
      giveUp(because: "its interface has changed", into: &effects)
      probing = nil
    }
    self.situation = situation
    highestClaim = situation.peers.reduce(highestClaim) { max($0, $1.vipClaim.claim) }
    if let tenure, now - tenure.renewedAt >= (isReloading ? ElectionLimits.lifeInReload : ElectionLimits.life) {
      giveUp(because: "the node has not run for longer than the address lives", into: &effects)
    }
    if holds, !isReloading { review(at: now, into: &effects) }
    if holds { keep(at: now, into: &effects) } else if !isReloading { seek(at: now, into: &effects) }
  }

  /// Handles another host's ARP or neighbour discovery packet about this address.
  public mutating func heard(
    _ kind: NeighbourPacket.Kind, from hardware: [UInt8], at now: Instant, into effects: inout [Effect]
  ) {
    guard let tenure else {
      // If two candidates cannot see each other's registry entries and probe at once, the lower MAC address wins.
      guard let asked = probing, kind == .claim || hardware.lexicographicallyPrecedes(situation.hardware) else { return }
      probing?.unanswered = 0
      guard kind == .claim else { return }
      if isStranded {
        probing = nil
        quietUntil = now + ElectionLimits.strandedPause
        return
      }
      probing?.answeredBy = hardware
      if now - asked.since >= ElectionLimits.conflictTimeout { probing?.nextAt = now + ElectionLimits.renewal }
      return
    }
    guard kind == .claim else { return heardProbe(from: hardware, at: now, into: &effects) }
    guard let rival = peer(at: hardware) else {
      self.tenure?.stranger = (hardware, now)
      return defend(notWithin: ElectionLimits.strangerDefenceGap, at: now, into: &effects)
    }
    // If the rival's registry entry shows no claim yet, it claimed later, with a number above all those it knew.
    if rival.vipClaim.holds, beats(rival, with: tenure.claim) {
      defend(notWithin: ElectionLimits.defenceGap, at: now, into: &effects)
    } else {
      giveUp(because: "\(rival.name) answers for it with a later claim", into: &effects)
    }
  }

  /// Handles a peer's probe for the VIP. A partitioned peer probes once and pauses, so one that persists can serve traffic.
  private mutating func heardProbe(from hardware: [UInt8], at now: Instant, into effects: inout [Effect]) {
    guard case .stranded(let reason) = situation.fitness, !isReloading, let prober = peer(at: hardware) else { return }
    let recent: [Instant] = (tenure?.probes[prober.name] ?? []).filter { now - $0 < ElectionLimits.insistence } + [now]
    tenure?.probes[prober.name] = recent
    guard recent.count >= ElectionLimits.probes else { return }
    quietUntil = now + ElectionLimits.strandedPause
    giveUp(because: "\(reason), and \(prober.name) asks for it", into: &effects)
  }

  /// Stops electing, and keeps the VIP with a longer lifetime for the next process.
  public mutating func beginReload(at now: Instant, into effects: inout [Effect]) {
    update(situation, at: now, into: &effects)
    isReloading = true
    probing = nil
    guard holds else { return }
    tenure?.renewedAt = now
    effects.append(.add(life: ElectionLimits.lifeInReload))
  }

  public mutating func giveUp(because reason: String, into effects: inout [Effect]) {
    guard let ended = tenure else { return }
    tenure = nil
    effects += [.remove, .released(claim: ended.claim, because: reason)]
  }

  // MARK: Holding

  /// Decides whether this holder keeps the VIP. It yields to a higher claim, announces itself again after a rival's claim, and
  /// hands the VIP over if this node is no longer ready.
  private mutating func review(at now: Instant, into effects: inout [Effect]) {
    guard let ownClaim = tenure?.claim else { return }
    let rivals = situation.peers.filter { $0.state.isLive && $0.vipClaim.holds }
    if let winner = rivals.first(where: { !beats($0, with: ownClaim) }) {
      return giveUp(because: "\(winner.name) has a higher claim", into: &effects)
    }
    // A higher claim without a live holder came and went while this node was partitioned, so traffic may still go there.
    for other in situation.peers where rivals.contains(other) || other.vipClaim.claim > (tenure?.claim ?? ownClaim) {
      guard tenure?.beaten[other.name] != other.vipClaim.claim else { continue }
      tenure?.beaten[other.name] = other.vipClaim.claim
      if rivals.contains(other) {
        tenure?.announcements = [now] + (asksLink ? ElectionLimits.announcementDelays.map { now + $0 } : [])
      } else {
        // Delay the announcement: that claim's holder may be alive, and its registry entry merely late.
        tenure?.watchesUntil = now + ElectionLimits.watchAfterReturn
        tenure?.announcements = ElectionLimits.announcementDelays.suffix(asksLink ? .max : 1).map { now + $0 }
      }
    }
    var heirs = situation.peers.filter { $0.state == .alive && $0.vipClaim.isCandidate }
    let reason: String
    var mayStay = true
    switch situation.fitness {
    case .ready: return
    case .reserve(let why), .stranded(let why):
      reason = why
      heirs = heirs.filter { $0.vipClaim.phase == .ready }
    case .leaving: reason = "the node stops"
    case .unable(let why):
      reason = why
      mayStay = false
    }
    if heirs.isEmpty, mayStay { return }
    heir = first(of: heirs.map { ($0.name, $0.vipClaim.phase == .ready) })
    predecessor = (local, now)
    giveUp(because: reason, into: &effects)
  }

  /// Does the holder's timed work: renews the address in the kernel, watches for another holder, and sends due announcements.
  private mutating func keep(at now: Instant, into effects: inout [Effect]) {
    guard var kept = tenure else { return }
    let mayHaveUnseenRival: Bool = situation.peers.contains { $0.state != .alive && $0.vipClaim.phase != .unable }
    if mayHaveUnseenRival {
      kept.watchesUntil = now + ElectionLimits.watchAfterReturn
    }
    if now - kept.renewedAt >= ElectionLimits.renewal {
      kept.renewedAt = now
      effects.append(.add(life: isReloading ? ElectionLimits.lifeInReload : ElectionLimits.life))
      if asksLink, now < kept.watchesUntil { effects.append(.send(.probe)) }
    }
    if let due = kept.announcements.first, due <= now {
      kept.announcements.removeAll { $0 <= now }
      // In a cloud, make a new claim, because another node may have run its hook to move the VIP more recently.
      if !asksLink { kept.claim = nextClaim() }
      effects.append(asksLink ? .send(.claim) : .acquired(claim: kept.claim, because: "another node has claimed it, too"))
    }
    if let stranger = kept.stranger, now - stranger.heardAt >= ElectionLimits.strangerMemory { kept.stranger = nil }
    tenure = kept
  }

  private mutating func defend(notWithin gap: Duration, at now: Instant, into effects: inout [Effect]) {
    if let last = tenure?.defendedAt, now - last < gap { return }
    tenure?.defendedAt = now
    announce(at: now, into: &effects)
  }

  private mutating func announce(at now: Instant, into effects: inout [Effect]) {
    tenure?.announcements = ElectionLimits.announcementDelays.map { now + $0 }
    effects.append(.send(.claim))
  }

  // MARK: Waiting

  /// Decides whether this node takes the VIP. It does so at once if its previous process held the VIP or the holder has handed
  /// it over. Otherwise the first-ranked candidate probes while no holder is alive, and takes the VIP once it proves free.
  private mutating func seek(at now: Instant, into effects: inout [Effect]) {
    let holders = situation.peers.filter { $0.state.isLive && $0.vipClaim.holds }
    let holder = holders.first { $0.state == .alive } ?? holders.first
    var isCandidate = situation.fitness == .ready
    if case .reserve = situation.fitness { isCandidate = true }
    // In a cloud, a cut-off node must not be a candidate, as it would take the address from a working holder.
    if isStranded { isCandidate = asksLink && now >= quietUntil }
    let inheritsAddress: Bool = mayInherit && situation.isInherited
    mayInherit = false
    if inheritsAddress {
      if isCandidate, holder == nil { return take(because: "the previous process held it", at: now, into: &effects) }
      effects.append(.remove)
    }
    if let holder {
      predecessor = (holder.name, now)
      heir = nil
      guard asksLink, holder.state == .suspect else {
        probing = nil
        return
      }
    }
    let former = situation.peers.first { $0.name == predecessor?.name }
    // The former holder removed the address before publishing the handover, and named exactly one successor.
    if isCandidate, isHandoverFresh, let former, former.vipClaim.heir == local {
      return take(because: "\(former.name) has handed it over", at: now, into: &effects)
    }
    guard isCandidate, isFirst(after: former), !awaitsReload(of: former, at: now) else {
      probing = nil
      return
    }
    var round = probing ?? Probing(since: now, nextAt: now)
    if now >= round.nextAt {
      // Where probes do not work, the candidate instead waits until gossip would have shown a holder.
      let hasGathered = situation.isInformed && (former != nil || now - round.since >= ElectionLimits.gathering)
      let sparesSuspectedHolder = holder != nil && now - round.since < ElectionLimits.suspicion
      let isUnanswered: Bool = round.unanswered >= ElectionLimits.probes
      let isFree: Bool = asksLink ? isUnanswered && !sparesSuspectedHolder : hasGathered
      if isFree {
        let reason = former.map {
          $0.state.isLive && holder == nil
            ? "\($0.name) has given it up" : "\($0.name) \(MemberState.phrase(for: $0.state.description))"
        }
        return take(because: reason ?? "nobody held it", at: now, into: &effects)
      }
      round.unanswered += 1
      round.nextAt = now + ElectionLimits.probeGap
      if asksLink { effects.append(.send(.probe)) }
    }
    probing = round
  }

  private var isHandoverFresh: Bool { predecessor.map { steppedAt - $0.seenAt < ElectionLimits.stall } ?? false }

  private func isFirst(after former: Peer?) -> Bool {
    let others = situation.peers.filter { $0.state.isLive && $0.vipClaim.isCandidate }
    // Give the named successor a moment to take the address before the usual order applies.
    if isHandoverFresh, others.contains(where: { $0.name == (former?.vipClaim.heir ?? heir) }) { return false }
    return first(of: others.map { ($0.name, $0.vipClaim.phase == .ready) } + [(local, situation.fitness == .ready)]) == local
  }

  /// Whether to wait for a reloading holder. Without network probes, a reload looks the same as a crash.
  private func awaitsReload(of former: Peer?, at now: Instant) -> Bool {
    guard !asksLink, former?.vipClaim.phase == .reloading, let predecessor else { return false }
    return now - predecessor.seenAt < ElectionLimits.lifeInReload
  }

  private mutating func nextClaim() -> UInt64 {
    highestClaim = min(highestClaim + 1, ElectionLimits.claimMax)
    return highestClaim
  }

  private mutating func take(because reason: String, at now: Instant, into effects: inout [Effect]) {
    let claim = nextClaim()
    probing = nil
    predecessor = nil
    heir = nil
    tenure = Tenure(claim: claim, renewedAt: now)
    effects += [.add(life: ElectionLimits.life), .acquired(claim: claim, because: reason)]
    if asksLink { announce(at: now, into: &effects) }
  }
}
