import HTTPCodec
import SnapshotModel
import Traffic

// The places of filters on a request's path: external authorizers, AUTHN, tokens, AUTHZ, policies and limits, all others, the route.
extension Exchange {
  /// The filters that bodies pass: none after a switch of protocols.
  @inline(__always) var bodyFilters: ExchangeFilters? { filters == nil || phase == .tunnel ? nil : filters }

  /// Finds the filters of the calling workload or gateway.
  func selectClientFilters() {
    guard let local = peers.sourceLocal, state.filters?.byWorkload[local].isEmpty == false else { return }
    // The route tells which Gateway of a shared port is passed, and whether the body has to be translated first.
    if isGateway { routeAgain() }
    let selected = clientFilters
    if selected.entries.isEmpty { return }
    if !isGateway { routeAgain() }
    if case .forward(let cluster, _) = routing.plan.outcome {
      beginWeb(translatesAllWeb ? .grpcWeb : snapshot.clusters[cluster].protocol)
    }
    let filters = ExchangeFilters(self)
    filters.client = selected
    self.filters = filters
  }

  private var clientFilters: SelectedFilters {
    guard let local = peers.sourceLocal else { return SelectedFilters() }
    guard isGateway, let index = caller.gateway(in: state) else {
      return SelectedFilters(from: local, port: routeContext.port, passing: [], in: state)
    }
    // A copy of the listener would count references to all of its parts.
    var passed = snapshot.gateways[index].gateways
    if passed.count > 1, let route = routing.plan.route, let one = snapshot.gateways[index].gateway(of: route) {
      passed = [passed[one]]
    }
    return SelectedFilters(from: local, port: snapshot.gateways[index].port, passing: passed, in: state)
  }

  private func routeAgain() {
    if isGateway {
      if let gateway = caller.gateway(in: state) { route(at: gateway) }
    } else if let table = routeTable {
      routing.plan = Router.route(head, routeContext, in: table, draws: &worker.draws, facts: &routing.facts)
    }
    if original.additions != nil { routing.facts.changesResponse = true }
  }

  /// A gateway's steps after its external authorizers.
  func passFilters(_ filters: ExchangeFilters, of gateway: Int) {
    if filters.client.hasSome(through: .authentication) {
      return runClientFilters(filters, through: .authentication) { [self] in passFilters(filters, of: gateway) }
    }
    guard passesAuthentication(at: gateway) else { return }
    if routing.claims != nil, !changeRoute(filters) { return }
    if filters.client.hasSome(through: .authorization) {
      return runClientFilters(filters, through: .authorization) { [self] in if passesGateway(gateway) { follow() } }
    }
    if passesGateway(gateway) { follow() }
  }

  /// Some are left up to the end of that phase.
  func runClientFilters(_ filters: ExchangeFilters, through phase: FilterPhase, then next: @escaping () -> Void) {
    let due = filters.client.start(through: phase, on: worker)
    if phase == .admitted { keepForGateway() }
    filters.run(due) { [self] in if !filters.isRouteStale || changeRoute(filters) { next() } }
  }

  /// Routes a changed request. It is refused when it would reach another Gateway's route past that Gateway's policies or filters.
  private func changeRoute(_ filters: ExchangeFilters) -> Bool {
    filters.isRouteStale = false
    let before = routing.plan.route
    routeAgain()
    guard isGateway, let gateway = caller.gateway(in: state), let after = routing.plan.route, after != before else {
      return true
    }
    let hasSamePolicies = before != nil && policies(at: gateway, on: before) === policies(at: gateway, on: after)
    if hasSamePolicies || state.gatewayPolicies[gateway]?.areForAll ?? true,
      clientFilters.entries.allSatisfy({ due in filters.client.entries.contains { $0.key == due.key && $0.phase == due.phase } }
      )
    {
      return true
    }
    reply(.accessDenied(policy: nil))
    return false
  }

  /// Runs one phase of the receiving workload's filters.
  func runInboundFilters(_ phase: FilterPhase, at place: PendingCheck.Place) {
    let filters = filters ?? ExchangeFilters(self)
    self.filters = filters
    let due = inboundAdmission?.filters?.selected.start(through: phase, on: worker) ?? []
    filters.run(due, isForOneAttempt: peers.inbound == nil) { [self] in
      decided(.goesOn(CheckResponse.Changes()), on: .filters(phase), at: place)
    }
  }
}
