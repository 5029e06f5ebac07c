import Primitives

/// Elections (Raft thesis §3.4), pre-vote (§9.6) and leader stickiness (§4.2.3, §6.4.1).
extension Raft {
  /// Asks whether an election could be won, without raising the term: a server that was cut off disturbs nobody.
  mutating func startPreVote(at now: Instant, into effects: inout [RaftEffect]) {
    guard isPromotable, let next = term.next else {
      return follow(nil, at: now, into: &effects)
    }
    leaveState(into: &effects)
    let campaign = Campaign(votes: [local: true], electionDeadline: electionDeadline(after: now))
    state = .preCandidate(campaign)
    if isWon(campaign) { return startElection(forced: false, at: now, into: &effects) }
    for voter in otherVoters { send(.preVote(last: log.last), to: voter, term: next, into: &effects) }
  }

  mutating func startElection(forced: Bool, at now: Instant, into effects: inout [RaftEffect]) {
    guard isPromotable, let next = term.next else { return follow(nil, at: now, into: &effects) }
    leaveState(into: &effects)
    if log.last.index == .zero { isFounder = true }
    setTerm(next, vote: local)
    let campaign = Campaign(votes: [local: true], electionDeadline: electionDeadline(after: now))
    state = .candidate(campaign)
    if isWon(campaign) { return lead(at: now, into: &effects) }
    for voter in otherVoters { send(.vote(last: log.last, forced: forced), to: voter, into: &effects) }
  }

  private func isWon(_ campaign: Campaign) -> Bool {
    configuration.voters.count { campaign.votes[$0] == true } >= votesNeeded
  }
  private func isLost(_ campaign: Campaign) -> Bool {
    configuration.voters.count { campaign.votes[$0] != false } < votesNeeded
  }

  /// The first leader needs the votes of all initial voters. Servers that lost their disks also think that the cluster is new,
  /// and a majority of them could otherwise start a second history.
  private var votesNeeded: Int {
    log.last.index == .zero && !mutated(.beginAnew) ? configuration.voters.count : configuration.quorum
  }

  mutating func receivePreVoteReply(_ granted: Bool, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]) {
    guard case .preCandidate(var campaign) = state, configuration.isVoter(peer), campaign.votes[peer] == nil else {
      return
    }
    campaign.votes[peer] = granted
    state = .preCandidate(campaign)
    if isWon(campaign) {
      startElection(forced: false, at: now, into: &effects)
    } else if isLost(campaign) {
      follow(nil, at: now, into: &effects)
    }
  }

  mutating func receiveVoteReply(_ granted: Bool, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]) {
    guard case .candidate(var campaign) = state, configuration.isVoter(peer), campaign.votes[peer] == nil else { return }
    campaign.votes[peer] = granted
    state = .candidate(campaign)
    if isWon(campaign) {
      lead(at: now, into: &effects)
    } else if isLost(campaign) {
      follow(nil, at: now, into: &effects)
    }
  }

  /// Responds to a pre-vote without changing any state, not even the election timer.
  mutating func receivePreVote(last: LogPosition, term asked: Term, from peer: NodeName, into effects: inout [RaftEffect]) {
    let granted = asked > term && isUpToDate(last) && isWhole
    // A refusal carries this server's own term, so that a candidate behind learns of it.
    send(.preVoteReply(granted: granted), to: peer, term: granted ? asked : term, into: &effects)
  }

  /// Whether a candidate's log has everything that this server may have acknowledged.
  ///
  /// A server without a log may have lost its disk, so it votes only for a cluster's first leader, and only while it knows of no
  /// history. All initial voters must cast that vote, and it marks them as founders. A founder uses the normal rule even without
  /// a log, so that a successor can be elected if the first leader dies before replicating an entry.
  private func isUpToDate(_ last: LogPosition) -> Bool {
    if mutated(.voteForWhoLacksEntries) { return true }
    guard log.isNotAhead(of: last) else { return false }
    if log.last.index > .zero || mutated(.beginAnew) { return true }
    return last.index == .zero ? !knowsHistory : isFounder
  }

  mutating func receiveVote(last: LogPosition, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]) {
    let isFree = mutated(.voteTwice) || vote == peer || (vote == nil && knownLeader == nil)
    guard isFree && isUpToDate(last) && isWhole else {
      return send(.voteReply(granted: false), to: peer, into: &effects)
    }
    if vote == nil {
      if last.index == .zero { isFounder = true }
      setTerm(term, vote: peer)
    }
    if case .follower(var follower) = state {
      follower.electionDeadline = electionDeadline(after: now)
      state = .follower(follower)
    }
    send(.voteReply(granted: true), to: peer, into: &effects)
  }

  /// Starts an election at the leader's request. Pre-vote is skipped, since the leader is handing over.
  mutating func receiveTimeoutNow(from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]) {
    guard case .follower(let follower) = state, follower.leader == peer else { return }
    startElection(forced: true, at: now, into: &effects)
  }

  /// True while a leader was heard so recently that nobody else may have a reason to replace it.
  func isStickingToLeader(at now: Instant) -> Bool {
    switch state {
    case .leader: true
    case .follower(let follower): now < follower.stickyUntil
    case .preCandidate, .candidate, .stopped: false
    }
  }

  /// The leader of this term, as far as this server knows.
  public var knownLeader: NodeName? {
    switch state {
    case .leader: local
    case .follower(let follower): follower.leader
    case .preCandidate, .candidate, .stopped: nil
    }
  }

  /// Becomes a follower in the current term, of `leader` when it is known.
  mutating func follow(_ leader: NodeName?, at now: Instant, into effects: inout [RaftEffect]) {
    if case .follower(let follower) = state, follower.leader == leader, leader != nil { return }
    leaveState(into: &effects)
    state = .follower(Follower(leader: leader, electionDeadline: electionDeadline(after: now)))
    if leader != nil { effects.append(.leaderChanged(leader, term)) }
  }

  /// Records that a message arrived from the leader.
  mutating func heardLeader(at now: Instant) {
    guard case .follower(var follower) = state else { return }
    follower.stickyUntil = now + settings.electionTimeout.lowerBound
    follower.electionDeadline = electionDeadline(after: now)
    state = .follower(follower)
  }

  /// Emits the effects of leaving the current state: losing the known leader, or leadership and its pending requests.
  mutating func leaveState(into effects: inout [RaftEffect]) {
    switch state {
    case .leader(let leader):
      flush(into: &effects)
      effects.append(.steppedDown(term))
      effects.append(.leaderChanged(nil, term))
      for read in leader.reads { effects.append(.rejected(read.token, .notLeader(hint: nil))) }
    case .follower(let follower):
      if follower.leader != nil { effects.append(.leaderChanged(nil, term)) }
    case .preCandidate, .candidate, .stopped: break
    }
  }

  mutating func peerUnreachable(_ peer: NodeName, at now: Instant) {
    switch state {
    case .follower(var follower) where follower.leader == peer:
      follower.stickyUntil = .zero
      follower.electionDeadline = min(follower.electionDeadline, now + generator.duration(in: settings.lostLeaderDelay))
      state = .follower(follower)
    case .leader(var leader):
      leader.progress[peer]?.lost()
      state = .leader(leader)
    default: break
    }
  }
}
