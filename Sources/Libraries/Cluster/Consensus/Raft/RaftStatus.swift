import Primitives

/// What a Raft server knows of itself, for people and for decisions outside of it.
public struct RaftStatus: Sendable, Equatable {
  public enum State: String, Sendable, Codable { case follower, preCandidate, candidate, leader, learner, stopped }

  public let local: NodeName
  public let state: State
  public let term: Term
  public let leader: NodeName?
  public let commitIndex: LogIndex
  public let last: LogPosition
  public let snapshotIndex: LogIndex
  public let configuration: ClusterConfiguration
  /// On a leader: what it knows of every other member, in name order.
  public let followers: [Follower]
  /// On a leader: when it sent the latest heartbeat that a majority has answered. A sole voter needs none.
  public var confirmedAt: Instant?

  public struct Follower: Sendable, Equatable {
    public let name: NodeName
    public let match: LogIndex
    /// Heard since the last check of the quorum.
    public let isActive: Bool
    /// When it last answered, on the leader's clock.
    public let heardAt: Instant
    public let receivesSnapshot: Bool
  }
}

extension RaftStatus {
  /// The members, sorted, that have not responded to this leader for too long, although they may be alive with a full disk. They
  /// get no role, and receive log announcements like observers.
  public func absentMembers(at now: Instant, gracePeriod: Duration = .zero) -> [NodeName] {
    followers.filter { now - $0.heardAt > RaftLimits.memberSilence + gracePeriod }.map(\.name)
  }

  /// The status of an observer, with the members from the followed log and the leader from its announcements.
  public func following(leader: NodeName?, configuration: ClusterConfiguration) -> RaftStatus {
    RaftStatus(
      local: local, state: state, term: term, leader: leader, commitIndex: commitIndex, last: last,
      snapshotIndex: snapshotIndex,
      configuration: configuration, followers: followers, confirmedAt: confirmedAt)
  }
}

extension Raft {
  public var isLeader: Bool {
    if case .leader = state { true } else { false }
  }

  /// Whether the log has held no command yet. On a leader, that means that the cluster is new.
  public var hasNoCommands: Bool { log.hasNoCommands }

  /// On a leader, the index that the next entry will get.
  public var nextIndex: LogIndex { log.last.index.next }

  /// Whether the log has that entry, or a snapshot beyond it.
  public func covers(_ position: LogPosition) -> Bool {
    log.holds(position) || position.index < (log.snapshot?.position.index ?? .zero)
  }

  public var status: RaftStatus {
    RaftStatus(
      local: local, state: reportedState, term: term, leader: knownLeader, commitIndex: commitIndex, last: log.last,
      snapshotIndex: log.snapshot?.position.index ?? .zero, configuration: configuration, followers: followers,
      confirmedAt: confirmedAt)
  }

  private var confirmedAt: Instant? {
    guard case .leader(let leader) = state else { return nil }
    if configuration.voters == [local] { return .distantFuture }
    let round = confirmedRound(leader)
    return round == 0 ? nil : Instant(nanoseconds: round)
  }

  private var reportedState: RaftStatus.State {
    switch state {
    case .follower: configuration.isVoter(local) ? .follower : .learner
    case .preCandidate: .preCandidate
    case .candidate: .candidate
    case .leader: .leader
    case .stopped: .stopped
    }
  }

  private var followers: [RaftStatus.Follower] {
    guard case .leader(let leader) = state else { return [] }
    return peers.compactMap { peer in
      guard let progress = leader.progress[peer] else { return nil }
      let snapshot = if case .snapshot = progress.state { true } else { false }
      return RaftStatus.Follower(
        name: peer, match: progress.match, isActive: progress.isActive, heardAt: progress.heardAt, receivesSnapshot: snapshot)
    }
  }
}
