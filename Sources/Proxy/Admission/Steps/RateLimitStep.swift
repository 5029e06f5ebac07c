import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

enum RateLimitStep {
  /// Takes a token from the workload's own bucket (Envoy, `local_ratelimit`).
  static func runLocal(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    let worker = request.worker
    return StepResult(pipeline.policies?.takeToken(at: worker.loop.now, random: &worker.random))
  }

  /// Counts the request against the limits of the whole mesh (Envoy, `ratelimit`).
  static func runGlobal(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    let point = pipeline.point
    guard let limits = pipeline.policies?.limits, let local = point.localWorkload(calledBy: request.sourceLocal),
      let place = Place(of: request, at: point)
    else { return .passed }
    let facts = pipeline.withCall(of: request) { $0.facts }
    let call = RateLimitCall(
      remoteAddress: facts.remoteAddress, principal: facts.peer.map { scheme + $0.principal } ?? [],
      sourceCluster: clusterName(of: local, in: point.state.snapshot), destinationCluster: place.cluster,
      context: place.context,
      addressText: { IPAddress(bytes: $0)?.description ?? "" })
    let question = limits.question(
      about: request.head, virtualHost: place.virtualHost, port: place.context.port, route: place.route, call)
    guard let question else { return .passed }
    switch request.worker.rateLimiter.verdict(on: question, for: local, in: point.state) {
    case .goesOn?: return .passed
    case .refused(let refusal)?: return .refused(refusal)
    case nil: return .asks(.limits(question))
    }
  }

  private static let scheme = Array("spiffe://".utf8)

  /// The name that Istio gives to the cluster of a workload's proxy.
  private static func clusterName(of local: Int, in snapshot: MeshSnapshot) -> String {
    let workload = snapshot.localWorkloads[local].workload
    guard snapshot.workloads.indices.contains(workload) else { return "" }
    let facts = snapshot.workloads[workload]
    return "\(facts.app).\(facts.namespace)"
  }

  /// Envoy's names for the route of a request, by which limits are selected.
  private struct Place {
    let virtualHost: String
    let route: String
    let cluster: String
    let context: RequestContext

    /// Nil for a request that a gateway answers itself: it is not counted.
    init?(of request: some RequestSubject, at point: EnforcementPoint) {
      switch point.kind {
      case .workload(let target):
        (virtualHost, route, cluster) = ("inbound|http|\(target.port)", "default", "inbound|\(target.port)||")
        context = RequestContext(port: target.port)
      case .gateway(let index):
        guard let exchange = request.routedRequest, case .forward(let chosen, _) = exchange.routing.plan.outcome,
          let reference = exchange.routing.plan.route
        else { return nil }
        let table = point.state.snapshot.gateways[index].table
        virtualHost = table.ports[reference.port].virtualHosts[reference.virtualHost].name
        (route, cluster) = (table[reference].name, point.state.snapshot.clusters[chosen].name)
        context = RequestContext(port: table.ports[reference.port].port, isHTTPS: exchange.caller.isTLS)
      case .outbound, .route, .egress: return nil
      }
    }
  }
}
