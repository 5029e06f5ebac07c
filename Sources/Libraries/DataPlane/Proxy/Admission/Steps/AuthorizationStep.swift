import SnapshotModel
import Traffic

/// Evaluates DENY and ALLOW policies, and for an allowed call AUDIT and dry-run policies.
enum AuthorizationStep {
  static func run(_ subject: some AdmissionSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let policies = pipeline.policies else { return .passed }
    if let refusal = pipeline.withCall(of: subject, { policies.refusal(of: $0) }), !passesWithoutIdentity(subject, pipeline) {
      return .refused(withPage(refusal, for: subject, pipeline))
    }
    if policies.leavesTrace { pipeline.trace(nil, of: subject) }
    return .passed
  }

  /// Adds a page to the denial, so that a user logged in with the wrong account sees this and can log out.
  @inline(never) private static func withPage(
    _ plain: Admission.Refusal, for subject: some AdmissionSubject, _ pipeline: AdmissionPipeline
  ) -> Admission.Refusal {
    guard let path = pipeline.findings.login?.logoutPath, let user = pipeline.findings.claims,
      subject.routedRequest?.head.isNavigation == true
    else { return plain }
    var refusal = plain
    refusal.body = Array(LoginPage.refusal(of: user, logoutPath: path).utf8)
    refusal.fields = (LoginPage.headers + [("cache-control", "no-store")]).map {
      HeaderOperations.Field(name: Array($0.utf8), value: Array($1.utf8))
    }
    return refusal
  }

  /// Whether a denied request may still get an HTTPS redirect or preflight reply. Not if a later filter could reroute it.
  @inline(never) private static func passesWithoutIdentity(_ subject: some AdmissionSubject, _ pipeline: AdmissionPipeline)
    -> Bool
  {
    guard case .gateway = pipeline.point.kind, let exchange = subject.routedRequest,
      !pipeline.cursor.steps.contains(.otherFilters), !pipeline.cursor.steps.contains(.routeAuthorization),
      exchange.filters?.isRouteStale != true, let policies = pipeline.policies
    else { return false }
    let outcome: RouteOutcome = exchange.routing.plan.outcome
    let isRedirect: Bool = outcome == .redirectToHTTPS || (outcome == .redirect && exchange.route?.onlyRedirectsToHTTPS == true)
    guard (isRedirect && !exchange.isHTTPS) || outcome.isPreflight else { return false }
    return pipeline.withCall(of: subject) { policies.allowsWithoutIdentity($0) }
  }

  /// Fast path: the rule index allows most requests without collecting all their attributes.
  @inline(__always) static func run(request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    var peer: PeerIdentity?
    if !pipeline.point.kind.isBeforeUpstream {
      peer = request.downstream?.identity ?? request.sourceLocal.map { request.state.localPeers[$0].identity }
    }
    return pipeline.policies?.allowsByIndex(&request.head, from: peer) == true ? .passed : run(request, pipeline)
  }
}
