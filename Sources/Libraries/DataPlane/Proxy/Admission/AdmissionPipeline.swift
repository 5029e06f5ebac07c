import SnapshotModel
import Telemetry
import Traffic

enum StepResult {
  case passed
  /// Indirect, so that the result of a passing step does not carry the space for a response.
  indirect case refused(Admission.Refusal)
  /// The pipeline pauses until a service outside the proxy has answered.
  indirect case asks(PendingCheck.Question)
  /// The pipeline pauses until these filters have passed the request's head on.
  case runs([StreamFilter])

  init(_ refusal: Admission.Refusal?) { self = refusal.map(Self.refused) ?? .passed }
}

/// Runs the admission steps of a request or connection, one enforcement point after another (Envoy, "filter manager").
///
/// The request or connection is called the subject. A subject gets its pipeline at the first enforcement point that has steps,
/// and reuses the pipeline for later requests. A callback to the subject may begin the next request, so a method must do
/// nothing more after such a callback.
final class AdmissionPipeline {
  struct Cursor {
    /// The step that runs, and those after it.
    var steps = AdmissionSteps()
    /// The index of the current authorizer in this step. All earlier ones have allowed the call.
    var authorizer = 0

    mutating func advance() {
      steps.removeFirst()
      authorizer = 0
    }
  }

  /// The results of an enforcement point, which routing, filters, logs and reauthorization read later.
  struct Findings {
    var claims: VerifiedClaims?
    var trace: DecisionTrace?
    var login: LoginProgress?
  }

  private(set) var point: EnforcementPoint
  private(set) var policies: InboundPolicies?
  private(set) var cursor = Cursor()
  private(set) var pending: PendingCheck?
  var filters: SelectedFilters?
  private(set) var gateway = Findings()
  var workload = Findings()
  var egress = Findings()

  /// The findings of the current enforcement point.
  var findings: Findings {
    get {
      switch point.kind {
      case .gateway, .outbound, .route: gateway
      case .workload: workload
      case .egress: egress
      }
    }
    set {
      switch point.kind {
      case .gateway, .outbound, .route: gateway = newValue
      case .workload: workload = newValue
      case .egress: egress = newValue
      }
    }
  }

  init(at point: EnforcementPoint) { self.point = point }

  /// Resets the pipeline for the subject's next request.
  func reset() {
    cursor = Cursor()
    gateway = Findings()
    workload = Findings()
    egress = Findings()
  }

  // MARK: Running

  /// Returns true if all steps passed synchronously. Otherwise the subject gets `refused` or, later, `admitted`.
  static func admit(
    _ subject: some AdmissionSubject, at point: consuming EnforcementPoint, through steps: AdmissionSteps,
    of policies: InboundPolicies? = nil, filters: SelectedFilters? = nil
  ) -> Bool {
    let pipeline: AdmissionPipeline
    if let existing = subject.pipeline {
      pipeline = existing
      pipeline.point = point
    } else {
      pipeline = AdmissionPipeline(at: point)
      subject.pipeline = pipeline
    }
    if pipeline.policies !== policies { pipeline.policies = policies }
    pipeline.filters = filters
    pipeline.cursor = Cursor(steps: steps)
    return pipeline.advance(subject)
  }

  /// Runs the remaining steps until one refuses or pauses. Returns true if all have passed.
  private func advance(_ subject: some AdmissionSubject) -> Bool {
    while let step = cursor.steps.first {
      switch subject.run(step, in: self) {
      case .passed:
        cursor.advance()
        continue
      case .refused(let refusal): refuse(subject, with: refusal)
      case .asks(let question): ask(question, about: subject)
      case .runs(let filters): subject.run(filters, in: self)
      }
      return false
    }
    return true
  }

  private func resume(_ subject: some AdmissionSubject) {
    if advance(subject) { subject.admitted(at: point.kind) }
  }

  // MARK: Pauses

  private func ask(_ question: PendingCheck.Question, about subject: some AdmissionSubject) {
    let check = PendingCheck(question, at: point) { [self] verdict in
      pending = nil
      answered(question, with: verdict, about: subject)
      subject.flush()
    }
    pending = check
    subject.send(check)
  }

  /// Continues after a service has answered. The cursor stays at the step that asked, so that step runs again: it asks its
  /// next authorizer, or goes on with what the answer has left in the findings.
  private func answered(
    _ question: PendingCheck.Question, with verdict: AuthorizerVerdict, about subject: some AdmissionSubject
  ) {
    switch verdict {
    case .goesOn(let changes):
      subject.apply(changes, at: point.kind)
      // An authorizer with `clearsRoute` makes a gateway route the changed request again, which may itself end in a refusal.
      if case .authorizer(let authorizer, _, _) = question, authorizer.clearsRoute, changes.changesRequest,
        case .gateway = point.kind, let exchange = subject.routedRequest,
        let refusal = GatewayRouting.routeAgain(exchange, self)
      {
        return refuse(subject, with: refusal)
      }
      if let number = question.authorizerNumber { cursor.authorizer = number + 1 }
      resume(subject)
    case .refused(var refusal):
      // Name the CUSTOM policy whose authorizer has denied the call.
      if cursor.steps.first == .externalAuthorization, let policies, let number = question.authorizerNumber, refusal.isDenial {
        withCall(of: subject) { policies.attribute(&refusal, toAuthorizer: number, of: $0) }
      }
      refuse(subject, with: refusal)
    }
  }

  /// Ends the pause of `StepResult.runs`.
  func filtersEnded(for subject: some AdmissionSubject, with refusal: Admission.Refusal?) {
    if let refusal { return refuse(subject, with: refusal) }
    resume(subject)
  }

  /// Cancels admission because the request, the connection or the current attempt has ended.
  func cancel() {
    pending?.cancel()
    pending = nil
  }

  /// Whether the request is still waiting in a step of its gateway, calling workload or route.
  var isPausedBeforeUpstream: Bool { !cursor.steps.isEmpty && point.kind.isBeforeUpstream }

  // MARK: Records

  private func refuse(_ subject: some AdmissionSubject, with refusal: Admission.Refusal) {
    if refusal.denial != nil { trace(refusal, of: subject) }
    Self.record(refusal, of: subject, at: point.kind)
    subject.refused(by: refusal, at: point.kind)
  }

  /// Records every rejection, whether by a step, by a filter's local reply or by ending an open stream. It updates the rejection
  /// counters, the call records and the workload's metrics.
  ///
  /// - Parameter point: nil for a network filter, which runs after all steps.
  static func record(_ refusal: Admission.Refusal, of subject: some AdmissionSubject, at point: EnforcementPoint.Kind?) {
    var ends = subject.ends
    switch point {
    case .gateway(let index):
      // The step `callRecord` records a call that passes. If that step is still ahead, the refusal must record the call.
      let isCallUnrecorded: Bool = subject.pipeline?.cursor.steps.contains(.callRecord) == true
      if isCallUnrecorded {
        subject.recordCall(atGateway: index, isRefused: refusal.isDenial)
      }
      // The call has ended at the gateway, so the refusal is not counted for the destination.
      ends.target = nil
      ends.service = nil
    case .workload: subject.inboundAdmission?.refuse(with: refusal)
    case .outbound, .route, .egress, nil: break
    }
    // A denied connection that may still turn out to be HTTP is counted later, if it closes without a request.
    guard !refusal.mayAdmitRequests, !subject.mayGetRequestAfterDenial,
      let reason = RefusedCall.Reason(ofAdmission: refusal.answer)
    else { return }
    subject.worker.refusals.count(reason, refusal.answer.details, ends, in: subject.state)
  }

  /// Records an authorization decision if the audit log or a policy requires it.
  ///
  /// - Parameter refusal: nil if the policies allow the call.
  func trace(_ refusal: Admission.Refusal?, of subject: some AdmissionSubject) {
    // Audit and dry-run policies trace every call. Otherwise only refusals are traced, and only if there is an audit log.
    guard let policies, policies.leavesTrace || (refusal != nil && subject.worker.state.options.auditLog != nil) else { return }
    let place = DecisionTrace.Place(point, calledBy: subject.sourceLocal)
    let trace = withCall(of: subject) { DecisionTrace(refusal?.denial, by: policies, of: $0, at: place, subject.worker) }
    if trace.isRequest { trace.record(on: subject.worker) }
    findings.trace = trace
  }

  /// Passes `body` the call's attributes at the current enforcement point. `body` must not retain them.
  @inline(__always) func withCall<Result>(
    of subject: some AdmissionSubject, _ body: (InboundCall<InboundRequest>) -> Result
  ) -> Result {
    subject.withRequest { body(point.call($0, of: subject, claims: findings.claims)) }
  }
}
