import Cluster
import FeatureSupport
import KubernetesAPI
import MeshActors
import MeshObjects
import Primitives
import Problems
import SnapshotModel

/// Names what an upgraded cluster still permits beyond a new one.
struct MigrationProblems: NodeComponent {
  /// Nobody would read a longer list. The others follow as these are revoked.
  private static let shownMax: Int = 100

  let cluster: ClusterRuntime
  let confinement: Confinement
  let kubernetes: KubernetesEndpoint

  func problems() async -> [Problem] {
    let rules: HostConfinement = confinement.feed.rules
    let kept: [HostPermission] = rules.migrated.filter { !rules.teams.contains($0.namespace) }.sorted {
      ($0.namespace, $0.setting.rawValue, $0.path) < ($1.namespace, $1.setting.rawValue, $1.path)
    }
    var found: [Problem] = kept.prefix(Self.shownMax).map { permission in
      Self.problem(
        "the upgrade has kept that objects of the namespace \(permission.namespace) may \(permission.act)", id: permission.id,
        after: "if they need that, add \(permission.grant) to the cluster file of every node, and reload the nodes")
    }
    found += confinement.migratedGuards.kept(at: cluster.view.gateways).sorted().prefix(Self.shownMax).map { key in
      Self.problem(
        "the upgrade has kept that \(key) guards the host names of all namespaces at the default gateway",
        id: MigratedGuards.id(of: key), after: "if the other namespaces need that, copy it to \(rules.rootNamespace)")
    }
    let loopbacks: [String] = confinement.feed.objects.values.compactMap { Exposure.targetOnEveryHost(of: $0.object) }
    found += Set(loopbacks).sorted().prefix(Self.shownMax).map { target in
      Problem(
        .migratedPermission, "the upgrade has kept that every gateway publishes the \(target) of its own host",
        remedy:
          "for each host name that mesh-node expose --list shows with it and without a node, run on the program's host: mesh-node expose "
          + "\(target) HOST; if the program runs on several hosts, attach it there as one service, and expose that")
    }
    if UnrecordedKubeconfigs(in: cluster.view.control).areAccepted, await kubernetes.address != nil {
      found.append(
        Self.problem(
          "kubeconfigs from before the upgrade that have no record work until they expire or are issued again",
          id: UnrecordedKubeconfigs.id, after: "issue those that mesh-node cluster kubeconfig list lacks again"))
    }
    return found
  }

  private static func problem(_ text: String, id: String, after step: String) -> Problem {
    Problem(.migratedPermission, text, remedy: "\(step); then run: mesh-node cluster revoke-permission \(id)")
  }
}
