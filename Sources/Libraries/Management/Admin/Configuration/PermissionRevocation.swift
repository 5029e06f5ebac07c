import AdminProtocol
import Cluster
import FeatureSupport
import KubernetesAPI
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

/// Takes back a permission that an upgrade has kept.
struct PermissionRevocation {
  let cluster: ClusterRuntime
  let configurationClient: ConfigurationClient

  func revoke(_ request: NameRequest) async throws -> AdminAPI.Reply {
    let deadline = ContinuousClock.now + ControlLog.timeout
    try await configurationClient.reachDecided(deadline: deadline, includingAuxiliary: true)
    let control = cluster.view.control
    let author: String = cluster.local.name.string
    if request.name == UnrecordedKubeconfigs.id {
      if UnrecordedKubeconfigs(in: control).areAccepted {
        _ = try await configurationClient.write(UnrecordedKubeconfigs.ending(), author: author, deadline: deadline)
      }
      return ["message": "only recorded kubeconfigs work; see: mesh-node cluster kubeconfig list"]
    }
    let gateways: [WorkloadRecord] = cluster.view.gateways
    let message: String
    if let permission = MigratedPermissions.all(in: control).first(where: { $0.id == request.name }) {
      message = "objects of the namespace \(permission.namespace) may \(permission.act) only where the cluster file permits it"
    } else if let key = MigratedGuards(in: control).kept(at: gateways).first(where: {
      MigratedGuards.id(of: $0) == request.name
    }) {
      message = "at the default gateway, \(key) guards only the Gateways of its namespace"
    } else {
      throw AdminFailure(code: .notFound, message: "there is no permission '\(request.name)'; see: mesh-node check")
    }
    let change: ConfigChange = MigratedPermissions.revoking(request.name, in: control, gateways: gateways, author: author)
    guard try await configurationClient.submit(change, deadline: deadline).isAccepted else {
      throw AdminFailure(code: .conflict, message: "the configuration has changed meanwhile; repeat the command")
    }
    try await configurationClient.reachDecided(deadline: deadline, includingAuxiliary: true)
    return ["message": message]
  }
}
