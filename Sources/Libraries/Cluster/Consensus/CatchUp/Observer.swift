import Primitives

/// Keeps the control state up to date on a node that is not a Raft member, like a ZooKeeper observer.
///
/// Voters announce their log index and the digest of the history up to that index. The observer pulls the missing entries from
/// any peer and applies them to a copy of its state. It accepts the entries only if the copy's digest matches the announced
/// one. It accepts a full state only from a voter.
///
/// If the voters were replaced while this node was down, the node does not trust the new voters' announcements. It asks the
/// former voters instead, whose logs name their successors. If all of those are down, see `believesUnknownLeader`.
public struct Observer: Sendable, Equatable {
  public enum Input: Sendable, Equatable {
    case tick
    /// Live members besides this node, sorted.
    case peers([NodeName])
    case received(CatchUpMessage, from: NodeName)
    /// The named leader reports that this node's history has diverged from its own.
    case diverged(from: NodeName)
  }

  public enum Effect: Sendable, Equatable {
    case send(CatchUpMessage, to: NodeName)
    /// Committed entries that follow on the present state.
    case apply([LogEntry])
    /// Replaces the current state. `diverged` is true if the current state is not an ancestor of the new one.
    case install(ControlState, diverged: Bool)
    /// The peer sent entries that do not match the voters' history.
    case distrusted(NodeName)
  }

  /// A fetch of entries that is under way.
  private struct Pull: Sendable, Equatable {
    let peer: NodeName
    /// The target fixed at the pull's start. Chasing a growing log would apply nothing until writes stop.
    let goal: CatchUpMessage.Head
    var until: Instant
    /// The state with the pulled entries applied, not yet verified against the voters' digest.
    var trial: ControlState
    var entries: [LogEntry] = []
    var bytes = 0
  }

  /// A fetch of a voter's whole state that is under way.
  private struct Transfer: Sendable, Equatable {
    let voter: NodeName
    var until: Instant
    var index: LogIndex?
    var total = 0
    /// Installs the state even if it is older than or equal to this node's, whose log must then be discarded.
    var isForced: Bool = false
    var bytes: [UInt8] = []
  }

  public let local: NodeName
  /// The peers that this node stays connected to, or nil if it connects to all.
  public var linked: [NodeName]?
  /// Extra time added to timeouts under CPU overload, because a response that arrives too late is wasted work.
  public var gracePeriod: Duration = .zero
  /// Raft is bringing this node up to date, so a pull would send the same data over the same link again.
  public var isFedByRaft: Bool = false
  /// How often the timeout was doubled, which each expiry does: over a slow link a response is late, and asking again queues a copy.
  private var doublings: Int = 0
  private var timeout: Duration { Self.timeout * (1 << min(doublings, Self.doublingsMax)) + gracePeriod }
  private var generator: SeededGenerator
  private var peers: [NodeName] = []
  /// The highest log position that a voter has reported, and that voter.
  private var target: (head: CatchUpMessage.Head, voter: NodeName)? {
    get { targetHead.flatMap { head in targetVoter.map { (head, $0) } } }
    set {
      targetHead = newValue?.head
      targetVoter = newValue?.voter
    }
  }
  private var targetHead: CatchUpMessage.Head?
  private var targetVoter: NodeName?
  /// Only a leader can make this node discard its history. Otherwise two voters querying each other would swap theirs.
  private var isTargetOfLeader: Bool = false
  private var pull: Pull?
  private var transfer: Transfer?
  private var distrusted: [NodeName: Instant] = [:]
  /// When the voters may next be queried for their log positions.
  private var nextQuestion = Instant.zero
  /// When a trusted node last reported its log position.
  private var heardAt = Instant.zero

  public static let timeout: Duration = .seconds(2)
  /// Up to 32 s, in which the largest entry passes a link of 0.6 Mbit/s.
  private static let doublingsMax: Int = 4
  /// The voters are queried after this much silence: more than two announcement intervals of an idle leader.
  public static let silence: Duration = .seconds(7)
  static let distrustTime: Duration = .seconds(60)
  /// The most nodes queried at once, which equals the maximum number of voters.
  static let askedAtOnce = 7

  public init(local: NodeName, seed: UInt64) {
    self.local = local
    generator = SeededGenerator(seed: seed)
  }

  /// - Parameter state: this node's control state now.
  /// - Parameter believesAnyone: true on a node that has no state yet and so knows no voter: it believes the members it has
  ///   authenticated.
  public mutating func handle(
    _ input: Input, state: ControlState, voters: [NodeName], believesAnyone: Bool, at now: Instant,
    into effects: inout [Effect]
  ) {
    var state: ControlState = state
    if isFedByRaft {
      pull = nil
      if transfer?.isForced != true { transfer = nil }
    }
    switch input {
    case .tick:
      if now - heardAt > Self.silence + gracePeriod { ask(believesAnyone ? nearPeers : voters, at: now, into: &effects) }
    case .peers(let live):
      let formerPeers: [NodeName] = exchange(&peers, with: live)
      func isLost(_ peer: NodeName?) -> Bool { peer.map { formerPeers.contains($0) && !live.contains($0) } ?? false }
      if isLost(pull?.peer) || isLost(transfer?.voter) { doublings = 0 }
      if isLost(pull?.peer) { pull = nil }
      if isLost(transfer?.voter) { transfer = nil }
      // Drop a lost voter's target, because its successor will announce the log position.
      if isLost(targetVoter), pull == nil { target = nil }
    case .diverged(let leader):
      guard transfer?.isForced != true else { break }
      pull = nil
      transfer = Transfer(voter: leader, until: now + timeout, isForced: true)
      effects.append(.send(.pullState(at: nil, offset: 0), to: leader))
    case .received(.head(let head), let peer), .received(.reached(let head), let peer):
      if believesAnyone || voters.contains(peer) {
        heardAt = now
        if head.index > (targetHead?.index ?? .zero) {
          target = (head, peer)
          // Only a leader sends `head`, whereas any node answers with `reached`.
          isTargetOfLeader = input == .received(.head(head), from: peer)
          if mutated(.noHashForVoters), voters.contains(local) { isTargetOfLeader = false }
        }
      } else if head.index > state.applied.index {
        ask(voters, at: now, into: &effects)
      }
    case .received(.entries(let entries, let after), let peer):
      take(entries, after: after, from: peer, &state, at: now, into: &effects)
    case .received(.unavailable(let after), let peer):
      guard let pull, pull.peer == peer, pull.trial.applied.index == after else { break }
      self.pull = nil
      beginTransfer(at: now, into: &effects)
    case .received(.state(let piece), let peer): take(piece, from: peer, state, at: now, into: &effects)
    case .received(.pull, _), .received(.pullState, _), .received(.askHead, _): break
    }
    expire(at: now)
    // A target that is reached is dropped. One with another history at the same index stays, and leads to a transfer.
    if let target, target.head.index <= state.applied.index, !isDiverged(state, target.head) { self.target = nil }
    advance(state, at: now, into: &effects)
  }

  /// The trusted voters, normally those of the applied state. If that lists only this node but its log has more voters, it went
  /// down while the cluster was growing, and the log's voters are used.
  public func voters(applied: [NodeName], logged: @autoclosure () -> [NodeName]) -> [NodeName] {
    applied == [local] ? logged() : applied
  }

  /// Whether to trust a leader that is not a known voter. That requires all known voters to be down, as they may have been
  /// replaced while this node was offline. A sole voter is its own leader.
  public func believesUnknownLeader(voters: [NodeName]) -> Bool { voters != [local] && !voters.contains(where: peers.contains) }

  /// Queries the trusted nodes for their log positions, when none has reported or another node claims newer entries.
  private mutating func ask(_ others: [NodeName], at now: Instant, into effects: inout [Effect]) {
    guard now >= nextQuestion else { return }
    nextQuestion = now + Self.timeout / 2
    var live = others.filter { peers.contains($0) }
    generator.shuffle(&live)
    for peer in live.prefix(Self.askedAtOnce) { effects.append(.send(.askHead, to: peer)) }
  }

  /// Compares histories only at the same index, because Raft may have advanced the state beyond the pull.
  private func isDiverged(_ state: ControlState, _ head: CatchUpMessage.Head) -> Bool {
    state.applied.index == head.index && state.history != head.digest
  }

  public var nextDeadline: Instant { min(pull?.until ?? .distantFuture, transfer?.until ?? .distantFuture) }

  private mutating func expire(at now: Instant) {
    if let pull, now >= pull.until {
      // A timeout is not proof of bad data, but send the next attempt to the voter itself.
      distrusted[pull.peer] = now + Self.timeout
      self.pull = nil
      doublings += 1
    }
    if let transfer, now >= transfer.until {
      self.transfer = nil
      doublings += 1
    }
    distrusted = distrusted.filter { $0.value > now }
  }

  /// Starts to fetch what is missing up to the target: entries if few enough are missing, and otherwise the whole state.
  private mutating func advance(_ state: ControlState, at now: Instant, into effects: inout [Effect]) {
    guard let target, pull == nil, transfer == nil, !isFedByRaft, !mutated(.neverPull) else { return }
    let gap = target.head.index.distance(from: state.applied.index)
    guard gap > 0, gap <= RaftLimits.recentEntriesMax else { return beginTransfer(at: now, into: &effects) }
    // A node without state pulls from a voter. Its neighbours may also be new, and it needs the log to connect to them.
    let peer = state.hasHistory ? source(target.voter) : target.voter
    pull = Pull(peer: peer, goal: target.head, until: now + timeout, trial: state)
    effects.append(.send(.pull(after: state.head, through: target.head.index), to: peer))
  }

  private var nearPeers: [NodeName] {
    guard let near = linked?.filter(peers.contains), !near.isEmpty else { return peers }
    return near
  }

  /// Picks the node to pull from: the voter, or in a large cluster a neighbour for half of the pulls, to spread the load.
  private mutating func source(_ voter: NodeName) -> NodeName {
    guard peers.count > 16, generator.chance(0.5) else { return voter }
    let others = nearPeers.filter { distrusted[$0] == nil }
    return others.isEmpty ? voter : others[generator.index(below: others.count)]
  }

  // MARK: Entries

  /// Verifies pulled entries. Once they reach the goal, it emits them as an effect and advances `state` to the result.
  private mutating func take(
    _ entries: [LogEntry], after: LogIndex, from peer: NodeName, _ state: inout ControlState, at now: Instant,
    into effects: inout [Effect]
  ) {
    guard var pull, pull.peer == peer, pull.trial.applied.index == after, let target else { return }
    self.pull = nil
    guard !entries.isEmpty else {
      if peer != target.voter { distrusted[peer] = now + Self.timeout }
      return
    }
    for entry in entries.prefix(while: { $0.index <= pull.goal.index }) {
      guard (try? pull.trial.apply(entry)) != nil else { return distrust(peer, at: now, into: &effects) }
      pull.entries.append(entry)
      pull.bytes += entry.cost
    }
    guard pull.trial.applied.index >= pull.goal.index else {
      guard pull.bytes <= RaftLimits.recentBytesMax else { return beginTransfer(at: now, into: &effects) }
      pull.until = now + timeout
      effects.append(.send(.pull(after: pull.trial.head, through: pull.goal.index), to: peer))
      self.pull = pull
      return
    }
    guard pull.trial.history == pull.goal.digest else { return distrust(peer, at: now, into: &effects) }
    doublings = 0
    // Skip entries that Raft has applied meanwhile, which happens if this node has just become a learner.
    let unapplied = pull.entries.filter { $0.index > state.applied.index }
    guard unapplied.first?.index == state.applied.index.next else { return }
    effects.append(.apply(unapplied))
    state = pull.trial
  }

  private mutating func distrust(_ peer: NodeName, at now: Instant, into effects: inout [Effect]) {
    effects.append(.distrusted(peer))
    distrusted[peer] = now + Self.distrustTime
    // If the voter's own entries do not yield its digest, only its full state can show where the histories diverge.
    if peer == targetVoter { beginTransfer(at: now, into: &effects) }
  }

  // MARK: States

  private mutating func beginTransfer(at now: Instant, into effects: inout [Effect]) {
    guard let voter = targetVoter, transfer == nil else { return }
    transfer = Transfer(voter: voter, until: now + timeout)
    effects.append(.send(.pullState(at: nil, offset: 0), to: voter))
  }

  /// Adds a chunk to the transfer and asks for the next. Once the state is complete, installs it if it is newer than this
  /// node's. A state with another history is installed only if it comes from the leader and outranks this node's.
  private mutating func take(
    _ piece: CatchUpMessage.StatePiece, from peer: NodeName, _ state: ControlState, at now: Instant,
    into effects: inout [Effect]
  ) {
    guard var transfer, transfer.voter == peer else { return }
    if transfer.index != piece.index {
      // This is the first chunk, or the voter has begun again with another snapshot.
      guard piece.offset == 0 else { return }
      transfer = Transfer(voter: peer, until: now, index: piece.index, total: piece.total, isForced: transfer.isForced)
    }
    guard piece.total == transfer.total, piece.offset == transfer.bytes.count, piece.total <= RaftLimits.snapshotBytesMax
    else { return }
    transfer.bytes += piece.bytes
    transfer.until = now + timeout
    guard transfer.bytes.count == transfer.total else {
      self.transfer = transfer
      if !piece.bytes.isEmpty {
        effects.append(.send(.pullState(at: piece.index, offset: transfer.bytes.count), to: peer))
      }
      return
    }
    let isOfLeader = transfer.isForced || (isTargetOfLeader && peer == targetVoter)
    self.transfer = nil
    target = nil
    doublings = 0
    guard let arrived = try? ControlState(restoring: transfer.bytes) else {
      return effects.append(.distrusted(peer))
    }
    // Raft may have advanced the state during the transfer, and committed entries must never be rolled back.
    let isBehind = arrived.applied.index < state.applied.index
    let bringsChange = !isBehind && arrived.head != state.head
    guard transfer.isForced || bringsChange else { return }
    let hasDiverged = transfer.isForced || !arrived.continues(state)
    let mayInstall = !hasDiverged || (isOfLeader && arrived.outranks(state))
    effects.append(mayInstall ? .install(arrived, diverged: hasDiverged) : .distrusted(peer))
  }
}
