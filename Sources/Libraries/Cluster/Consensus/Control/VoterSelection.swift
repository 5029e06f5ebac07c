import Primitives

/// A cluster member as a candidate for becoming a Raft voter.
public struct VoterCandidate: Hashable, Sendable {
  public let name: NodeName
  public var isAlive: Bool
  /// How long the node has not responded to the leader, if it is a Raft member.
  public var absence: Duration
  /// Whether the node is draining, leaving or removed, and so must not remain a voter.
  public var isGoing: Bool
  /// The failure domain: voters are spread over as many as there are.
  public var zone: String
  /// A worker node is never a voter or a learner.
  public var isWorker: Bool

  public init(
    name: NodeName, isAlive: Bool, absence: Duration = .zero, isGoing: Bool = false, zone: String = "", isWorker: Bool = false
  ) {
    self.isWorker = isWorker
    self.name = name
    self.isAlive = isAlive
    self.absence = absence
    self.isGoing = isGoing
    self.zone = zone
  }
}

extension VoterCandidate {
  /// A node as the leader sees it.
  ///
  /// - Parameter runs: whether gossip reports the node as alive.
  public init(
    _ name: NodeName, runs: Bool, zone: String, raft: RaftStatus, state: ControlState, pollResult: PollResult, at now: Instant
  ) {
    // Another node's certificate authority has to be known before it may vote.
    let isFit = runs && state.trust.nodes.contains(name) && pollResult[name]?.isFit != false
    self.init(
      name: name, isAlive: name == raft.local || isFit,
      absence: now - (raft.followers.first { $0.name == name }?.heardAt ?? now),
      isGoing: state.desiredState(of: name) != .active, zone: zone, isWorker: state.rights.isWorker(name))
  }
}

/// Decides, on the Raft leader, the next membership change towards the desired set of voters. Changes are made one at a time,
/// and each keeps a live majority (`Raft` refuses any that would not).
///
/// Removing dead voters during a large outage would shrink the majority that is needed to recover from it. So a dead voter is
/// removed only when a caught-up learner is ready to replace it. The exceptions are a voter that is leaving the cluster, and
/// voters beyond the desired count.
public struct VoterSelection: Hashable, Sendable {
  /// Voters wanted: 1, 3, 5 or 7.
  public var target: Int
  /// How long a voter may be dead before another node is promoted to replace it.
  public var gracePeriod: Duration

  public init(target: Int, gracePeriod: Duration = .seconds(30)) {
    self.target = target
    self.gracePeriod = gracePeriod
  }

  /// How many voters there should be: never an even number. Voters that are dead count, because they may come back.
  public func desiredCount(_ candidates: [VoterCandidate], _ configuration: ClusterConfiguration) -> Int {
    let staying = candidates.count { !$0.isWorker && !$0.isGoing && ($0.isAlive || configuration.isVoter($0.name)) }
    let bounded = max(1, min(target, staying))
    return bounded % 2 == 1 ? bounded : bounded - 1
  }

  /// The next change, or nil when all is well or nothing can be done.
  /// - Parameter caughtUp: learners whose log is nearly the leader's.
  public func nextChange(
    local: NodeName, configuration: ClusterConfiguration, candidates: [VoterCandidate], caughtUp: Set<NodeName>
  ) -> ConfigurationChange? {
    if mutated(.keepVoters) { return nil }
    let candidates = candidates.filter { !$0.isWorker }
    let byName = Dictionary(candidates.map { ($0.name, $0) }) { first, _ in first }
    let desired = desiredCount(candidates, configuration)
    // Each voter is departing (leaving, or no longer a candidate), lost (absent beyond the grace period) or healthy.
    let departing = configuration.voters.filter { byName[$0]?.isGoing ?? true }
    let lost = configuration.voters.filter { voter in byName[voter].map { !$0.isGoing && $0.absence > gracePeriod } ?? false }
    let healthy = configuration.voters.filter { !departing.contains($0) && !lost.contains($0) }
    let spare = replacements(configuration, candidates, beside: healthy)
    let readyLearner = spare.first { caughtUp.contains($0) && configuration.learners.contains($0) }

    let lacksHealthyVoters: Bool = healthy.count < desired
    let hasTooManyVoters: Bool = healthy.count + lost.count > desired
    let hasDispensableVoters: Bool = !lacksHealthyVoters && !(departing + lost).isEmpty
    if hasTooManyVoters || hasDispensableVoters {
      // Remove a dead departing voter first, because the live ones may be needed for the majority that removes it.
      if let dead = departing.first(where: { byName[$0]?.isAlive != true }) { return .remove(dead) }
      // Then remove departing voters, then lost ones, then the last by name. Within each group the leader goes last.
      let group = [departing, lost, healthy.reversed()].first { !$0.isEmpty } ?? []
      if let voter = group.first(where: { $0 != local }) ?? group.first { return .remove(voter) }
    }
    if lacksHealthyVoters, let readyLearner {
      // Remove a dead voter before adding its replacement, or a majority would need every live voter.
      if let dead = lost.first { return .remove(dead) }
      return .promote(readyLearner)
    }
    if lacksHealthyVoters, let next = spare.first(where: { !configuration.learners.contains($0) }),
      configuration.learners.count < ControlLimits.learnersMax
    {
      return .addLearner(next)
    }
    // Only future voters should be learners. All other nodes follow the log as observers.
    let needlessLearners = configuration.learners.filter { learner in
      guard lacksHealthyVoters, let candidate = byName[learner] else { return true }
      return !candidate.isAlive || candidate.isGoing
    }
    return needlessLearners.first.map { .remove($0) }
  }

  /// Returns live non-voters to promote: zones without a voter first, then by name. Within a zone, learners come first.
  private func replacements(
    _ configuration: ClusterConfiguration, _ candidates: [VoterCandidate], beside healthyVoters: [NodeName]
  ) -> [NodeName] {
    let zones = Dictionary(candidates.map { ($0.name, $0.zone) }) { first, _ in first }
    func voterCount(_ zone: String) -> Int { healthyVoters.count { zones[$0] == zone } }
    return candidates.filter { $0.isAlive && !$0.isGoing && !configuration.isVoter($0.name) }
      .sorted { a, b in
        let votersNearA = voterCount(a.zone)
        let votersNearB = voterCount(b.zone)
        if votersNearA != votersNearB { return votersNearA < votersNearB }
        let isLearnerA = configuration.learners.contains(a.name)
        let isLearnerB = configuration.learners.contains(b.name)
        return isLearnerA == isLearnerB ? a.name < b.name : isLearnerA
      }.map(\.name)
  }
}
