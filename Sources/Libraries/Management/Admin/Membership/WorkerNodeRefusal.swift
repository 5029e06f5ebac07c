import AdminProtocol
import Cluster
import MeshActors
import Primitives

/// Rejects locally, on a worker node, the commands that control nodes would refuse, even if none is reachable.
enum WorkerNodeRefusal {
  private static let acts: [String: String] = [
    AdminAPI.apply.path: "change the configuration",
    AdminAPI.delete.path: "change the configuration",
    AdminAPI.rollback.path: "change the configuration",
    AdminAPI.beginTrial.path: "change the configuration",
    AdminAPI.abortTrial.path: "abort a trial",
    AdminAPI.allow.path: "change the configuration",
    AdminAPI.forgetService.path: "forget a service",
    AdminAPI.createToken.path: "make join tokens",
    AdminAPI.createWorkerToken.path: "make join tokens",
    AdminAPI.revokeToken.path: "revoke join tokens",
    AdminAPI.inviteSite.path: "change the cluster's sites",
    AdminAPI.joinSite.path: "change the cluster's sites",
    AdminAPI.dialSite.path: "change the cluster's sites",
    AdminAPI.removeSite.path: "change the cluster's sites",
    AdminAPI.renameDomain.path: "change the cluster's trust domain",
    AdminAPI.grant.path: "change grants",
    AdminAPI.undrain.path: "end a drain",
    AdminAPI.forget.path: "forget nodes",
    AdminAPI.transferRole.path: "move roles",
    AdminAPI.rotateGossipKey.path: "change the cluster's keys",
    AdminAPI.rotateJoinSecret.path: "change the cluster's keys",
    AdminAPI.useAuthority.path: "change the cluster's CA",
    AdminAPI.kubernetesAccess.path: "give access to the Kubernetes API",
  ]

  static func check(_ handler: AdminHandler, on node: NodeServices) throws {
    if handler.method == "POST", let act = acts[handler.path] { try check(act, on: node) }
  }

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
