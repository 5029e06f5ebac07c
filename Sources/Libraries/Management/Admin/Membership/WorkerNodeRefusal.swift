import AdminProtocol
import Cluster
import MeshActors
import Primitives

/// Rejects locally, on a worker node, the commands that control nodes would refuse, even if none is reachable.
enum WorkerNodeRefusal {
  /// - Parameter act: completes "may not …".
  static func check(_ act: String, on node: NodeServices) throws {
    guard node.cluster.isWorker else { return }
    let view = node.cluster.view
    let example = view.aliveNodes.first(where: view.isControlNode).map { ", such as \($0)" } ?? ""
    let denied = DeniedAction(
      .node(node.name), mayNot: act, needs: "the rights of a control node",
      remedy: "\(node.name) is a worker node, so run the command on a control node" + example)
    node.cluster.localRefusal(denied)
    throw AdminFailure(code: .forbidden, message: denied.description)
  }
}
