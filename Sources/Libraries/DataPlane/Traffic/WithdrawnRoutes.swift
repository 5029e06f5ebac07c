import SnapshotModel

extension GatewayListener {
  /// Whether the route that a request took at an earlier version of this listener is gone. A route that was edited or overtaken
  /// is not, and neither is one whose successor leads to the same service.
  public func hasWithdrawnRoute(
    of request: some RequestView, since earlier: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?
  ) -> Bool {
    var context = RequestContext(port: port, isHTTPS: isHTTPS)
    context.claims = claims
    // A route may have removed the header by which it was chosen.
    guard let taken = Router.find(request, context, in: earlier.table)?.route else { return false }
    guard let found = Router.find(request, context, in: table), let next = found.route else { return true }
    let old = earlier.table[taken]
    if !Set(old.services).isDisjoint(with: table[next].services) { return false }
    return !found.host.routes.contains { route in
      route.origin?.object == old.origin?.object && (taken.match.map { route.matches.contains(old.matches[$0]) } ?? true)
    }
  }
}
