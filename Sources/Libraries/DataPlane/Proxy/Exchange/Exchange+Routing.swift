import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// Routing, and the policies and filters that the route selects.
extension Exchange {
  /// The context that a workload's connection gives to its request.
  var routeContext: RequestContext {
    let isHTTPS = head.form == .absolute && head.scheme.count == 5
    var context = RequestContext(port: head.port ?? (isHTTPS ? 443 : 80), isHTTPS: isHTTPS)
    if let destination = caller.destination {
      context.port = destination.port
      if !caller.routesByAuthority { context.host = destination.host }
    } else if caller.port.isOwn, case .http = ownListener?.role, let port = ownListener?.port {
      context.port = port
    }
    return context
  }

  func route(at gateway: Int, claims: VerifiedClaims?) {
    let gateways = snapshot.gateways
    let isHTTPS = caller.isTLS
    routing.plan = lend(&head) {
      Router.route($0, in: gateways, at: gateway, isHTTPS: isHTTPS, claims, random: &worker.random, facts: &routing.facts)
    }
  }

  @inline(__always) func route(in table: RouteTable) {
    if caller.callsWorkload { return routeToWorkload() }
    let context = routeContext
    routing.plan = lend(&head) { Router.route($0, context, in: table, random: &worker.random, facts: &routing.facts) }
  }

  private func routeToWorkload() {
    routing.facts = .none
    routing.plan = RoutePlan(route: nil, outcome: .notFound)
    guard let local = peers.sourceLocal, let destination = caller.destination,
      let cluster = state.ownCluster(of: destination.host, port: destination.port, seenBy: local)
    else { return }
    routing.plan.outcome = .forward(cluster: cluster, destination: 0)
  }

  func routeAgain() {
    if isGateway {
      if let gateway = caller.gateway(in: state) { route(at: gateway, claims: pipeline?.gateway.claims) }
    } else if let table = routeTable {
      route(in: table)
    }
    guard let additions = original.additions else { return }
    routing.facts.changesResponse = true
    if additions.clientRoute != nil { adoptPatches() }
  }

  /// Routes a request that no rule matches to the service behind a forwarded port; false when it is for no such port.
  func goesBehindForwardedPort() -> Bool {
    // Most strangers are asked for by name.
    guard !isGateway, let table = routeTable, !head.host.isEmpty, case let first = head.headers.bytes[head.host.lowerBound],
      ASCII.isDigit(first) || first == UInt8(ascii: "["),
      let address = IPAddress(AddressForm.unbracketed(head.headers.text(head.host))),
      let target = worker.forwardTarget(at: address.unmapped, port: head.port ?? 80)
    else { return false }
    var context = RequestContext(port: target.port)
    context.host = target.host
    routing.plan = Router.route(head, context, in: table, random: &worker.random, facts: &routing.facts)
    return true
  }

  /// Answers a request without a route that is for a name below `clusterset.local`; false for any other.
  @inline(never) func refusesUnexportedService() -> Bool {
    let called = caller.destination.map { UnexportedService($0.host, port: $0.port, snapshot) }
    guard let missing = called ?? UnexportedService(head.headers.bytes[head.host], port: head.port ?? 80, snapshot) else {
      return false
    }
    routing.plan.outcome = .notFound
    reply(ProxyReply(missing.reply))
    return true
  }

  /// The policies of the Gateway whose route the request takes.
  func policies(atGateway index: Int) -> InboundPolicies? { policies(at: index, on: routing.plan.route) }

  /// - Parameter route: nil: the one that fits the request now.
  func policies(at gateway: Int, on route: RouteReference?) -> InboundPolicies? {
    guard let all = state.gatewayPolicies[gateway] else { return nil }
    return all.areForAll ? all : all.policies(for: head, on: route, at: snapshot.gateways[gateway], isHTTPS: caller.isTLS)
  }

  /// Finds the filters of the calling workload or gateway; nil where none applies. Otherwise the request has a route afterwards.
  func selectClientFilters() -> SelectedFilters? {
    guard let local = peers.sourceLocal, let table = state.filters else { return nil }
    let isPatched = table.isPatched[local].asClient
    guard isPatched || !table.byWorkload[local].isEmpty else { return nil }
    // The route tells which Gateway of a shared port is passed, and whether the body has to be translated first.
    if isGateway { GatewayRouting.routeForFilters(self) } else if isPatched { routeAgain() }
    let selected = adoptPatches().map(SelectedFilters.init) ?? clientFilters
    if let patches = selected.patches {
      if !patches.mayRunCode { return selected }
    } else {
      if selected.entries.isEmpty { return nil }
      if !isGateway { routeAgain() }
    }
    // No body has been read yet, so none can be malformed.
    if case .forward = routing.plan.outcome { _ = selectBuiltinFilters() }
    filters = ExchangeFilters(self)
    return selected
  }

  /// Without those of patches.
  var clientFilters: SelectedFilters {
    guard let local = peers.sourceLocal else { return SelectedFilters() }
    guard isGateway, let index = caller.gateway(in: state) else {
      return SelectedFilters(from: local, port: routeContext.port, passing: [], in: state)
    }
    // A copy of the listener would count references to all of its parts.
    var passed = snapshot.gateways[index].gateways
    if passed.count > 1 {
      passed = snapshot.gateways[index].gateways(
        ofOwner: routing.plan.route.flatMap { snapshot.gateways[index].gateway(of: $0) })
    }
    return SelectedFilters(from: local, port: snapshot.gateways[index].port, passing: passed, in: state)
  }
}
