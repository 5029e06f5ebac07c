import Traffic

/// Routes a request during admission. Gateways that share a port have separate policies and filters, which the route selects, so
/// routing a request again must not bypass them.
///
/// The route is chosen before authorizers change the request. It is chosen again after the JWT step, and after a filter or an
/// authorizer with `clearRouteCache` has changed the head.
enum GatewayRouting {
  private static let bypass = Admission.Refusal(.accessDenied(policy: nil))

  /// Routes a request before the first step, unless that step verifies its token. Returns the policies that apply.
  @inline(__always) static func begin(_ exchange: Exchange, at gateway: Int, isRouted: Bool) -> InboundPolicies? {
    if !isRouted {
      if exchange.state.gatewayPolicies[gateway]?.verifiesTokensFirst == true,
        let policies = exchange.policies(at: gateway, on: nil), policies.steps.contains(.claimRouting)
      {
        return policies
      }
      exchange.route(at: gateway, claims: nil)
    }
    return exchange.policies(atGateway: gateway)
  }

  /// Routes a request to select its filters. Some run before the JWT step with this route's settings, so a client must not be
  /// able to choose the route by spoofing a claim header.
  static func routeForFilters(_ exchange: Exchange) {
    guard let gateway = exchange.caller.gateway(in: exchange.state) else { return }
    repeat {
      exchange.routeAgain()
    } while exchange.policies(atGateway: gateway)?.removeClaimHeaders(from: &exchange.head) == true
  }

  static func routeByClaims(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard case .gateway(let gateway) = pipeline.point.kind, let exchange = request.routedRequest else { return .passed }
    // Claims that were copied into headers may match a route of another Gateway.
    guard exchange.policies(at: gateway, on: nil) === pipeline.policies else { return .refused(bypass) }
    if pipeline.filters != nil { return StepResult(routeAgain(exchange, pipeline)) }
    exchange.routeAgain()
    return exchange.policies(atGateway: gateway) === pipeline.policies ? .passed : .refused(bypass)
  }

  /// Routes a request again after filters ran. It is rejected if the new route has other policies or extra filters.
  static func routeAgain(_ exchange: Exchange, _ pipeline: AdmissionPipeline) -> Admission.Refusal? {
    exchange.filters?.isRouteStale = false
    let before = exchange.routing.plan.route
    exchange.routeAgain()
    guard exchange.routing.plan.route != before else { return nil }
    if let patches = exchange.original.additions?.clientRoute { pipeline.filters?.follow(patches) }
    guard case .gateway(let gateway) = pipeline.point.kind, let after = exchange.routing.plan.route else { return nil }
    let selected = pipeline.filters?.entries ?? []
    let hasFilters = exchange.clientFilters.entries.allSatisfy { due in selected.contains { $0.id == due.id } }
    return hasFilters && exchange.policies(at: gateway, on: after) === pipeline.policies ? nil : bypass
  }
}
