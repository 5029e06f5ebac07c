import Cluster
import Consensus
import FeatureSupport
import MeshActors

/// Records the dedicated gateways that `gateway add` could not: those of cluster files, worker nodes and the last release, and
/// those that were added without a quorum.
struct DedicationRecorder: NodeComponent {
  /// A round reads the whole registry, so a burst of changes must not cause one round for each.
  private static let pause: Duration = .milliseconds(250)
  /// Long enough for several Raft elections.
  private static let writeTimeout: Duration = .seconds(10)

  let cluster: any ClusterAccess

  func run() async {
    await Reconciler(cluster, on: [.registry, .members, .addresses], holding: .configuration).run {
      let view: ClusterView = cluster.view
      if let change = GatewayDedications(in: view.control).change(recording: view.listedDedications) {
        guard (try? await cluster.write(change, author: "gateways", within: Self.writeTimeout)) == true else { return .retry() }
      }
      try? await Task.sleep(for: Self.pause)
      return .never
    }
  }
}
