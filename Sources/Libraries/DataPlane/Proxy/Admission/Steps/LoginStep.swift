import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Enforces the SecurityPolicy of a gateway's route. The step restarts after each pause, so it changes the request only once all
/// authentication methods have passed.
struct LoginStep {
  private let exchange: Exchange
  private let pipeline: AdmissionPipeline
  private let logins: GatewayLogins
  private let gateway: Int
  private let progress: LoginProgress
  private let caches: WorkerLogins

  private init?(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) {
    guard case .gateway(let gateway) = pipeline.point.kind, let exchange = request.routedRequest,
      let logins = exchange.snapshot.gateways[gateway].access.logins
    else { return nil }
    self.exchange = exchange
    self.pipeline = pipeline
    self.logins = logins
    self.gateway = gateway
    progress = pipeline.findings.login ?? LoginProgress()
    pipeline.findings.login = progress
    caches = exchange.worker.loginCaches
    caches.adopt(exchange.state)
  }

  static func run(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let step = LoginStep(request, pipeline) else { return .passed }
    let result: StepResult = step.run()
    if case .passed = result { return result }
    step.exchange.expectLoginCookie()
    return result
  }

  /// Checks the login again for the final route, since claims, filters and authorizers may have changed the route.
  static func runForFinalRoute(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    // At a listener without logins, only a request that carries login cookies or headers has a `LoginProgress`.
    guard pipeline.findings.login != nil, let step = LoginStep(request, pipeline) else { return .passed }
    let result: StepResult = step.logins.guardsRoutes ? step.enforceForFinalRoute() : .passed
    if case .passed = result { LoginFieldsStep.finish(step.exchange, step.progress, step.logins) }
    return result
  }

  private var selection: LoginSelection {
    LoginSelection(
      logins, for: exchange.head, on: exchange.routing.plan.route, in: exchange.snapshot.gateways[gateway].table,
      isHTTPS: exchange.isHTTPS, pipeline.findings.claims)
  }

  private func isExempt(_ selection: LoginSelection) -> Bool {
    selection.isExempt(exchange.routing.plan.outcome, isHTTPS: exchange.isHTTPS)
  }

  /// Serves the callback or logout path of a login, or else enforces the login that the request's route requires, if any.
  private func run() -> StepResult {
    // Route now if JWT claims may affect the route. With filters, keep the route for which they were selected.
    if pipeline.filters == nil, exchange.routing.plan.route == nil || pipeline.findings.claims != nil { exchange.routeAgain() }
    let selection: LoginSelection = selection
    if isExempt(selection) { return .passed }
    let path: [UInt8] = exchange.head.headers.copy(exchange.head.path)
    let owners: [Login] = selection.owners(ofPath: path).map { logins.all[$0] }
    if !owners.isEmpty { return serve(path, of: owners) }
    guard let index = selection.required else {
      removeWhatOnlyLoginsSay()
      return .passed
    }
    return enforce(logins[index], isGuest: logins.guests.contains(index), isAmbiguous: selection.isAmbiguous)
  }

  /// Refuses a request whose final route requires another login than the one that it has passed.
  private func enforceForFinalRoute() -> StepResult {
    let selection: LoginSelection = selection
    guard !isExempt(selection), exchange.routing.plan.route != nil, let index = selection.required else { return .passed }
    if selection.isAmbiguous { return .refused(.ambiguousPath) }
    let login: Login = logins[index]
    guard login.policy == progress.policy else {
      let replies = LoginReplies(login: login, caches: caches)
      return .refused(
        replies.reply(.refused, 403, "the request was routed again, to a route with another login", "login_denied"))
    }
    return login.servesDashboard ? showDashboard(login) : .passed
  }

  // MARK: Methods

  /// Runs each method of the login in turn: password, API key, OpenID Connect. If all pass, writes the client's identity into
  /// the request's headers, and hands the claims to the later steps.
  ///
  /// - Parameters:
  ///   - isGuest: whether the login is that of a team or tenant at another's gateway. The gateway's policies then do not see
  ///     its claims.
  ///   - isAmbiguous: whether an application could read the path as that of a route with other rules.
  private func enforce(_ login: Login, isGuest: Bool, isAmbiguous: Bool) -> StepResult {
    let replies = LoginReplies(login: login, caches: caches)
    guard login.problem == nil else { return .refused(replies.unusable) }
    // A client that would be denied whatever its login must not be able to try passwords.
    if let policies = pipeline.policies, policies.steps.contains(.authorization),
      let refusal = pipeline.withCall(of: exchange, { policies.refusal(beforeLoginOf: $0) })
    {
      return .refused(refusal)
    }
    var headers: [(name: String?, value: String)] = []
    var subject: String?
    if let passwords = login.passwords {
      if let result = checkPassword(passwords, replies) { return result }
      subject = exchange.head.basicCredentials?.user
      progress.user = subject.map { ($0, passwords.hashes[$0]) }
      headers.append((passwords.userHeader, subject ?? ""))
    }
    if let apiKeys = login.apiKeys {
      guard let client = exchange.head.apiKey(in: apiKeys.places).flatMap({ caches.client(with: $0, of: login) }) else {
        return .refused(replies.denial("the API key is missing or unknown"))
      }
      subject = subject ?? client
      progress.client = (client, apiKeys.keys[client])
      headers.append((apiKeys.clientHeader, client))
    }
    var claims: VerifiedClaims? = subject.map { VerifiedClaims(.object(["iss": .string(login.policy), "sub": .string($0)])) }
    var sessionClaims: VerifiedClaims?
    if let oidc = login.oidc, let verified = pipeline.findings.claims, oidc.passes(tokenOf: verified.issuer) {
      claims = verified
    } else if let oidc = login.oidc {
      guard let flow = OpenIDFlow(login, for: exchange.head, with: progress.cookies, caches) else {
        return waitForKey(of: login)
      }
      var admitted: WorkerLogins.OpenedSession?
      let result: StepResult = flow.admit(exchange.head, progress, &admitted)
      guard let admitted else { return result }
      claims = admitted.claims
      sessionClaims = admitted.claims
      progress.logoutPath = oidc.logoutPath
      if oidc.forwardsAccessToken { headers.append(("authorization", "Bearer \(admitted.session.accessToken)")) }
      headers.append((oidc.idTokenHeader, (oidc.idTokenHeader == "authorization" ? "Bearer " : "") + admitted.session.idToken))
    }
    if let oidc = login.oidc, let claims { headers += oidc.headers(for: claims) }
    // Reject an ambiguous path before the request gets the user's tokens, which are meant for another route.
    if isAmbiguous { return .refused(.ambiguousPath) }
    writeIdentity(headers, sessionClaims: sessionClaims, of: login, isGuest: isGuest)
    // Prefer the claims of a verified JWT to the mere user or client name from a password or API key.
    if !isGuest, login.oidc != nil || pipeline.findings.claims == nil { pipeline.findings.claims = claims }
    progress.policy = login.policy
    progress.issuer = login.oidc?.issuer
    caches.count(.admitted, of: login)
    return .passed
  }

  /// Replaces what the client's headers say about its identity with what the login has found out.
  @inline(__always) private func writeIdentity(
    _ headers: [(name: String?, value: String)], sessionClaims: VerifiedClaims?, of login: Login, isGuest: Bool
  ) {
    removeWhatOnlyLoginsSay(with: login.identityHeaders)
    if let sessionClaims, !isGuest { pipeline.policies?.addClaimHeaders(ofLogin: sessionClaims, to: &exchange.head) }
    if let apiKeys = login.apiKeys, apiKeys.removesKey { exchange.head.removeAPIKeys(in: apiKeys.places) }
    for (name, value) in headers {
      if let header = name.flatMap({ HeaderName($0) }) { _ = exchange.head.headers.set(header, Array(value.utf8)) }
    }
  }

  /// Removes the headers that only logins may set, even on open routes, which may lead to the same application.
  private func removeWhatOnlyLoginsSay(with identityHeaders: [String] = []) {
    let names: [[UInt8]] = identityHeaders.map { Array($0.utf8) } + logins.reservedHeaders.filter(\.isEverywhere).map(\.name)
    for name in names { exchange.head.headers.removeSpellings(of: name) }
    progress.reservedHeaders.removeAll { !exchange.head.headers.containsSpelling(of: $0.name) }
  }

  /// Returns nil if the password is correct.
  private func checkPassword(_ passwords: PasswordLogin, _ replies: LoginReplies) -> StepResult? {
    if progress.isPasswordRight { return nil }
    let text: String = "the user or the password is missing or wrong"
    func headers() -> [(String, String)] {
      [("www-authenticate", "Basic realm=\"\(replies.login.policy)\", charset=\"UTF-8\"")]
    }
    func denial() -> Admission.Refusal { replies.denial(text, headers: headers()) }
    guard let (user, password) = exchange.head.basicCredentials else {
      return .refused(replies.challenge(text, headers: headers()))
    }
    // Checking an unknown user takes as long as checking a known one, so timing does not reveal user names.
    let userExists: Bool = passwords.hashes[user] != nil
    let hash: String = passwords.hashes[user] ?? passwords.hashes.first?.value ?? ""
    if hash.hasPrefix("{SHA}") {
      return constantTimeEqual(Base64.encode(SHA1.hash(password)).utf8, hash.utf8.dropFirst(5)) && userExists
        ? nil : .refused(denial())
    }
    let now: Instant = exchange.worker.loop.now
    if userExists, caches.passwords.contains(password, for: hash, at: now) { return nil }
    let wait = LoginWait(login: replies.login, question: .password(password, hash: hash)) {
      [progress, caches] answer in
      switch answer {
      case .done where userExists:
        progress.isPasswordRight = true
        caches.passwords.insert(password, for: hash, at: now)
        return .goesOn(CheckResponse.Changes())
      case .done, .failed(.refused): return .refused(denial())
      default: return .refused(replies.refusal(for: answer))
      }
    }
    return .asks(.login(wait))
  }

  /// The cookie key is created or fetched shortly after its policy takes effect.
  private func waitForKey(of login: Login) -> StepResult {
    if progress.hasWaitedForKey { return .refused(LoginReplies(login: login, caches: caches).unusable) }
    progress.hasWaitedForKey = true
    return .asks(.login(LoginWait(login: login, question: .key) { _ in .goesOn(CheckResponse.Changes()) }))
  }

  // MARK: The gateway's own paths

  /// Serves a callback or logout path. If several logins share it, `state` or the cookie selects the login.
  private func serve(_ path: [UInt8], of owners: [Login]) -> StepResult {
    let head: RequestHead = exchange.head
    progress.isCallback = true
    var flows: [(flow: OpenIDFlow, isCallback: Bool)] = []
    for login in owners where login.problem == nil {
      guard let flow = OpenIDFlow(login, for: head, with: progress.cookies, caches) else { return waitForKey(of: login) }
      flows.append((flow, login.oidc?.callbackPath.utf8.elementsEqual(path) ?? false))
    }
    guard
      let meant = flows.first(where: { $0.isCallback ? $0.flow.attempt(of: head) != nil : $0.flow.session != nil })
        ?? flows.first
    else { return .refused(LoginReplies(login: owners[0], caches: caches).unusable) }
    return meant.isCallback ? meant.flow.finish(head) : meant.flow.logOut(head)
  }

  private func showDashboard(_ login: Login) -> StepResult {
    let head: RequestHead = exchange.head
    let headers: [HTTPField] = ["origin", "sec-fetch-site", "if-none-match", "content-type"].compactMap { name in
      HeaderName(name).flatMap { head.headers.value($0) }.map { HTTPField(name, head.headers.text($0)) }
    }
    let request = HTTPRequest(
      head.headers.text(head.methodName), head.headers.text(head.path), query: head.query.map { head.headers.text($0) },
      authority: head.headers.text(head.authority), headers: headers)
    let replies = LoginReplies(login: login, caches: caches)
    let wait = LoginWait(login: login, question: .dashboard(request)) { answer in
      guard case .page(let page) = answer else { return .refused(replies.refusal(for: answer)) }
      return .refused(Admission.Refusal(page: page))
    }
    return .asks(.login(wait))
  }

  // MARK: Open streams

  /// Ends a long-lived request if its route now needs a login that it has not passed, or its user or client was removed.
  static func refusal(of stream: some OpenStream, in new: ServingState) -> Admission.Refusal? {
    guard let caller = stream.downstream, caller.port.isGateway, stream.hasPassedGateway, let gateway = caller.gateway(in: new),
      let logins = new.snapshot.gateways[gateway].access.logins, logins.guardsRoutes, stream.isLongLived,
      let head = stream.requestAtGateway
    else { return nil }
    let findings: AdmissionPipeline.Findings? = stream.pipeline?.gateway
    let selection = LoginSelection(
      logins, routing: head, at: new.snapshot.gateways[gateway], isHTTPS: head.isHTTPS, findings?.claims)
    guard let index = selection.required else { return nil }
    let login: Login = logins[index]
    if let progress = findings?.login, progress.policy == login.policy, login.problem == nil, progress.holds(for: login) {
      return nil
    }
    let refusal: Admission.Refusal = LoginReplies(login: login, caches: stream.worker.loginCaches).denial("log in again")
    AdmissionPipeline.record(refusal, of: stream, at: .gateway(gateway))
    return refusal
  }
}
