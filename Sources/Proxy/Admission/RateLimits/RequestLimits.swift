import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// Which limits a request meets: at the gateway that it passes, on the route that it takes; at a workload, as a request for its port.
extension Exchange {
  /// False when the request is over the gateway's limits and has been answered, or waits: it goes on by itself then.
  func isWithinLimits(of gateway: Int, _ policies: InboundPolicies) -> Bool {
    // What the gateway itself answers is not counted.
    guard let limits = policies.limits, case .forward(let cluster, _) = routing.plan.outcome, let route = routing.plan.route
    else { return true }
    let table = snapshot.gateways[gateway].table
    let local = snapshot.gateways[gateway].localWorkload
    let call = RateLimitCall(
      state.gatewayCall(InboundRequest(head), from: caller).facts, from: state.nameOfCluster(of: local),
      to: snapshot.clusters[cluster].name,
      RequestContext(port: table.ports[route.port].port, isHTTPS: caller.isTLS))
    let question = limits.question(
      about: head, virtualHost: table.ports[route.port].virtualHosts[route.virtualHost].name,
      port: table.ports[route.port].port,
      route: table[route].name, call)
    guard let question else { return true }
    let verdict = worker.verdict(on: question, for: local, in: state)
    if case .goesOn? = verdict { return true }
    let place = PendingCheck.Place.gateway(gateway, state)
    if let verdict { decided(verdict, on: .limits(question), at: place) } else { ask(.limits(question), at: place) }
    return false
  }
}

extension RateLimitPolicy {
  /// Of a request to a workload of this node.
  func question(
    about head: RequestHead, _ call: InboundCall<InboundRequest>, at target: InboundTarget, in state: ServingState
  ) -> RateLimitQuestion? {
    let call = RateLimitCall(
      call.facts, from: state.nameOfCluster(of: target.localWorkload), to: "inbound|\(target.port)||",
      RequestContext(port: target.port))
    return question(about: head, virtualHost: "inbound|http|\(target.port)", port: target.port, route: "default", call)
  }
}

extension RateLimitCall {
  fileprivate init(_ facts: PolicyAttributes, from source: String, to destination: String, _ context: RequestContext) {
    self.init(
      remoteAddress: facts.remoteAddress, principal: facts.peer.map { Self.scheme + $0.principal } ?? [], sourceCluster: source,
      destinationCluster: destination, context: context, addressText: { IPAddress(bytes: $0)?.description ?? "" })
  }
  private static let scheme = Array("spiffe://".utf8)
}

extension ServingState {
  /// As Istio names the cluster that a proxy says to be of.
  fileprivate func nameOfCluster(of local: Int) -> String {
    let workload = snapshot.localWorkloads[local].workload
    guard snapshot.workloads.indices.contains(workload) else { return "" }
    let facts = snapshot.workloads[workload]
    return "\(facts.app).\(facts.namespace)"
  }
}
