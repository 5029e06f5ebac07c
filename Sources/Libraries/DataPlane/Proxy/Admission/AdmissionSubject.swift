import HTTPCodec
import SnapshotModel
import Traffic

/// A request or connection that an `AdmissionPipeline` decides about. Types conform through `RequestSubject` or `ConnectionSubject`.
protocol AdmissionSubject: AnyObject {
  var worker: Worker { get }
  /// The serving state with which the request or connection began.
  var state: ServingState { get }
  /// The client connection; nil if the proxy itself makes the call on a workload's behalf.
  var downstream: DownstreamConnectionInfo? { get }
  /// The calling workload where it runs on this node, an index into the state's local workloads.
  var sourceLocal: Int? { get }
  /// The SNI from the ClientHello of a TLS passthrough connection.
  var serverName: [UInt8]? { get }
  var ends: CallEnds { get }
  /// Nil for connections, and for the mesh's own calls, which pass no gateway and take no route.
  var routedRequest: Exchange? { get }
  /// True for a connection whose protocol is not known yet. It counts a denial itself, when it ends without a request.
  var mayGetRequestAfterDenial: Bool { get }
  var pipeline: AdmissionPipeline? { get set }
  var inboundAdmission: InboundAdmission? { get set }

  func run(_ step: AdmissionStep, in pipeline: AdmissionPipeline) -> StepResult
  /// Lends the request to policies; nil for a connection.
  func withRequest<Result>(_ body: (InboundRequest?) -> Result) -> Result
  /// Sends the check as soon as enough of the body is there.
  func send(_ check: PendingCheck)
  func apply(_ changes: CheckResponse.Changes, at point: EnforcementPoint.Kind)
  /// Runs the filters and then calls `AdmissionPipeline.filtersEnded`, unless a filter responds to the client.
  func run(_ filters: [StreamFilter], in pipeline: AdmissionPipeline)
  func recordCall(atGateway gateway: Int, isRefused: Bool)

  /// Called when the last step passes after the pipeline had paused.
  func admitted(at point: EnforcementPoint.Kind)
  func refused(by refusal: Admission.Refusal, at point: EnforcementPoint.Kind)
  /// Flushes any response that the result of an external check produced.
  func flush()
}

protocol RequestSubject: AdmissionSubject {
  var head: RequestHead { get set }
}

protocol ConnectionSubject: AdmissionSubject {}

// The step dispatch for requests and for connections. Neither switch has a default, so a new step must handle both to compile.

extension RequestSubject {
  func run(_ step: AdmissionStep, in pipeline: AdmissionPipeline) -> StepResult {
    switch step {
    case .peerAuthentication: PeerAuthenticationStep.run(self, pipeline)
    case .loginFields: LoginFieldsStep.run(self, pipeline)
    case .firstFilters: FilterStep.run(.first, self, pipeline)
    case .externalAuthorization: ExternalAuthorizationStep.run(self, pipeline)
    case .authenticationFilters: FilterStep.run(.authentication, self, pipeline)
    case .jwt: JWTStep.run(self, pipeline)
    case .login: LoginStep.run(self, pipeline)
    case .claimRouting: GatewayRouting.routeByClaims(self, pipeline)
    case .authorizationFilters: FilterStep.run(.authorization, self, pipeline)
    case .authorization: AuthorizationStep.run(request: self, pipeline)
    case .applicationLimits: StepResult(inboundAdmission?.acquire(.request))
    case .callRecord: recordAdmittedCall(at: pipeline.point.kind)
    case .otherFilters: FilterStep.run(.admitted, self, pipeline)
    case .loginRoute: LoginStep.runForFinalRoute(self, pipeline)
    case .pathVariants: PathVariantStep.run(self)
    case .routeAuthorization: ExternalAuthorizationStep.runForRoute(self, pipeline)
    }
  }

  @inline(__always) func withRequest<Result>(_ body: (InboundRequest?) -> Result) -> Result {
    let request = worker.inboundRequest
    request.hold(head)
    defer { request.letGo() }
    return body(request)
  }

  var serverName: [UInt8]? { nil }
  var mayGetRequestAfterDenial: Bool { false }
}

extension ConnectionSubject {
  func run(_ step: AdmissionStep, in pipeline: AdmissionPipeline) -> StepResult {
    switch step {
    case .peerAuthentication: PeerAuthenticationStep.run(self, pipeline)
    case .externalAuthorization: OpaqueConnectionStep.runForAuthorizers(self, pipeline)
    case .jwt: OpaqueConnectionStep.runForTokens(pipeline)
    case .authorization: AuthorizationStep.run(self, pipeline)
    case .applicationLimits: StepResult(inboundAdmission?.acquire(.connection))
    case .callRecord: recordAdmittedCall(at: pipeline.point.kind)
    // Network filters see the bytes once both ends are connected: `ConnectionFilters`.
    case .firstFilters, .authenticationFilters, .authorizationFilters, .otherFilters: .passed
    case .loginFields, .login, .claimRouting, .loginRoute, .pathVariants, .routeAuthorization: .passed
    }
  }

  var routedRequest: Exchange? { nil }
  func withRequest<Result>(_ body: (InboundRequest?) -> Result) -> Result { body(nil) }
  func apply(_ changes: CheckResponse.Changes, at point: EnforcementPoint.Kind) {}
  func run(_ filters: [StreamFilter], in pipeline: AdmissionPipeline) { pipeline.filtersEnded(for: self, with: .filterFailed) }
  func flush() {}
}

// The entry points of the pipeline. Each returns true if the subject may proceed immediately.

extension AdmissionSubject {
  /// Whether the caller has a mesh identity, so that in Istio the call would use mutual TLS.
  var hasIdentity: Bool { sourceLocal != nil || downstream?.peer != nil }

  /// - Parameter policies: the policies of the Gateway that owns the request's route.
  @inline(__always) func admit(atGateway index: Int, by policies: InboundPolicies?, filters: SelectedFilters? = nil) -> Bool {
    var steps = policies?.steps ?? AdmissionSteps()
    if let filters { steps.formUnion(filters.steps) }
    guard !steps.isEmpty else {
      recordCall(atGateway: index, isRefused: false)
      return true
    }
    steps.insert(.callRecord)
    return AdmissionPipeline.admit(
      self, at: EnforcementPoint(.gateway(index), in: state), through: steps, of: policies, filters: filters)
  }

  func admit(to egress: EgressAdmission) -> Bool {
    pipeline?.egress = AdmissionPipeline.Findings()
    return AdmissionPipeline.admit(
      self, at: EnforcementPoint(.egress(egress), in: state), through: egress.policies.steps, of: egress.policies)
  }

  /// - Parameter targetState: the serving state that `target` indexes into.
  @inline(__always) fileprivate func admit(to target: InboundTarget, in targetState: ServingState, filters: SelectedFilters?)
    -> Bool
  {
    let policies = targetState.policies(at: target)
    var steps = policies?.steps ?? AdmissionSteps()
    if target.cluster != nil { steps.insert(.applicationLimits) }
    if let filters { steps.formUnion(filters.steps) }
    return steps.isEmpty
      || AdmissionPipeline.admit(
        self, at: EnforcementPoint(.workload(target), in: targetState), through: steps, of: policies, filters: filters)
  }

  /// Releases the limits and counters that the request or connection holds at a local workload.
  @inline(__always) func endInboundAdmission() {
    inboundAdmission?.end()
    inboundAdmission = nil
    pipeline?.workload = AdmissionPipeline.Findings()
  }

  fileprivate func recordAdmittedCall(at point: EnforcementPoint.Kind) -> StepResult {
    if case .gateway(let index) = point { recordCall(atGateway: index, isRefused: false) }
    return .passed
  }
}

extension RequestSubject {
  /// The only entry point for requests into a local workload, from any port or hop. It runs after rewrites and endpoint
  /// selection. Always call `endInboundAdmission` afterwards, even after a refusal.
  func admit(to target: InboundTarget, by addressed: AddressedCall?) -> Bool {
    let targetState = target.isNew ? worker.state : state
    ForwardedClientCert.tell(of: downstream, sourceLocal, to: target, in: &head, worker, state)
    inboundAdmission = InboundAdmission(target, addressed, in: targetState)
    if state.traces || targetState.traces, let span = worker.spans.beginServerSpan(&head, at: target, of: targetState) {
      inboundAdmission?.span = span
    }
    return admit(
      to: target, in: targetState,
      filters: targetState.filters == nil
        ? nil : SelectedFilters(forRequestTo: target, isTLS: hasIdentity, in: targetState, on: worker))
  }

  /// Reacquires the application's limits for an admitted request that released them while waiting for a connection.
  func admitAgain() -> Bool {
    guard let point = inboundAdmission?.point(in: state), inboundAdmission?.limits != nil else { return true }
    return AdmissionPipeline.admit(self, at: point, through: AdmissionSteps(.applicationLimits))
  }

  /// The workload port behind a local endpoint; nil if the workload has left. Choosing one service never weakens the policies of
  /// another that the request's host names.
  @inline(__always) func inboundTarget(of endpoint: Endpoint, for service: Int?) -> InboundTarget? {
    guard var target = state.target(of: endpoint, for: service, latest: worker.state) else { return nil }
    if state.hasSharedServices, state.namesAnotherService(head, than: target) { target.isAmbiguous = true }
    return target
  }
}

extension ConnectionSubject {
  /// The only entry point for opaque connections into a local workload. Always call `endInboundAdmission` afterwards, even after
  /// a refusal.
  func admit(to target: InboundTarget, by addressed: AddressedCall?) -> Bool {
    let targetState = target.isNew ? worker.state : state
    inboundAdmission = InboundAdmission(target, addressed, in: targetState)
    return admit(to: target, in: targetState, filters: nil)
  }
}
