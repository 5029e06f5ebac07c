import Cluster
import FeatureSupport
import HTTPClient
import HTTPCodec
import MeshActors
import Proxy
import Transport

/// Does the work of logins at gateways that proxy threads cannot do, and coordinates it between the nodes.
package struct LoginsFeature: NodeFeature {
  private let controller: LoginController
  /// Retained here, since the actor system holds actors weakly.
  private let loginActor: LoginActor

  /// - Parameters:
  ///   - allowedHosts: providers that may be at any address.
  ///   - directory: where logouts are kept for the next start.
  package init(
    _ served: ServedLogins, cluster: ClusterRuntime, access: ConnectedCluster, system: SocketActorSystem,
    snapshots: SnapshotPublisher, desk: SharedLoginState, client: HTTPClient, allowlist: EgressAllowlist,
    allowedHosts: Set<String>, directory: String, warn: @escaping @Sendable (String) -> Void
  ) {
    controller = LoginController(
      cluster: access, served: served, desk: desk, client: client,
      allowlist: allowlist, allowedHosts: allowedHosts, directory: directory, warn: warn)
    loginActor = LoginActor(sessions: controller, served: served, cluster: cluster, snapshots: snapshots, actorSystem: system)
  }

  package var component: any NodeComponent { controller }

  /// Sets what answers a user who has logged in to the dashboard at a gateway.
  package func serve(dashboard: @escaping @Sendable (HTTPRequest) async -> HTTPResponse?) async {
    await controller.use(dashboard)
  }
}
