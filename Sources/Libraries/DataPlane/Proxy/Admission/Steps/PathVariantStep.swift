import SnapshotModel
import Traffic

/// Rejects a request if the application might interpret its path as that of another route with additional access controls.
/// `LoginStep` does the same for logins.
enum PathVariantStep {
  static func run(_ request: some RequestSubject) -> StepResult {
    guard let exchange = request.routedRequest, let own = exchange.routing.plan.route, let others = otherRoutes(of: exchange)
    else { return .passed }
    let listener: GatewayListener? =
      exchange.isGateway ? exchange.caller.gateway(in: exchange.state).map { exchange.snapshot.gateways[$0] } : nil
    let isAmbiguous: Bool =
      others.haveStricterRoute || listener?.refuses(others, beside: own) == true
      || haveOtherFilters(others, than: exchange)
    return isAmbiguous ? .refused(.ambiguousPath) : .passed
  }

  /// Nil if every variant of the path matches the request's own route.
  static func otherRoutes(of exchange: Exchange) -> OtherRoutes? {
    guard let own = exchange.routing.plan.route, let table = exchange.routeTable else { return nil }
    let isHTTPS: Bool = exchange.isGateway ? exchange.isHTTPS : exchange.routeContext.isHTTPS
    let others = OtherRoutes(
      of: exchange.head, on: own, in: table, isHTTPS: isHTTPS, exchange.pipeline?.gateway.claims)
    return others.isEmpty ? nil : others
  }

  /// Whether the other routes have different filters: EnvoyFilters toggle authorizers, scripts and limits per route.
  private static func haveOtherFilters(_ others: OtherRoutes, than exchange: Exchange) -> Bool {
    guard let passed = exchange.original.additions?.clientRoute?.filters else { return false }
    return others.references.contains { other in
      let filters: [SelectedFilter] = exchange.worker.servedRoutes.route(of: exchange, on: other)?.filters ?? []
      return filters.contains { filter in !passed.contains { $0.checksAll(that: filter) } && filter.mayRefuse }
    }
  }
}

extension SelectedFilter {
  fileprivate var mayRefuse: Bool { if case .headers = action { false } else { true } }

  fileprivate func checksAll(that other: SelectedFilter) -> Bool {
    guard id == other.id else { return false }
    return switch (action, other.action) {
    case (.code(let one), .code(let two)): one == two
    case (.authorizer(let one), .authorizer(let two)): one == two
    case (.localLimit(let one, _), .localLimit(let two, _)): one === two
    case (.globalLimit(let one), .globalLimit(let two)): one == two
    case (.refusal, .refusal), (.responses, .responses): true
    default: false
    }
  }
}
