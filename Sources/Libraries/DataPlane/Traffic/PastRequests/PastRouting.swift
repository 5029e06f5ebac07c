import Primitives
import SnapshotModel

extension PastRequest.Routing {
  /// How a request that has ended was routed.
  ///
  /// - Parameters:
  ///   - request: the request with the target that the rules have seen. Its headers may have changed since.
  ///   - claims: the claims of its token, if a gateway has verified one.
  ///   - plan: the router's decision for the request.
  public init(
    _ request: some RequestView, _ context: RequestContext, _ claims: VerifiedClaims?, by plan: RoutePlan, in table: RouteTable,
    cluster: String
  ) {
    self.init(cluster: cluster)
    var context = context
    context.claims = claims
    // If no route has matched, point past the virtual host's last route, so that all its rules count as reached
    // and none as deciding.
    let place =
      plan.route
      ?? Router.find(request, context, in: table).flatMap { found in
        table.index(ofPort: context.port).map {
          RouteReference(port: $0, virtualHost: found.virtualHost, route: found.host.routes.count, match: nil)
        }
      }
    guard let place else { return }
    let host = table.ports[place.port].virtualHosts[place.virtualHost]
    let routes = host.compiled.routes
    virtualHost = host.name
    // Keep the last rules up to the matching one, since that is where a reader looks for the mistake.
    let reached = routes.indices.prefix(place.route + 1)
    let shown = reached.suffix(PastRequestLimits.rulesMax)
    rules = shown.map { index in
      var rule = Explanation.rule(routes[index], request, context, isDeciding: index == place.route)
      // The request may have changed since routing, so ignore matches of other rules. For the chosen rule, show only the match.
      if index != place.route {
        rule.reasons = rule.reasons.map { $0.hasPrefix("matches") ? "did not match" : $0 }
      } else if rule.reasons.contains(where: { $0.hasPrefix("matches") }) {
        rule.reasons.removeAll { !$0.hasPrefix("matches") }
      }
      return rule
    }
    rulesNotShown = routes.count - shown.count
  }

  /// Adds the chosen endpoint and the reason for choosing it.
  ///
  /// - Parameters:
  ///   - endpoint: the last one that was chosen.
  ///   - tried: the number of attempts that failed before.
  public mutating func add(
    _ endpoint: Endpoint?, of cluster: Cluster, _ balancer: LoadBalancer?, tried: Int, at now: Instant, _ snapshot: MeshSnapshot
  ) {
    destinationRule = cluster.destinationRule
    let reports = balancer?.reports(at: now) ?? []
    let chosen = endpoint?.key
    // Why each endpoint is unfit; nil for a fit one.
    let states = cluster.endpoints.map { endpoint -> String? in
      var report = reports.first { $0.key == endpoint.key }
      // Hide the chosen endpoint's cooldown, which this very request caused.
      if endpoint.key == chosen { report?.isCooling = false }
      if report?.isEjected == true { return "ejected for its failures (outlierDetection)" }
      guard endpoint.health == .healthy else { return endpoint.health.rawValue }
      return report?.isCooling == true ? "rests after a failed connection" : nil
    }
    obstacles = zip(cluster.endpoints, states).compactMap { endpoint, state in
      state.map { "\(AddressForm.hostPort(endpoint.address, endpoint.port))\(Self.place(of: endpoint, snapshot)) \($0)" }
    }
    if obstacles.count > PastRequestLimits.obstaclesMax {
      obstacles =
        obstacles.prefix(PastRequestLimits.obstaclesMax) + ["\(obstacles.count - PastRequestLimits.obstaclesMax) more"]
    }
    guard let endpoint else { return }
    self.endpoint = AddressForm.hostPort(endpoint.address, endpoint.port)
    node = endpoint.workload.flatMap { snapshot.workloads.indices.contains($0) ? snapshot.workloads[$0].shownNode : nil }
    site = endpoint.mesh?.site?.site.string
    let fit = states.count { $0 == nil }
    var words: [String] = []
    if cluster.endpoints.count == 1 {
      words.append("the only endpoint")
    } else {
      words.append("\(cluster.loadBalancer.algorithm.word) among \(fit) fit of \(cluster.endpoints.count) endpoints")
    }
    if let release = cluster.release, endpoint.side == .canary { words.append("the canary, which gets \(release.weight) %") }
    if fit == 0 { words.append("none is fit, so any may be tried") }
    if endpoint.priority > 0 { words.append("of priority \(endpoint.priority): nearer ones are unfit") }
    if tried > 0 { words.append("after \(tried) that failed") }
    choice = words.joined(separator: ", ")
  }

  private static func place(of endpoint: Endpoint, _ snapshot: MeshSnapshot) -> String {
    guard let index = endpoint.workload, snapshot.workloads.indices.contains(index) else { return "" }
    return " (\(snapshot.workloads[index].name) on \(snapshot.workloads[index].shownNode))"
  }
}
