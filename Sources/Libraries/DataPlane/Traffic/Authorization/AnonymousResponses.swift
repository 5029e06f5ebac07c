import Primitives
import SnapshotModel

// A client shows its cookie, token or certificate only over HTTPS, and never with a CORS preflight. So the gateway's responses to
// those two are judged without the tests on who the client is. All other tests hold, such as those on its address.

extension AuthorizationPolicies {
  var withoutIdentity: AuthorizationPolicies {
    var policies: AuthorizationPolicies = known(but: { $0.attribute.isOfIdentity }, isWide: true)
    policies.external = external
    return policies
  }

  /// The rules as far as no login can change their verdict: a login yields claims, sets headers, and takes keys out of the query.
  var beforeLogin: AuthorizationPolicies {
    known(but: { $0.attribute.isOfIdentity || $0.attribute.isChangedByLogins }, isWide: true)
  }
}

extension CallAttribute {
  fileprivate var isChangedByLogins: Bool {
    switch self {
    case .header, .target: true
    default: false
    }
  }

  fileprivate var isOfIdentity: Bool {
    switch self {
    case .principal, .trustDomain, .namespace, .serviceAccount, .requestPrincipal, .audiences, .presenter, .claim: true
    case .sourceAddress, .remoteAddress, .destinationAddress, .destinationPort, .serverName, .host, .method, .path, .target,
      .header:
      false
    }
  }
}

extension Route {
  /// Whether it sends the client to the same host and path over HTTPS, and so tells it nothing that it does not know.
  public var onlyRedirectsToHTTPS: Bool {
    guard case .redirect(let redirect) = action, redirect.scheme?.elementsEqual("https".utf8) == true else { return false }
    return redirect.authority == nil && redirect.uri == nil && redirect.prefixRewrite == nil
  }
}

extension Explanation.Place {
  /// The same without the tests on identity, where the gateway itself answers with a redirect to HTTPS or to a preflight.
  /// A login answers at its own paths before DENY and ALLOW policies are asked, so there it is without those.
  public func forOwnResponse(at listener: GatewayListener, isHTTPS: Bool) -> Explanation.Place {
    if let head = call.request, listener.isPathOfLogin(head, isHTTPS: isHTTPS, token.claims) {
      var place = self
      place.policies.requests = AuthorizationPolicies()
      place.policies.requests.external = policies.requests.external
      return place
    }
    guard let head = call.request, token.claims == nil else { return self }
    var random = SeededGenerator(seed: 0)
    var facts = RouteFacts.none
    let plan: RoutePlan = Router.route(head, in: [listener], at: 0, isHTTPS: isHTTPS, random: &random, facts: &facts)
    let isRedirect: Bool =
      plan.outcome == .redirectToHTTPS || plan.route.map { listener.table[$0].onlyRedirectsToHTTPS } == true
    guard isRedirect && !isHTTPS || plan.outcome.isPreflight else { return self }
    var place: Explanation.Place = self
    place.policies.requests = policies.requests.withoutIdentity
    return place
  }
}
