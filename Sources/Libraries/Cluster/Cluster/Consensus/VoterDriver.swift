import Consensus
import Membership
import Networking
import Primitives

/// On the node that leads: moves the voters towards what they should be, a step at a time. Confined to the control loop.
final class VoterDriver {
  private let loop: EventLoop
  private let local: ClusterLocal
  private let raft: RaftDriver
  private let members: () -> [Member]
  private let rollCall: RollCallDriver
  private var isStopped = false

  init(loop: EventLoop, local: ClusterLocal, raft: RaftDriver, rollCall: RollCallDriver, members: @escaping () -> [Member]) {
    self.loop = loop
    self.local = local
    self.raft = raft
    self.rollCall = rollCall
    self.members = members
  }

  func start() { loop.schedule(after: ClusterLimits.voterInterval) { [weak self] in self?.look() } }
  func stop() { isStopped = true }

  private func look() {
    guard !isStopped else { return }
    step()
    // Only a voter can come to lead before the next look.
    let interval: Duration = ClusterLimits.voterInterval * (raft.status.configuration.contains(local.name) ? 1 : 8)
    loop.schedule(after: interval) { [weak self] in self?.look() }
  }

  /// Takes one step, if this node leads and one is due.
  func step() {
    let now = EventLoop.monotonicNow()
    guard raft.holdsLease(at: now) else { return }
    let status = raft.status
    let candidates = candidates(status, at: now)
    if candidates.contains(where: { $0.name == local.name && $0.isGoing }),
      status.followers.contains(where: { $0.isActive && status.configuration.isVoter($0.name) })
    {
      // Another leader takes this node's vote away.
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
        roll: rollCall.health.roll, at: now)
    }
  }

  /// `region/zone` of a locality.
  private static func zone(_ locality: String) -> String {
    locality.split(separator: "/", omittingEmptySubsequences: false).prefix(2).joined(separator: "/")
  }
}
