import AdminProtocol
import Cluster
import MeshActors
import Primitives

/// Rejects locally, on a worker node, the commands that control nodes would refuse, even if none is reachable.
enum WorkerNodeRefusal {
  /// - Parameter act: completes "may not …".
  static func check(_ act: String, in cluster: ClusterRuntime) throws {
    guard cluster.isWorker else { return }
    let view = cluster.view
    let example = view.aliveNodes.first(where: view.isControlNode).map { ", such as \($0)" } ?? ""
    let denied = DeniedAction(
      .node(cluster.local.name), mayNot: act, needs: "the rights of a control node",
      remedy: "\(cluster.local.name) is a worker node, so run the command on a control node" + example)
    cluster.localRefusal(denied)
    throw AdminFailure(code: .forbidden, message: denied.description)
  }
}
