import SnapshotModel

extension GatewayListener {
  /// Whether the route that a request matched in an earlier version of this listener was removed. A route that was edited,
  /// shadowed, or replaced by one to the same service does not count as removed.
  public func hasWithdrawnRoute(
    of request: some RequestView, since earlier: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?
  ) -> Bool {
    var context = RequestContext(port: port, isHTTPS: isHTTPS)
    context.claims = claims
    // The request may no longer match its old route, which may have removed the header that it matched on.
    guard let taken = Router.find(request, context, in: earlier.table)?.route else { return false }
    guard let found = Router.find(request, context, in: table), let next = found.route else { return true }
    let old = earlier.table[taken]
    if !Set(old.services).isDisjoint(with: table[next].services) { return false }
    return !found.host.routes.contains { route in
      route.origin?.object == old.origin?.object && (taken.match.map { route.matches.contains(old.matches[$0]) } ?? true)
    }
  }
}
