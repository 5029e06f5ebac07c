import Consensus
import Membership
import Networking
import Primitives

/// Reconciles the Raft voter set on the leader, one membership change at a time. Confined to the control loop.
final class VoterDriver {
  private let loop: EventLoop
  private let local: ClusterLocal
  private let raft: RaftDriver
  private let members: () -> [Member]
  private let healthPoll: HealthPollDriver
  private var isStopped = false

  init(loop: EventLoop, local: ClusterLocal, raft: RaftDriver, healthPoll: HealthPollDriver, members: @escaping () -> [Member])
  {
    self.loop = loop
    self.local = local
    self.raft = raft
    self.healthPoll = healthPoll
    self.members = members
  }

  func start() { loop.schedule(after: ClusterLimits.voterInterval) { [weak self] in self?.stepAndReschedule() } }
  func stop() { isStopped = true }

  private func stepAndReschedule() {
    guard !isStopped else { return }
    step()
    // Non-voters check less often, because only a voter can become the leader before the next check.
    let interval: Duration = ClusterLimits.voterInterval * (raft.status.configuration.contains(local.name) ? 1 : 8)
    loop.schedule(after: interval) { [weak self] in self?.stepAndReschedule() }
  }

  /// Makes one membership change, if this node is the leader and a change is needed.
  func step() {
    let now = EventLoop.monotonicNow()
    guard raft.holdsLease(at: now) else { return }
    let status = raft.status
    let candidates = candidates(status, at: now)
    let isLeaderGoing: Bool = candidates.contains { $0.name == local.name && $0.isGoing }
    let hasSuccessor: Bool = status.followers.contains { $0.isActive && status.configuration.isVoter($0.name) }
    if isLeaderGoing, hasSuccessor {
      // Transfer leadership, so that the next leader removes this node from the voters.
      return raft.transferLeadership()
    }
    let caughtUp = status.followers.filter {
      $0.isActive && !$0.receivesSnapshot && $0.match.number &+ ClusterLimits.learnerLagMax >= status.last.index.number
    }
    let selection = VoterSelection(
      target: raft.state.settings.voters ?? local.votersWanted, gracePeriod: local.voterGracePeriod)
    let change = selection.nextChange(
      local: local.name, configuration: status.configuration, candidates: candidates, caughtUp: Set(caughtUp.map(\.name)))
    if let change { raft.change(change) }
  }

  /// Every node that is or may be a member.
  private func candidates(_ status: RaftStatus, at now: Instant) -> [VoterCandidate] {
    let control = raft.state
    let seen = Dictionary(members().map { ($0.name, $0) }) { first, _ in first }
    var names = Set(seen.keys).union(local.seeds.map(\.name)).union(control.trust.nodes)
    names.insert(local.name)
    return names.sorted().map { name in
      VoterCandidate(
        name, runs: seen[name]?.state == .alive, zone: Self.zone(seen[name]?.locality ?? ""), raft: status, state: control,
        pollResult: healthPoll.health.pollResult, at: now)
    }
  }

  /// `region/zone` of a locality.
  private static func zone(_ locality: String) -> String {
    locality.split(separator: "/", omittingEmptySubsequences: false).prefix(2).joined(separator: "/")
  }
}
