import SnapshotModel
import Traffic

/// A patched route in the form that its requests use.
final class ServedRoute: Sendable {
  let route: PatchedRoute
  let filters: [SelectedFilter]
  /// Includes the steps of filters that this route disables, since the request may be rerouted.
  let steps: AdmissionSteps
  let mayRunCode: Bool
  /// The route's response header changes, followed by those of the filters in reverse order.
  let responseHeaders: [HeaderChange]
  let translatesGRPCWeb: Bool
  let builtins: RouteFilters

  init(of local: Int, at place: PatchedRoute.Place, _ table: FilterTable, _ snapshot: MeshSnapshot) {
    let code = table.byWorkload[local]
    let plugins = code.map(\.binding).filter { !$0.filter.isNetwork && !$0.isOfPatch && $0.applies(at: place) }
    let route = PatchedRoute(snapshot.localWorkloads[local].patches ?? WorkloadPatches(), at: place, plugins: plugins)
    let workload = snapshot.key(of: snapshot.localWorkloads[local])
    let enabled = route.filters.filter(\.isEnabled)
    var filters = enabled.compactMap { filter in
      Self.action(of: filter, on: route, code, workload, table.limiters).map { SelectedFilter(filter.id, filter.phase, $0) }
    }
    if !route.responses.isEmpty {
      filters.append(
        SelectedFilter(route.responses.map(\.patch).joined(separator: " "), .admitted, .responses(route.responses)))
    }
    // Apply an inbound route's request header changes here. Outbound routes apply theirs when the request is sent.
    if place.site.context == .inbound, !route.headers.request.isEmpty {
      filters.append(SelectedFilter("", .admitted, .headers(route.headers.request)))
    }
    var steps = AdmissionSteps(.otherFilters)
    for filter in route.filters { steps.insert(AdmissionStep(filter.phase)) }
    self.route = route
    self.filters = filters
    self.steps = steps
    mayRunCode = route.filters.contains { !$0.effects.code.isEmpty || route.code(of: $0) != nil }
    responseHeaders = route.headers.response + enabled.reversed().flatMap { route.mutations(of: $0).response }
    builtins = RouteFilters(on: route)
    translatesGRPCWeb = enabled.contains { $0.effects[GRPCWebTranslation.self] != nil }
  }

  /// What the filter does to a request on this route; nil if it does nothing to requests.
  private static func action(
    of filter: PatchedRoute.Filter, on route: PatchedRoute, _ code: [FilterTable.Entry], _ workload: String,
    _ limiters: LocalLimiters
  ) -> SelectedFilter.Action? {
    if let name = route.code(of: filter)?.name { return code.first { $0.key.filter == name }.map { .code($0.key) } }
    if let inserted = route.authorizer(of: filter) { return .authorizer(inserted.authorizer) }
    if let (limit, patch, owner) = route.localLimit(of: filter) {
      let source = LocalLimiters.Source(workload: workload, patch: patch, limit: limit)
      return .localLimit(limiters.limiter(of: source, owner: owner), route.descriptors(for: limit))
    }
    if let policy = route.globalLimit(of: filter) { return .globalLimit(policy) }
    if filter.effects[DiscoveredFilter.self] != nil {
      return .refusal(Admission.Refusal(status: 500, details: "no_filter_config_found"))
    }
    let mutations = route.mutations(of: filter).request
    return mutations.isEmpty ? nil : .headers(mutations)
  }
}

/// One worker's patched routes. Each is made when a request first takes it.
struct ServedRoutes {
  private enum Key: Hashable {
    case gateway(Int, RouteReference?)
    case outbound(local: Int, table: Int?, port: UInt16, RouteReference?)
    case inbound(local: Int, port: UInt16, service: Int?, isTLS: Bool)
  }

  private var generation: UInt64 = 0
  private var cache: [Key: ServedRoute] = [:]

  /// Nil where no patch concerns the calls to the workload.
  mutating func route(to target: InboundTarget, isTLS: Bool, in state: ServingState) -> ServedRoute? {
    let local = target.localWorkload
    guard state.filters?.isPatched[local].asServer == true else { return nil }
    return route(.inbound(local: local, port: target.port, service: target.namedService, isTLS: isTLS), of: local, in: state) {
      var place = PatchedRoute.Place(inbound: target.port, isTLS: isTLS)
      place.service = target.namedService
      return place
    }
  }

  /// A route of the request's gateway or caller; nil if no patch applies to that gateway or caller.
  mutating func route(of exchange: Exchange, on reference: RouteReference?) -> ServedRoute? {
    let state = exchange.state
    guard let local = exchange.peers.sourceLocal, state.filters?.isPatched[local].asClient == true else { return nil }
    if exchange.isGateway {
      guard let index = exchange.caller.gateway(in: state) else { return nil }
      return route(.gateway(index, reference), of: local, in: state) {
        let listener = state.snapshot.gateways[index]
        var place = PatchedRoute.Place(PatchSite(listener), reference.map { listener.table.names(of: $0) })
        place.gateways = listener.gateways(ofGuardian: reference.flatMap(listener.guardian(of:)))
        return place
      }
    }
    let port = exchange.routeContext.port
    let table = exchange.caller.port.isOwn ? exchange.ownListener?.table : nil
    return route(.outbound(local: local, table: table, port: port, reference), of: local, in: state) {
      // Istio's names for the virtual host and route that take requests to unknown hosts.
      let fallback = exchange.routeTable?.fallback == .blackHole ? "block_all" : "allow_any"
      let names = reference.flatMap { exchange.routeTable?.names(of: $0) }
      return PatchedRoute.Place(PatchSite(outbound: port), names ?? RouteNames(virtualHost: fallback, route: fallback))
    }
  }

  private mutating func route(
    _ key: Key, of local: Int, in state: ServingState, place: () -> PatchedRoute.Place
  ) -> ServedRoute? {
    guard let table = state.filters else { return nil }
    if state.generation != generation || cache.count >= FilterLimits.patchedRoutes {
      generation = state.generation
      cache = [:]
    }
    if let route = cache[key] { return route }
    let route = ServedRoute(of: local, at: place(), table, state.snapshot)
    cache[key] = route
    return route
  }
}

extension RouteTable {
  fileprivate func names(of reference: RouteReference) -> RouteNames {
    var host = ports[reference.port].virtualHosts[reference.virtualHost]
    host.domains = port(at: reference.port).domains(of: host)
    return RouteNames(self[reference], match: reference.match, in: host)
  }
}
