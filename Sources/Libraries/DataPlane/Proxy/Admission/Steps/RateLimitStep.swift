import Networking
import SnapshotModel
import Traffic

/// The two filters that limit the rate of requests.
enum RateLimitStep {
  /// Takes tokens from the workload's own buckets (Envoy, `local_ratelimit`).
  static func count(
    _ request: some RequestSubject, by limiter: LocalLimiter, _ rules: [RateLimitDescriptorRule], _ pipeline: AdmissionPipeline
  ) -> StepResult {
    let worker = request.worker
    let descriptors = rules.isEmpty ? nil : call(of: request, pipeline).map { rules.descriptors(of: request.head, $0) }
    switch limiter.count(descriptors ?? [], at: worker.loop.now, random: &worker.random) {
    case .refused(let refusal): return .refused(refusal)
    case .passes(let fields) where fields.isEmpty: return .passed
    case .passes(let fields):
      var changes = CheckResponse.Changes()
      changes.responseFields = fields.map { CheckResponse.Field(name: $0.name, value: $0.value) }
      request.apply(changes, at: pipeline.point.kind)
      return .passed
    }
  }

  /// Counts the request against the limits of the whole mesh (Envoy, `ratelimit`).
  static func count(_ request: some RequestSubject, by policy: RateLimitPolicy, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let local = pipeline.point.localWorkload(calledBy: request.sourceLocal), let call = call(of: request, pipeline),
      let question = policy.question(about: request.head, call)
    else { return .passed }
    switch request.worker.rateLimiter.verdict(on: question, for: local, in: pipeline.point.state) {
    case .goesOn?: return .passed
    case .refused(let refusal)?: return .refused(refusal)
    case nil: return .asks(.limits(question))
    }
  }

  /// The facts from which a request's descriptors are made; nil for a request that the proxy answers itself, which has none.
  private static func call(of request: some RequestSubject, _ pipeline: AdmissionPipeline) -> RateLimitCall? {
    let point = pipeline.point
    let snapshot = pipeline.point.state.snapshot
    guard let local = point.localWorkload(calledBy: request.sourceLocal), let port = pipeline.filters?.patches?.route.site.port
    else { return nil }
    var context = RequestContext(port: port)
    var cluster = "inbound|\(port)||"
    if point.kind.isBeforeUpstream, let exchange = request.routedRequest {
      switch exchange.routing.plan.outcome {
      case .forward(let chosen, _), .passthrough(let chosen): cluster = snapshot.clusters[chosen].name
      default: return nil
      }
      context = RequestContext(port: port, isHTTPS: exchange.isGateway && exchange.isHTTPS)
    }
    let facts = pipeline.withCall(of: request) { $0.facts }
    var call = RateLimitCall(
      remoteAddress: facts.remoteAddress, principal: facts.peer.map { scheme + $0.principal } ?? [],
      sourceCluster: clusterName(of: local, in: snapshot), destinationCluster: cluster, context: context,
      addressText: { IPAddress(bytes: $0)?.description ?? "" })
    if let exchange = request.routedRequest {
      call.metadata = { FilterValues(exchange, isOfServer: !point.kind.isBeforeUpstream).metadata(at: $0) }
    }
    return call
  }

  private static let scheme = Array("spiffe://".utf8)

  /// The name that Istio gives to the cluster of a workload's proxy.
  private static func clusterName(of local: Int, in snapshot: MeshSnapshot) -> String {
    let workload = snapshot.localWorkloads[local].workload
    guard snapshot.workloads.indices.contains(workload) else { return "" }
    let facts = snapshot.workloads[workload]
    return "\(facts.app).\(facts.namespace)"
  }
}
