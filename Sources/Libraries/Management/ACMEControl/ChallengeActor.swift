import Cluster
import Consensus
import Distributed
import Transport

/// Tells the node that orders a certificate when this node's gateways answer its challenges.
public distributed actor ChallengeActor: MeshActor {
  public static let name = "challenge"
  public static let targets = [
    MeshTarget("serve(_:)", order: .concurrent) { (actor: ChallengeActor, entry: UInt64) in try await actor.serve(entry) }
  ]

  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private let secrets: SecretFetcher

  public init(cluster: ClusterRuntime, snapshots: SnapshotPublisher, secrets: SecretFetcher, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.snapshots = snapshots
    self.secrets = secrets
    self.actorSystem = actorSystem
  }

  /// Waits until the proxy threads serve the state up to this Raft index. Returns false if the entry has not arrived.
  public distributed func serve(_ entry: UInt64) async throws -> Bool {
    guard cluster.view.control.storeRevision.number >= entry else { return false }
    await snapshots.refresh()
    if await secrets.settle() { await snapshots.refresh() }
    return true
  }
}
