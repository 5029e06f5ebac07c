import Cluster
import Consensus
import Distributed
import MeshActors
import Transport

/// Tells the node that orders a certificate when this node's gateways answer its challenges.
distributed actor ChallengeActor: MeshActor {
  static let name = "challenge"
  static let targets = [
    MeshTarget("serve(_:)", order: .concurrent) { (actor: ChallengeActor, entry: UInt64) in try await actor.serve(entry) }
  ]
  /// The names of these calls in released versions. They are frozen, although the module in them has changed.
  static let wireNames = ["serve(_:)": "$s10MeshActors14ChallengeActorC5serveySbs6UInt64VYaKFTE"]

  private let cluster: ClusterRuntime
  private let snapshots: SnapshotPublisher
  private let secrets: SecretFetcher

  init(cluster: ClusterRuntime, snapshots: SnapshotPublisher, secrets: SecretFetcher, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.snapshots = snapshots
    self.secrets = secrets
    self.actorSystem = actorSystem
  }

  /// Waits until the proxy threads serve the state up to this Raft index. Returns false if the entry has not arrived.
  distributed func serve(_ entry: UInt64) async throws -> Bool {
    guard cluster.view.control.storeRevision.number >= entry else { return false }
    await snapshots.refresh()
    if await secrets.settle() { await snapshots.refresh() }
    return true
  }
}
