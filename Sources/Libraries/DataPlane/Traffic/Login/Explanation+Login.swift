import HTTPCodec
import Primitives
import SnapshotModel

extension Explanation {
  /// Adds the login that protects the route. A broken login, or a response on a login's own path, becomes the verdict.
  ///
  /// - Returns: false where the login answers the request, so that no later step sees it.
  public mutating func addLogin(for head: RequestHead, at listener: GatewayListener, isHTTPS: Bool, _ claims: VerifiedClaims?)
    -> Bool
  {
    guard let logins = listener.access.logins, let selection = listener.loginSelection(for: head, isHTTPS: isHTTPS, claims)
    else { return true }
    let owners = selection.owners(ofPath: head.headers.copy(head.path))
    guard let index = owners.first(where: { logins[$0].problem == nil }) ?? owners.first ?? selection.required else {
      return true
    }
    let login = logins[index]
    if let problem = login.problem {
      // A negative index is one of the stand-ins of `GatewayLogins`, which belong to no policy.
      let subject = index < 0 ? "no login can be passed" : "the login of SecurityPolicy \(login.policy) cannot work"
      verdict = Verdict(kind: .denied, sentence: "\(subject): \(problem)", status: 500, flags: "-")
      return false
    }
    if !owners.isEmpty {
      // Keep an earlier denial, because external authorization and JWT verification run before the login.
      if verdict.kind != .denied { answer(head, atPathOf: login) }
      return false
    }
    let methods: [String?] = [
      login.passwords.map { _ in "a password" }, login.apiKeys.map { _ in "an API key" },
      login.oidc.map { "a login at \($0.issuer)\($0.passesVerifiedTokens ? " or a verified token" : "")" },
    ]
    let needs = methods.compactMap(\.self).joined(separator: " and ")
    policies.append(
      Policy(name: "login", value: "SecurityPolicy \(login.policy) demands \(needs); explained without its claims"))
    if selection.isAmbiguous { refuseAmbiguousPath() }
    return true
  }

  private mutating func answer(_ head: RequestHead, atPathOf login: Login) {
    for index in rules.indices { rules[index].isDeciding = false }
    split = []
    policies = []
    clusters = []
    let owner = "of SecurityPolicy \(login.policy), which the gateway answers itself"
    let isLogout: Bool = login.oidc?.callbackPath != head.headers.text(head.path)
    if isLogout, head.query.map({ head.headers.text($0) }) == LoginPage.endedQuery {
      verdict = Verdict(kind: .directResponse, sentence: "the page after a logout \(owner)", status: 200, flags: "-")
    } else if isLogout {
      verdict = Verdict(kind: .redirect, sentence: "the logout path \(owner)", status: 302, flags: "-")
    } else if head.formParameter("state") == nil {
      let sentence = "the callback \(owner); without the state of a login that it has begun, it refuses"
      verdict = Verdict(kind: .directResponse, sentence: sentence, status: 401, flags: "-")
    } else {
      verdict = Verdict(kind: .directResponse, sentence: "the callback \(owner)", flags: "-")
    }
  }
}

extension GatewayListener {
  /// Nil where no login looks at the request.
  fileprivate func loginSelection(for head: RequestHead, isHTTPS: Bool, _ claims: VerifiedClaims?) -> LoginSelection? {
    guard let logins = access.logins else { return nil }
    var random = SeededGenerator(seed: 0)
    var facts = RouteFacts.none
    let plan = Router.route(head, in: [self], at: 0, isHTTPS: isHTTPS, claims, random: &random, facts: &facts)
    let selection = LoginSelection(logins, for: head, on: plan.route, in: table, isHTTPS: isHTTPS, claims)
    return selection.isExempt(plan.outcome, isHTTPS: isHTTPS) ? nil : selection
  }

  /// Whether the request is for the callback or the logout path of a login.
  func isPathOfLogin(_ head: RequestHead, isHTTPS: Bool, _ claims: VerifiedClaims?) -> Bool {
    loginSelection(for: head, isHTTPS: isHTTPS, claims)?.owners(ofPath: head.headers.copy(head.path)).isEmpty == false
  }
}
