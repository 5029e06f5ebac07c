import SnapshotModel
import Traffic

// Services that a route has asked about its requests (Gateway API, `ExternalAuth`), at the node where the route is followed.
extension Exchange {
  /// Those of the rule, then those of the chosen backend.
  private var routeAuthorizers: [RouteAuthorizer] { (route?.authorizers ?? []) + (chosenDestination?.authorizers ?? []) }

  /// Asks the next one; false when all have agreed. The request is as its client has sent it: its route has not changed it yet.
  func asksRouteAuthorizer() -> Bool {
    let all = routeAuthorizers
    guard routing.agreed < all.count else { return false }
    let next = all[routing.agreed]
    guard let cluster = next.cluster, let source = peers.sourceLocal else {
      // Nobody can be asked, as with a backend that does not exist.
      reply(.noCluster(isGatewayAPI: true))
      return true
    }
    ask(.authorizer(next.authorizer, number: routing.agreed), at: .route(cluster, source: source, state))
    return true
  }
}
