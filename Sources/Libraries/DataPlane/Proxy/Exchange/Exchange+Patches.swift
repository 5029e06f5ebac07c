import HTTPCodec
import SnapshotModel
import Traffic

// The settings that EnvoyFilters merge into the routes of a request.
extension Exchange {
  /// The headers that are added to the response, made when they are first needed.
  var additions: ResponseAdditions {
    let additions = original.additions ?? ResponseAdditions()
    original.additions = additions
    routing.facts.changesResponse = true
    return additions
  }

  /// Lets the patches of the gateway or caller hold for the route that the request has now.
  @discardableResult func adoptPatches() -> ServedRoute? {
    guard let patches = worker.servedRoutes.route(of: self, on: routing.plan.route) else { return nil }
    additions.clientRoute = patches
    routing.facts.isGuarded = true
    if !patches.route.headers.request.isEmpty { routing.facts.changesRequest = true }
    if let timeout = patches.route.timeout { routing.facts.timeout = timeout }
    if patches.route.changesRetries { routing.facts.perTryTimeout = routeRetry?.perTryTimeout }
    return patches
  }

  /// The same for the workload that the request is about to enter. False when the request has been refused.
  func adoptPatches(at target: InboundTarget, in own: ServingState) -> Bool {
    guard let patches = worker.servedRoutes.route(to: target, isTLS: hasIdentity, in: own),
      patches.translatesGRPCWeb || !patches.responseHeaders.isEmpty
    else { return true }
    additions.workloadRoute = patches
    return !patches.translatesGRPCWeb || selectBuiltinFilters()
  }

  var routeRetry: RetryPolicy? {
    guard let patches = original.additions?.clientRoute else { return route?.retry }
    return patches.route.retry(over: route?.retry)
  }

  func applyPatchesToRequest() {
    guard let mutations = original.additions?.clientRoute?.route.headers.request, !mutations.isEmpty else { return }
    keepForGateway()
    mutate(by: mutations)
  }

  /// The values are read from the head while it changes, so the change is made to a copy.
  func mutate(by mutations: [HeaderChange]) {
    var headers = head.headers
    headers.apply(mutations, ExchangeValues(exchange: self), isOfClient: true)
    head.headers = headers
    for change in mutations where change.action == .remove { routing.omitted.insert(named: change.field.name) }
  }

  func apply(_ patches: ServedRoute?, toResponse headers: inout HeaderBlock) {
    guard let mutations = patches?.responseHeaders, !mutations.isEmpty else { return }
    let values = ExchangeValues(exchange: self, response: headers)
    headers.apply(mutations, values)
  }
}
