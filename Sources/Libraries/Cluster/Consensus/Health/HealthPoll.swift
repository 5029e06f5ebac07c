import Primitives

/// Gives every node the leader's view of the cluster. The leader polls all running members, each responds with a report, and the
/// next poll carries the results. A node that receives no poll queries the voters.
public struct HealthPoll: Sendable {
  /// What the node knows at the moment of an input.
  public struct Situation: Sendable {
    /// The Raft status, including the leader and voters that the node knows of as an observer.
    public var raft: RaftStatus
    public var state: ControlState
    public var recent: RecentEntries
    public var report: MemberReport
    /// The other members that run according to gossip, sorted.
    public var live: [NodeName]
    public var refusals: [Refusal] = []
    /// Whether the Raft log, or its snapshot, covers the last entry that was applied to the state (`Raft.covers`).
    public var logCoversState: Bool = true
    /// The grace period for CPU overload only, because health polls never wait for a disk.
    public var gracePeriod: Duration = .zero

    public init(raft: RaftStatus, state: ControlState, recent: RecentEntries, report: MemberReport, live: [NodeName]) {
      self.raft = raft
      self.state = state
      self.recent = recent
      self.report = report
      self.live = live
    }

    var memberTimeout: Duration { HealthLimits.memberTimeout + gracePeriod }
    var outageTimeout: Duration { HealthLimits.outageTimeout + gracePeriod }
    var freshness: Duration { HealthLimits.freshness + gracePeriod }
  }

  public enum Input: Sendable {
    case tick
    case received(HealthPollMessage, from: NodeName)
  }

  public enum Effect: Sendable, Equatable {
    case send(HealthPollMessage, to: [NodeName])
    /// This node's history has diverged, so it must install the named leader's state. A leader names itself if its log has lost
    /// entries that were applied to its state.
    case takeState(of: NodeName)
    case transferLeadership(to: NodeName)
  }

  /// When to feed `tick` next. Feed one also when the leader changes.
  public private(set) var nextDeadline: Instant
  /// How long the cluster had been unable to commit as of `lastInputAt`, as far as this node knows.
  private var unwritable: Duration = .zero
  private var lastInputAt: Instant
  private var lastPoll: (leader: NodeName, result: PollResult, at: Instant)?
  private var answers: [NodeName: (answer: HealthPollMessage.Answer, at: Instant)] = [:]
  /// The voters that receive no poll and have therefore asked this node, with the time of their last question.
  private var askers: [NodeName: Instant] = [:]
  /// Nil unless this node leads and has begun to poll.
  private var responses: PollResponses?
  private var nextHandover: Instant = .zero

  public init(at now: Instant) {
    nextDeadline = now
    lastInputAt = now
  }

  public mutating func handle(_ input: Input, in situation: Situation, at now: Instant, into effects: inout [Effect]) {
    unwritable += now - lastInputAt
    lastInputAt = now
    let leadsInSameTerm: Bool = situation.raft.state == .leader && responses?.term == situation.raft.term
    // A leader that was itself paused could not receive responses, so do not blame the members for the silence.
    let wasPaused: Bool = now - nextDeadline > situation.freshness
    if !leadsInSameTerm || wasPaused { responses = nil }
    switch input {
    case .tick: tick(situation, at: now, into: &effects)
    case .received(.call(let result, let age), let peer):
      if peer == situation.raft.leader { hear(result, aged: age, from: peer, situation, at: now) }
      effects.append(.send(.answer(answer(situation, at: now)), to: [peer]))
    case .received(.ask, let peer):
      if situation.raft.configuration.isVoter(peer) { askers[peer] = now }
      // Spare a node that has just found this leader from reporting an outage while it waits for the next poll.
      if let lastPoll, responses != nil, lastPoll.leader == situation.raft.local, unwritable < situation.freshness {
        effects.append(.send(.call(lastPoll.result, age: unwritable), to: [peer]))
      }
      effects.append(.send(.answer(answer(situation, at: now)), to: [peer]))
    case .received(.answer(let answer), let peer):
      responses?.note(answer.report, of: peer, situation, at: now)
      if !situation.state.rights.isWorker(peer) { answers[peer] = (answer, now) }
    case .received(.diverged(let head), let peer):
      // The message may refer to a state that this node has since discarded.
      if situation.recent.digest(at: head.index) == head.digest { effects.append(.takeState(of: peer)) }
    }
  }

  public func health(in situation: Situation, at now: Instant) -> ClusterHealth {
    var health = ClusterHealth()
    let duration = unwritable + (now - lastInputAt)
    if let lastPoll, now - lastPoll.at < situation.memberTimeout {
      health.pollResult = lastPoll.result
    } else {
      health.pollResult.refusals = situation.refusals
    }
    guard duration >= situation.outageTimeout, !mutated(.quorumByGossip) else { return health }
    let voters = situation.raft.configuration.voters
    var reports = answers.mapValues(\.answer.report)
    reports[situation.raft.local] = situation.report
    let leader = voters.compactMap { answers[$0]?.answer.leader }.first { $0 != situation.raft.local }
    health.outage = ClusterHealth.Outage(
      duration: duration, leaderElsewhere: leader, reports: reports.filter { voters.contains($0.key) })
    return health
  }

  /// The time that the latest write took on the slowest of these voters.
  public func slowestSync(among voters: [NodeName]) -> Duration {
    voters.compactMap { answers[$0]?.answer.report.sync }.max() ?? .zero
  }

  /// A leader polls the members. Any other node asks the voters if no poll has shown a recent commit.
  private mutating func tick(_ situation: Situation, at now: Instant, into effects: inout [Effect]) {
    nextDeadline = now + HealthLimits.callInterval * (situation.live.count < HealthLimits.smallClusterMax ? 1 : 2)
    if unwritable < situation.outageTimeout { nextDeadline = min(nextDeadline, now + (situation.outageTimeout - unwritable)) }
    answers = answers.filter { now - $0.value.at < situation.freshness }
    askers = askers.filter { now - $0.value < situation.freshness }
    if situation.raft.state == .leader { return call(situation, at: now, into: &effects) }
    guard unwritable >= situation.freshness else { return }
    effects.append(.send(.ask, to: situation.raft.configuration.voters.filter(situation.live.contains)))
  }

  /// The leader's round: judges the members, sends them the result, and hands the leadership over if another voter is fitter.
  private mutating func call(_ situation: Situation, at now: Instant, into effects: inout [Effect]) {
    var responses = responses ?? PollResponses(term: situation.raft.term, at: now)
    defer { self.responses = responses }
    let local = situation.raft.local
    let isConfirmedByMajority: Bool = situation.raft.confirmedAt != nil
    let logLacksAppliedEntries: Bool = !situation.logCoversState && situation.state.applied.term <= situation.raft.term
    if isConfirmedByMajority, logLacksAppliedEntries {
      effects.append(.takeState(of: local))
    }
    let age = responses.timeWithoutCommit(situation, at: now)
    // A leader that is new or was paused has no recent commit yet. Announcing that would raise an outage that is already over.
    let hasRecentCommit: Bool = age.map { $0 < situation.freshness } ?? false
    if !hasRecentCommit, now - responses.since < HealthLimits.callInterval {
      nextDeadline = now + HealthLimits.firstCallInterval
      return
    }
    var result = PollResult()
    result.revision = situation.state.revision.number
    result.members = responses.review(situation, at: now, into: &effects)
    result.refusals = situation.refusals
    // Add the cloned nodes that the members have refused.
    for copy in answers.sorted(by: { $0.key < $1.key }).flatMap(\.value.answer.copies)
    where !result.refusals.contains(where: { $0.node == copy.node && $0.host == copy.host }) {
      result.refusals.append(copy)
    }
    // A leader that has committed nothing cannot report the age of its last commit, as it may have just started.
    guard let age else { return effects.append(.send(.ask, to: situation.live)) }
    hear(result, aged: age, from: local, situation, at: now)
    effects.append(.send(.call(result, age: age), to: situation.live))
    // A leader with a stalled disk hands over. Heartbeats need no disk, so nobody would replace it before the next change hangs.
    if case .stalled? = situation.report.fault,
      let voter = situation.raft.configuration.voters.first(where: { result[$0]?.isFit == true && answers[$0] != nil })
    {
      effects.append(.transferLeadership(to: voter))
    } else if now >= nextHandover, let voter = betterConnectedVoter(result, situation, at: now) {
      nextHandover = now + HealthLimits.handoverPause
      effects.append(.transferLeadership(to: voter))
    }
  }

  /// Returns a voter that is reachable from all the voters that cannot reach this leader.
  private func betterConnectedVoter(_ result: PollResult, _ situation: Situation, at now: Instant) -> NodeName? {
    let voters = situation.raft.configuration.voters
    let cutOff = Set(voters.filter { result[$0]?.trouble == .cutOff })
    // On a slow line, the polls wait behind the entries that a voter has missed. Another leader would send the same entries.
    let heardByRaft: [NodeName] = situation.raft.followers.filter { now - $0.heardAt < situation.freshness }.map(\.name)
    guard !cutOff.isSubset(of: heardByRaft) else { return nil }
    return voters.first { result[$0]?.isFit == true && cutOff.isSubset(of: answers[$0]?.answer.askers ?? []) }
  }

  private mutating func hear(
    _ result: PollResult, aged age: Duration, from leader: NodeName, _ situation: Situation, at now: Instant
  ) {
    unwritable = age
    if age < situation.freshness { lastPoll = (leader, result, now) }
  }

  private func answer(_ situation: Situation, at now: Instant) -> HealthPollMessage.Answer {
    HealthPollMessage.Answer(
      report: situation.report, leader: unwritable < situation.freshness ? lastPoll?.leader : nil, askers: askers.keys.sorted(),
      copies: situation.refusals.filter { $0.kind == .copy })
  }
}
