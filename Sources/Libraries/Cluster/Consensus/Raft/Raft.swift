import Primitives

/// One server of a Raft cluster: leader election with pre-vote and check-quorum, log replication, linearizable reads,
/// leadership transfer, snapshots, learners and single-server membership changes.
///
/// A pure state machine after Diego Ongaro's thesis *Consensus: Bridging Theory and Practice* (2014). Feed it inputs with
/// the time on a monotonic clock, carry out the effects in order, and feed `tick` at `nextDeadline`.
public struct Raft: Sendable, Equatable {
  public let local: NodeName
  public let cluster: ClusterTag
  public let settings: RaftSettings
  /// Extra time for the election and check-quorum timeouts under CPU overload or slow disks. It does not extend the leader lease.
  public var gracePeriod: Duration = .zero
  public internal(set) var term: Term
  /// Whom this server voted for in `term`.
  public internal(set) var vote: NodeName?
  /// Entries up to this index are committed and have been passed to the state machine.
  public internal(set) var commitIndex: LogIndex
  var log: RaftLog
  var state: State
  var generator: SeededGenerator
  /// This and `newcomerSince` guard against a lost disk. `HardState` describes both.
  var isFounder: Bool
  var newcomerSince: Term?
  /// Whether this node learnt as an observer that the cluster has a history, so that it never bootstraps another.
  var knowsHistory = false
  /// This server neither votes nor campaigns until its log is as up to date as this position. Its disk lost acknowledged entries
  /// on which a majority may have relied.
  public internal(set) var healUntil: LogPosition?
  /// The terms that this server has entered since it last saw a leader commit an entry of its own.
  var termsWithoutCommit: Int = 0
  /// The partly received snapshot. It outlasts a change of role, because a slow link also delays the heartbeats that keep this
  /// server a follower.
  var arrivingSnapshot: ArrivingSnapshot?
  /// Changes since the last `persist` effect; empty between calls of `handle`.
  var pending = Persistence()

  /// This server's Raft role in the current term, with the state specific to that role.
  enum State: Sendable, Equatable {
    case follower(Follower)
    case preCandidate(Campaign)
    case candidate(Campaign)
    case leader(Leader)
    case stopped
  }

  struct Follower: Sendable, Equatable {
    var leader: NodeName?
    /// Candidates are ignored until this time, because a leader was heard recently, or may have been before a restart.
    var stickyUntil: Instant = .zero
    var electionDeadline: Instant
    /// The log matches this leader's up to here, as its appends showed. The leader's record from before this server's restart
    /// proves nothing, as the disk may have been rolled back.
    var agreed = LogIndex.zero
  }

  struct Campaign: Sendable, Equatable {
    /// First answers only: a voter's second one does not count (security: duplicate votes).
    var votes: [NodeName: Bool]
    var electionDeadline: Instant
  }

  /// Starts as a follower. `configuration` is the bootstrap membership, used until the log or a snapshot has one: identical on
  /// all initial voters, and empty on later nodes. The caller must restore `recovered.snapshot` into the state machine. Later
  /// entries arrive as `apply` once known to be committed.
  public init(
    local: NodeName, cluster: ClusterTag, recovered: RecoveredState, configuration: ClusterConfiguration,
    settings: RaftSettings = RaftSettings(), seed: UInt64, now: Instant
  ) {
    self.local = local
    self.cluster = cluster
    self.settings = settings
    term = recovered.hardState.term
    vote = recovered.hardState.vote
    isFounder = recovered.hardState.isFounder
    newcomerSince = recovered.hardState.newcomerSince
    commitIndex = recovered.snapshot?.position.index ?? .zero
    log = RaftLog(recovered: recovered, configuration: configuration)
    generator = SeededGenerator(seed: seed)
    healUntil = recovered.healUntil
    state = .stopped
    state = .follower(
      Follower(
        leader: nil, stickyUntil: now + settings.electionTimeout.lowerBound, electionDeadline: electionDeadline(after: now)))
  }

  /// Takes one input and appends what is to be done, in order.
  public mutating func handle(_ input: RaftInput, at now: Instant, into effects: inout [RaftEffect]) {
    if case .stopped = state { return refuse(input, into: &effects) }
    switch input {
    case .tick: tick(at: now, into: &effects)
    case .received(let message, let peer): receive(message, from: peer, at: now, into: &effects)
    case .propose(let proposals): propose(proposals, at: now, into: &effects)
    case .read(let token): read(token, at: now, into: &effects)
    case .changeConfiguration(let token, let change): changeConfiguration(token, change, at: now, into: &effects)
    case .transferLeadership(let target): transferLeadership(to: target, at: now, into: &effects)
    case .compact(let index, let state, let digest): compact(through: index, state, digest, into: &effects)
    case .peerUnreachable(let peer): peerUnreachable(peer, at: now)
    case .historyKnown: knowsHistory = true
    case .withdraw: if !mutated(.goOnWithoutRoom) { leaveConsensus(into: &effects) }
    }
    flush(into: &effects)
  }

  /// When to feed `tick` next.
  public var nextDeadline: Instant {
    switch state {
    case .follower(let follower): follower.electionDeadline
    case .preCandidate(let campaign), .candidate(let campaign): campaign.electionDeadline
    case .leader(let leader): leader.nextDeadline
    case .stopped: .distantFuture
    }
  }

  private mutating func tick(at now: Instant, into effects: inout [RaftEffect]) {
    switch state {
    case .follower(var follower):
      guard now >= follower.electionDeadline else { return }
      if isPromotable {
        startPreVote(at: now, into: &effects)
      } else {
        follower.electionDeadline = electionDeadline(after: now)
        state = .follower(follower)
      }
    case .preCandidate(let campaign), .candidate(let campaign):
      if now >= campaign.electionDeadline { startPreVote(at: now, into: &effects) }
    case .leader(let leader):
      tickLeader(leader, at: now, into: &effects)
    case .stopped: break
    }
  }

  /// Whether this server may stand for election.
  var isPromotable: Bool {
    guard configuration.isVoter(local), term.next != nil, isWhole else { return false }
    return log.last.index > .zero || !knowsHistory || mutated(.beginAnew)
  }
  /// Whether the log has every entry that this server ever acknowledged.
  var isWhole: Bool { (healUntil == nil && newcomerSince == nil) || mutated(.voteBeforeHealing) }
  var configuration: ClusterConfiguration { log.configuration.configuration }
  /// All voters except this server.
  var otherVoters: [NodeName] { configuration.voters.filter { $0 != local } }
  var peers: [NodeName] { configuration.members.filter { $0 != local } }

  mutating func electionDeadline(after now: Instant) -> Instant {
    let timeout: ClosedRange<Duration> = electionTimeout
    return now + generator.duration(in: (timeout.lowerBound + gracePeriod / 2)...(timeout.upperBound + gracePeriod))
  }

  /// The timeout doubles with each failed election after the first, which may be a split vote. Otherwise votes slower than the
  /// timeout would never count.
  var electionTimeout: ClosedRange<Duration> {
    if mutated(.fixedElectionTimeout) { return settings.electionTimeout }
    let factor: Int = 1 << min(max(0, termsWithoutCommit - 2), RaftLimits.electionDoublingsMax)
    return (settings.electionTimeout.lowerBound * factor)...(settings.electionTimeout.upperBound * factor)
  }

  /// Handles input on a stopped server, which rejects client requests and ignores everything else.
  private func refuse(_ input: RaftInput, into effects: inout [RaftEffect]) {
    switch input {
    case .propose(let proposals):
      for proposal in proposals { effects.append(.rejected(proposal.token, .notLeader(hint: nil))) }
    case .read(let token), .changeConfiguration(let token, _):
      effects.append(.rejected(token, .notLeader(hint: nil)))
    default: break
    }
  }

  // MARK: Effects

  /// Emits pending state changes for persistence, ahead of any effect that depends on them.
  mutating func flush(into effects: inout [RaftEffect]) {
    guard !pending.isEmpty else { return }
    effects.append(.persist(pending))
    pending = Persistence()
  }

  /// Sends the message after all pending state has been persisted.
  mutating func send(_ body: RaftMessage.Body, to peer: NodeName, term: Term? = nil, into effects: inout [RaftEffect]) {
    if !mutated(.promiseBeforeWriting) { flush(into: &effects) }
    effects.append(.send(RaftMessage(cluster: cluster, term: term ?? self.term, body: body), to: peer))
  }

  /// Sends before this leader's own entries are durable, which promises nothing about them (Raft thesis §10.2.1).
  mutating func sendAhead(_ body: RaftMessage.Body, to peer: NodeName, into effects: inout [RaftEffect]) {
    if pending.hardState != nil { flush(into: &effects) }
    effects.append(.send(RaftMessage(cluster: cluster, term: term, body: body), to: peer))
  }

  mutating func setTerm(_ term: Term, vote: NodeName?) {
    if term > self.term { termsWithoutCommit += 1 }
    self.term = term
    self.vote = vote
    keepHardState()
  }

  private mutating func keepHardState() {
    pending.hardState = HardState(term: term, vote: vote, isFounder: isFounder, newcomerSince: newcomerSince)
  }

  /// Called before the first entry. A non-founder without a log may have lost a disk with votes and acknowledgements, so it votes
  /// normally only once it has the leader's first committed entry, and thus all earlier commits.
  mutating func noteArrival() {
    guard log.last.index == .zero, !isFounder, newcomerSince == nil else { return }
    newcomerSince = term
    keepHardState()
  }

  /// Lets a new server vote once an entry of term `newcomerSince` or later has been committed.
  mutating func admit(decided: Term?) {
    guard let since = newcomerSince, let decided, decided >= since else { return }
    newcomerSince = nil
    keepHardState()
  }

  /// Handles a leader whose log contradicts locally committed entries, which means that a disk has lost durable data.
  mutating func diverge(from leader: NodeName, into effects: inout [RaftEffect]) {
    leaveConsensus(into: &effects)
    effects.append(.diverged(from: leader))
  }

  /// Stops taking part in Raft, because a server that cannot persist must not vote or acknowledge.
  private mutating func leaveConsensus(into effects: inout [RaftEffect]) {
    pending = Persistence()
    leaveState(into: &effects)
    state = .stopped
  }

  /// Gives committed entries to the state machine.
  mutating func advanceCommit(to index: LogIndex, into effects: inout [RaftEffect]) {
    let end = min(index, log.last.index)
    guard end > commitIndex else { return }
    let entries = log.entries(after: commitIndex, through: end)
    commitIndex = end
    if (arrivingSnapshot?.position.index ?? .zero) <= end { arrivingSnapshot = nil }
    if log.term(at: end) == term { termsWithoutCommit = 0 }
    admit(decided: log.term(at: end))
    flush(into: &effects)
    effects.append(.apply(entries))
  }
}
