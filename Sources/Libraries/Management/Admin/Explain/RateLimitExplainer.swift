import Cluster
import HTTPCodec
import MeshActors
import Networking
import Primitives
import Proxy
import SnapshotModel
import Traffic

/// Finds the global rate limits that an explained request would count against.
struct RateLimitExplainer {
  let cluster: ClusterRuntime
  let proxy: ProxyRuntime
  let snapshots: SnapshotPublisher

  /// The limits of a gateway, for a request that takes a route there.
  func rateLimits(
    at gateway: GatewayListener, for head: RequestHead, by explanation: Explanation, _ snapshot: MeshSnapshot
  ) -> [Explanation.RateLimitView] {
    let local = snapshot.localWorkloads[gateway.localWorkload]
    guard let patches = local.patches, let (name, rule) = explanation.rateLimitRoute, explanation.verdict.kind == .forward,
      let host = gateway.table.ports.first?.virtualHosts.first(where: { $0.name == name }),
      let route = host.routes.first(where: { $0.name == rule })
    else { return [] }
    var place = PatchedRoute.Place(PatchSite(gateway), RouteNames(route, match: nil, in: host))
    place.gateways = gateway.gateways
    let call = RateLimitCall(
      remoteAddress: [], destinationCluster: explanation.split.first?.cluster ?? "",
      context: RequestContext(port: gateway.port),
      addressText: Self.text)
    return PatchedRoute(patches, at: place).globalLimits.flatMap { policy in
      policy.views(of: head, at: "the gateway", call, isServed: isServed(policy, snapshot), budgetStatus)
    }
  }

  /// The limits of a workload that may get the request.
  func rateLimits(
    of workload: String, on node: String, _ call: InboundCall<RequestHead>, _ snapshot: MeshSnapshot
  ) async -> [Explanation.RateLimitView] {
    guard let patches = await snapshots.patches(ofWorkload: "\(workload)@\(node)"), let head = call.request else {
      return []
    }
    let port = call.facts.destinationPort
    let counted = RateLimitCall(
      remoteAddress: call.facts.remoteAddress, principal: call.facts.peer.map { Array("spiffe://".utf8) + $0.principal } ?? [],
      destinationCluster: "inbound|\(port)||", context: RequestContext(port: port), addressText: Self.text)
    let place = PatchedRoute.Place(inbound: port, isTLS: call.facts.peer != nil)
    return PatchedRoute(patches, at: place).globalLimits.flatMap { policy in
      policy.views(of: head, at: workload, counted, isServed: isServed(policy, snapshot), budgetStatus)
    }
  }

  private static func text(_ address: [UInt8]) -> String { IPAddress(bytes: address)?.description ?? "" }

  private func isServed(_ policy: RateLimitPolicy, _ snapshot: MeshSnapshot) -> Bool {
    guard let service = policy.service else { return false }
    return snapshot.localWorkloads.contains { local in
      local.calledServices[service].map { !snapshot.clusters.peek($0).endpoints.isEmpty } ?? false
    }
  }

  private func budgetStatus(of budget: [UInt8]) -> (remaining: Int?, resetSeconds: Int?, keeper: String?) {
    let known = proxy.budgets.status(of: budget)
    return (known?.remaining, known?.resetSeconds, cluster.owner(ofRateLimit: budget)?.string)
  }
}
