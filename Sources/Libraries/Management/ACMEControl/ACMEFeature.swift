import Cluster
import FeatureSupport
import MeshActors
import Transport

/// Orders the certificates of gateways by ACME, and confirms to the ordering node that this node answers their challenges.
package struct ACMEFeature: NodeFeature {
  package let component: any NodeComponent
  /// Retained here, since the actor system holds actors weakly.
  private let challengeActor: ChallengeActor

  package init(
    on node: OrderingNode, cluster: ClusterRuntime, system: SocketActorSystem, snapshots: SnapshotPublisher,
    secrets: SecretFetcher
  ) {
    component = CertificateController(on: node)
    challengeActor = ChallengeActor(cluster: cluster, snapshots: snapshots, secrets: secrets, actorSystem: system)
  }
}
