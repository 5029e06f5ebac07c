import Cluster
import Distributed
import Membership
import Primitives
import Transport

/// Answers for the registry of this node, where a node of an earlier version holds the discovery role: later ones go by gossip.
public distributed actor DiscoveryActor: MeshActor {
  public static let name = "discovery"
  public static let targets = ActorTargets.discovery

  private let cluster: ClusterRuntime

  public init(cluster: ClusterRuntime, actorSystem: SocketActorSystem) {
    self.cluster = cluster
    self.actorSystem = actorSystem
  }

  /// The digest of the registry that this node holds, to compare nodes with.
  public distributed func registryDigest() -> UInt64 { cluster.view.registry.digestHash }
}
