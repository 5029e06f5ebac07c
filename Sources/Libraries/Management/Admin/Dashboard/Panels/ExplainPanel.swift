import AdminProtocol
import MeshActors
import Primitives
import SnapshotModel

/// Explains a request that the viewer describes.
struct ExplainPanel {
  let nodeName: NodeName
  let snapshots: SnapshotPublisher
  let requestExplainer: RequestExplainer

  struct Question: Decodable {
    /// A workload or service of the mesh, perhaps as `NAMESPACE/NAME`, or a gateway; empty: any workload.
    let from: String
    let method: String
    let url: String
    /// Names and values.
    let headers: [[String]]
  }

  func explain(_ question: Question) async throws -> ExplainAnswer {
    let snapshot = try await snapshots.servedSnapshot(on: nodeName)
    let parts = question.from.split(separator: "/", maxSplits: 1).map(String.init)
    let (namespace, name) = parts.count == 2 ? (parts[0], parts[1]) : ("default", question.from)
    var request = ExplainRequest(
      from: nil, gatewayPort: nil, namespace: namespace, method: question.method, url: question.url,
      headers: question.headers.filter { $0.count == 2 }.map { .init(name: $0[0].lowercased(), value: $0[1]) })
    let local = snapshot.localWorkloads.filter { !$0.isGateway }.map { snapshot.workloads[$0.workload] }
    if snapshot.localWorkloads.contains(where: { $0.isGateway && snapshot.workloads[$0.workload].name == name }) {
      request.gatewayPort = try ExplainTarget(request).port
      request.gatewayAddress =
        snapshot.gateways.first { [port = request.gatewayPort] listener in
          listener.port == port && snapshot.workloads[snapshot.localWorkloads[listener.localWorkload].workload].name == name
        }?.bind
    } else if name.isEmpty {
      guard let any = local.first else {
        throw AdminFailure(
          code: .notFound,
          message: "no workload runs on node \(nodeName), whose routes the request could take; say who sends it")
      }
      request.from = any.name
      request.namespace = any.namespace
    } else if local.contains(where: { $0.namespace == namespace && ($0.name == name || $0.app == name) }) {
      request.from = name
    } else {
      // The caller runs on another node: the request takes the routes of a local workload, with the caller's identity.
      request.caller = name
    }
    return try await requestExplainer.explain(request)
  }
}
