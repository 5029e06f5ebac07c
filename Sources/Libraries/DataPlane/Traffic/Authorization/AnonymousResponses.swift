import Primitives
import SnapshotModel

// Clients send cookies, tokens and certificates only over HTTPS, and never with a CORS preflight. So the gateway's HTTPS
// redirects and preflight responses are authorized without identity conditions. All others, such as those on the address, still
// apply.

extension AuthorizationPolicies {
  var withoutIdentity: AuthorizationPolicies {
    var policies: AuthorizationPolicies = known(but: { $0.attribute.isOfIdentity }, isWide: true)
    policies.external = external
    return policies
  }

  /// The policies without the conditions that a login can affect by adding claims, setting headers or removing query keys.
  var beforeLogin: AuthorizationPolicies {
    known(but: { $0.attribute.isOfIdentity || $0.attribute.isChangedByLogins }, isWide: true)
  }
}

extension AuthorizationPolicies {
  /// Whether some condition tests the address of the client.
  public var testsClientAddress: Bool {
    // Leaving out the conditions on addresses makes a difference only if there are some.
    let unchanged: AuthorizationPolicies = known(but: { _ in false }, isWide: true)
    return known(but: { [.sourceAddress, .remoteAddress].contains($0.attribute) }, isWide: true) != unchanged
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
  /// Whether this only redirects to the same host and path over HTTPS, and so reveals nothing to the client.
  public var onlyRedirectsToHTTPS: Bool {
    guard case .redirect(let redirect) = action, redirect.scheme?.elementsEqual("https".utf8) == true else { return false }
    return redirect.authority == nil && redirect.uri == nil && redirect.prefixRewrite == nil
  }
}

extension Explanation.Place {
  /// This enforcement point without identity conditions, if the gateway itself sends an HTTPS redirect or preflight response. On
  /// a login's own paths, DENY and ALLOW policies are omitted, since the login responds before they run.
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
    guard (isRedirect && !isHTTPS) || plan.outcome.isPreflight else { return self }
    var place: Explanation.Place = self
    place.policies.requests = policies.requests.withoutIdentity
    return place
  }
}
