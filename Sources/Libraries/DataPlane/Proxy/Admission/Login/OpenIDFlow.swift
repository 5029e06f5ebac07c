import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// The authorization code flow of OpenID Connect, with PKCE, as one request sees it. All its state is in the browser, so any gateway
/// can take any step.
struct OpenIDFlow {
  private let login: Login
  private let oidc: OpenIDLogin
  private let sealer: LoginCookies
  private let caches: WorkerLogins
  private let sent: RequestCookies
  /// In lower case, without the port.
  private let host: String
  private let scheme: String
  private let authority: String

  private var replies: LoginReplies { LoginReplies(login: login, caches: caches) }
  private var now: UInt64 { wallClockMilliseconds() / 1000 }
  private var origin: String { "\(scheme)://\(authority)" }

  /// Nil while the node lacks the key that encrypts the login's cookies.
  init?(_ login: Login, for head: RequestHead, with cookies: RequestCookies, _ caches: WorkerLogins) {
    guard let oidc = login.oidc, let sealer = caches.cookies(of: login, oidc) else { return nil }
    self.login = login
    self.oidc = oidc
    self.sealer = sealer
    self.caches = caches
    sent = cookies
    host = head.headers.text(head.host).lowercased()
    // The gateway has set this header, unless it trusts a proxy in front of it.
    scheme = head.headers.text(.forwardedProto)?.lowercased().hasPrefix("https") == true ? "https" : "http"
    authority = head.headers.text(head.authority)
  }

  private func callback(for origin: String) -> String {
    let parts: [String] = origin.split(separator: "://", maxSplits: 1).map(String.init)
    return "\(oidc.callbackScheme ?? parts.first ?? "")://\(oidc.callbackAuthority ?? parts.last ?? "")\(oidc.callbackPath)"
  }

  private func ask(_ question: LoginQuestion, then verdict: @escaping (LoginAnswer) -> AuthorizerVerdict) -> StepResult {
    .asks(.login(LoginWait(login: login, question: question, verdict: verdict)))
  }

  var session: WorkerLogins.OpenedSession? { caches.session(in: sent, of: login, sealer, host: host, at: now) }

  // MARK: Requests to the application

  /// Checks the request's session, and refreshes it or starts a login if necessary. On success, stores the session in `admitted`.
  func admit(_ head: RequestHead, _ progress: LoginProgress, _ admitted: inout WorkerLogins.OpenedSession?) -> StepResult {
    if let refreshed = progress.refreshed {
      admitted = refreshed
      return .passed
    }
    guard let opened = session else { return begin(head, clearing: []) }
    // The policy may have been changed to forward a token that the cookie lacks.
    let lacksAccessToken: Bool = oidc.forwardsAccessToken && opened.session.accessToken.isEmpty
    let lacksIDToken: Bool = oidc.idTokenHeader != nil && opened.session.idToken.isEmpty
    if lacksAccessToken || lacksIDToken { return begin(head, clearing: []) }
    if now < opened.session.expires {
      admitted = opened
      return .passed
    }
    guard oidc.refreshes, !opened.session.refreshToken.isEmpty else { return begin(head, clearing: []) }
    if case .refused? = progress.refreshFailure { return begin(head, clearing: sealer.clearing(of: sent)) }
    if progress.refreshFailure != nil { return begin(head, clearing: []) }
    let mayBeRedirected: Bool = head.mayBeRedirected(by: oidc)
    return ask(.refresh(opened.session)) { answer in
      var changes = CheckResponse.Changes()
      if case .failed(let failure) = answer, failure.leadsToNewLogin(mayBeRedirected: mayBeRedirected) {
        progress.refreshFailure = failure
        return .goesOn(changes)
      }
      guard case .session(let session, _) = answer, let refreshed = WorkerLogins.OpenedSession(session) else {
        return .refused(replies.refusal(for: answer))
      }
      guard let cookies = sealer.headers(for: session, host: host, replacing: sent, at: now) else { return .refused(tooLarge) }
      progress.refreshed = refreshed
      caches.count(.refreshed, of: login)
      changes.responseFields = cookies.map {
        CheckResponse.Field(name: Array("set-cookie".utf8), value: Array($0.utf8), action: .append)
      }
      return .goesOn(changes)
    }
  }

  private var tooLarge: Admission.Refusal {
    let most: Int = LoginLimits.cookiePartsMax * LoginLimits.cookieBytesMax
    return replies.defect(
      "this user's claims and tokens do not fit into \(most) bytes of cookies; have fewer groups sent, or forward no token",
      cookies: sealer.clearing(of: sent))
  }

  /// Starts a login by redirecting to the provider. A request that must not be redirected gets 401 instead.
  ///
  /// - Parameter cleared: `Set-Cookie` values that remove a session which is no longer valid.
  private func begin(_ head: RequestHead, clearing cleared: [String]) -> StepResult {
    guard head.mayBeRedirected(by: oidc) else {
      guard head.isNavigation, head.method == .post else {
        return .refused(replies.challenge("log in with a browser first", cookies: cleared))
      }
      let page: String = LoginPage.html(
        title: "You are not logged in", "Your form has not been sent. Log in, and send it again.",
        linkingTo: head.referringPath(of: origin) ?? "/")
      return .refused(replies.challenge(page, headers: LoginPage.headers, cookies: cleared))
    }
    let callback: String = callback(for: origin)
    // The callback host must share cookies with this host, or the browser would drop them.
    guard let callbackHost = (try? HTTPURL(parsing: callback))?.host, sharesCookies(with: callbackHost) else {
      return .refused(replies.defect("cookies of \(host) do not reach \(callback); correct redirectURL or cookieDomain"))
    }
    let verifier: String = Base64.encode(secureRandom(count: 32), .url)
    let query: String = head.query.map { "?" + head.headers.text($0) } ?? ""
    let target: String = head.headers.text(head.path) + query
    let attempt = LoginAttempt(
      challenge: LoginCookies.challenge(of: verifier), ends: now + oidc.attemptSeconds, origin: origin,
      target: target)
    return ask(.provider) { answer in
      guard case .provider(let provider) = answer else { return .refused(replies.refusal(for: answer)) }
      let url: String = provider.authorizationURL(
        for: oidc, callback: callback, state: sealer.seal(attempt.bytes, as: .attempt, host: host),
        nonce: LoginCookies.nonce(of: verifier), challenge: attempt.challenge)
      let cookies: [String] = [
        sealer.attemptHeader(challenge: attempt.challenge, verifier: verifier),
        sealer.targetHeader(target, of: attempt, host: host),
      ].compactMap(\.self)
      return .refused(
        replies.reply(.redirected, 302, "", "login_redirect", headers: [("location", url)], cookies: cleared + cookies))
    }
  }

  private func sharesCookies(with other: String) -> Bool {
    guard let domain = oidc.cookieDomain else { return AddressForm.unbracketed(other) == AddressForm.unbracketed(host) }
    return [host, other].allSatisfy { $0 == domain || $0.hasSuffix(".\(domain)") }
  }

  // MARK: The callback

  /// The authorization error codes that indicate misconfiguration, since no user can cause them (RFC 6749 4.1.2.1).
  private static let errorsOfSettings: Set<String> = [
    "invalid_request", "invalid_client", "unauthorized_client", "unsupported_response_type", "invalid_scope",
  ]

  /// Decodes the login attempt from the `state` parameter; nil if it does not belong to this login.
  func attempt(of head: RequestHead) -> LoginAttempt? {
    head.formParameter("state").flatMap { sealer.open(Array($0.utf8), as: .attempt, host: host) }.flatMap {
      LoginAttempt(bytes: $0)
    }
  }

  /// Handles the callback. A failure never redirects to the provider, which would cause a redirect loop.
  func finish(_ head: RequestHead) -> StepResult {
    let found: LoginAttempt? = attempt(of: head)
    let isNavigation = head.isNavigation
    func denial(_ text: String, cookies: [String] = []) -> Admission.Refusal {
      guard isNavigation else { return replies.denial(text, cookies: cookies) }
      let page: String = LoginPage.html(title: "You are not logged in", "Reason: \(text).", linkingTo: found?.target ?? "/")
      return replies.denial(page, headers: LoginPage.headers, cookies: cookies)
    }
    guard let attempt = found else { return .refused(denial("the login has a wrong state; open the page again")) }
    guard now < attempt.ends, let verifier = sealer.verifier(of: attempt, in: sent) else {
      // The user has gone back in the history, or has finished the login in another tab.
      if session != nil { return .refused(arrival(from: attempt, .admitted, cookies: [])) }
      return .refused(
        denial(
          "the login took too long, or the browser has not kept its cookie, which needs HTTPS; open the page again"))
    }
    let clearedAttemptCookie: String = sealer.attemptHeader(challenge: attempt.challenge, verifier: nil)
    // Check the `iss` parameter to prevent mix-up attacks (RFC 9207). The issuers may differ by a trailing slash.
    if let issuer = head.formParameter("iss"), ![issuer, issuer + "/"].contains(oidc.issuer), issuer != oidc.issuer + "/" {
      return .refused(denial("the login comes from another issuer", cookies: [clearedAttemptCookie]))
    }
    guard let code = head.formParameter("code") else {
      let error: String = head.formParameter("error") ?? "no code"
      let reason: String = error.printableStart + ProviderTokens.description(head.formParameter("error_description"))
      let refusal: Admission.Refusal = denial("the provider has refused the login: \(reason)", cookies: [clearedAttemptCookie])
      // Report only the error code to operators, because any visitor can forge the error description.
      return Self.errorsOfSettings.contains(error) ? ask(.rejection(error)) { _ in .refused(refusal) } : .refused(refusal)
    }
    let nonce: String = LoginCookies.nonce(of: verifier)
    return ask(.code(code, verifier: verifier, nonce: nonce, callback: callback(for: attempt.origin))) { answer in
      if case .failed(.refused(let reason)) = answer { return .refused(denial("the login has failed: \(reason)")) }
      guard case .session(let session, let idToken) = answer else { return .refused(replies.refusal(for: answer)) }
      guard let cookies = sealer.headers(for: session, host: host, replacing: sent, at: now) else { return .refused(tooLarge) }
      return .refused(
        arrival(
          from: attempt, .loggedIn, cookies: cookies + sealer.idTokenHeaders(idToken, host: host) + [clearedAttemptCookie]))
    }
  }

  /// The response that sends the browser back to the page that began the login. That page is on this host or within `cookieDomain`.
  private func arrival(from attempt: LoginAttempt, _ event: WorkerLogins.Event, cookies: [String]) -> Admission.Refusal {
    // Only a fixed callback host with a `cookieDomain` can differ from the page's host. Otherwise a relative URL is enough.
    let origin: String = oidc.callbackAuthority == nil || oidc.cookieDomain == nil ? "" : attempt.origin
    let place: String = origin + sealer.target(of: attempt, in: sent, host: host)
    guard oidc.sameSite == .strict else {
      return replies.reply(event, 302, "", "login_done", headers: [("location", place)], cookies: cookies)
    }
    // Navigate from an HTML page: a redirect would still be cross-site, and so omit a SameSite=Strict cookie.
    let escaped: String = place.utf8.map { "&#\($0);" }.joined()
    return replies.reply(
      event, 200, "<!doctype html><meta http-equiv=\"refresh\" content=\"0;url=\(escaped)\">", "login_done",
      headers: [("content-type", "text/html"), ("referrer-policy", "no-referrer")], cookies: cookies)
  }

  // MARK: The logout

  func logOut(_ head: RequestHead) -> StepResult {
    if session == nil, head.query.map({ head.headers.text($0) }) == LoginPage.endedQuery {
      let page: String = LoginPage.html(
        title: "You are logged out",
        "You may still be logged in at your identity provider. On a shared computer, log out there, too.",
        linkingTo: "/")
      return .refused(replies.reply(.admitted, 200, page, "login_ended", headers: LoginPage.headers))
    }
    // End on a logged-out page. An application page would log the user in again if the provider still has a session.
    let home: String = head.isNavigation ? "\(oidc.logoutPath)?\(LoginPage.endedQuery)" : "/"
    let idToken: String? = sealer.idToken(in: sent, host: host)
    let cookies: [String] = sealer.clearing(of: sent) + sealer.idTokenHeaders(nil, host: host)
    return ask(.logout(session?.session)) { answer in
      var place: String?
      if case .provider(let provider) = answer {
        place = provider.logoutURL(for: oidc, idToken: idToken, returningTo: "\(oidc.callbackScheme ?? scheme)://\(authority)/")
      }
      return .refused(
        replies.reply(.loggedOut, 302, "", "login_ended", headers: [("location", place ?? home)], cookies: cookies))
    }
  }
}

extension LoginFailure {
  /// Whether a failed refresh starts a new login. It does not while the provider is unavailable, because a login would fail too.
  fileprivate func leadsToNewLogin(mayBeRedirected: Bool) -> Bool {
    switch self {
    case .refused: true
    case .providerError, .misconfigured: mayBeRedirected
    case .unavailable: false
    }
  }
}
