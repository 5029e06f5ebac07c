import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import Primitives
import Transport

/// Follows a node that drains or leaves while it gives up its vote and its roles.
struct VoteHandover {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let clusterStatus: ClusterStatus
  let name: NodeName

  /// Longer than an election timeout, after which the leader no longer counts on a silent voter either.
  private static let answerTimeout: Duration = .seconds(3)

  /// Returns how many voters may stop without loss of the quorum, counting only voters that answer a call now. Returns nil if
  /// the node has no vote.
  ///
  /// For a moment after a host has died, gossip and the leader still consider it alive. If a node gives up its vote in that
  /// moment, the remaining voters may have no live majority, and the change cannot be undone. So call this method before
  /// changing the node's desired state.
  func confirmedMargin() async -> VoterMargin? {
    guard cluster.view.raft.configuration.isVoter(name) else { return nil }
    let fanOut = ProxyFanOut(cluster: cluster, system: system)
    let outcome = await fanOut.ask(within: Self.answerTimeout) { try await $0.servedRevision() }
    let answering = Set(outcome.answers.keys.map(\.string))
    let members = await clusterStatus.members(MemberPage(includesUnseen: true))
    return VoterMargin(members) { $0.isLocal || answering.contains($0.name) }
  }

  /// Returns once the other voters have committed an entry without the node, or at once if it is to keep its vote.
  ///
  /// - Parameter mayKeepVote: whether the node may stay the only voter.
  /// - Returns: whether it has given up its vote.
  @discardableResult
  func complete(as state: DesiredNodeState, hadVote: Bool, mayKeepVote: (ClusterView) -> Bool) async throws -> Bool {
    let log = ControlLog(cluster: cluster)
    try await log.eventually("\(name) to give up its roles and its vote") { view in
      let isFree = !view.raft.configuration.isVoter(name) && view.control.roles.roles(heldBy: name).isEmpty
      return isFree || (view.raft.configuration.voters == [name] && mayKeepVote(view))
    }
    if cluster.view.raft.configuration.isVoter(name) { return false }
    guard hadVote else { return true }
    // A change of the voters shows before it is committed, so commit something after it.
    try await log.continuing(after: "\(name) has given up its vote") { try await log.commit(.setDesiredState(name, state)) }
    return true
  }
}
