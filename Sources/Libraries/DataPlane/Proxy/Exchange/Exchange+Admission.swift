import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

// Connects a request to its admission pipeline, which can pause and resume it.
extension Exchange: RequestSubject {
  var downstream: DownstreamConnectionInfo? { caller }
  var sourceLocal: Int? { peers.sourceLocal }
  var routedRequest: Exchange? { self }

  /// Like the `admit` functions below, returns false if the request has been answered or is paused.
  func admit(byFiltersOfClient filters: SelectedFilters) -> Bool {
    let point = EnforcementPoint(.outbound(port: routeContext.port), in: state)
    return AdmissionPipeline.admit(self, at: point, through: AdmissionSteps(.otherFilters), filters: filters)
  }

  func admitByRoute() -> Bool {
    if routing.isAuthorized { return true }
    var steps = AdmissionSteps()
    if PathVariantStep.otherRoutes(of: self) != nil { steps.insert(.pathVariants) }
    if route?.authorizers.isEmpty == false || chosenDestination?.authorizers.isEmpty == false {
      steps.insert(.routeAuthorization)
    }
    return steps.isEmpty
      || AdmissionPipeline.admit(self, at: EnforcementPoint(.route(port: head.port ?? 80), in: state), through: steps)
  }

  func refused(by refusal: Admission.Refusal, at point: EnforcementPoint.Kind) {
    // For a local caller, treat the workload's rejection as an upstream response, which may be retried elsewhere.
    if case .workload = point, peers.inbound == nil {
      let status = refusal.answer.status
      var response = workloadsAnswer(status)
      response.isOverloaded = refusal.answer.isOverloaded
      settleAttempt(status: Int(status))
      if tryAgain(after: .response(response)) { return }
    }
    // JWTs are verified before routing, so route now: without its CORS headers, a script could not read the rejection.
    if case .gateway = point, routing.plan.route == nil { routeAgain() }
    reply(refusal, at: point)
  }

  func flush() { client?.flush() }

  // MARK: Pauses

  /// Pauses for admission. Time spent in a local destination's steps counts towards the attempt, as on a remote node.
  private func beginPause() {
    if peers.inbound == nil, pipeline?.isPausedBeforeUpstream == false { armPerTryTimer() }
  }

  /// Pauses the pipeline while these filters handle the head. If a gateway's or caller's filter has changed what the route
  /// depends on, the request is routed again before the pipeline goes on.
  func run(_ due: [StreamFilter], in pipeline: AdmissionPipeline) {
    beginPause()
    let filters = openFilters()
    let isOfClient = pipeline.point.kind.isBeforeUpstream
    if isOfClient, pipeline.cursor.steps.first == .otherFilters { keepForGateway() }
    filters.run(due, isForOneAttempt: !isOfClient && peers.inbound == nil) { [self] in
      let refusal = isOfClient && filters.isRouteStale ? GatewayRouting.routeAgain(self, pipeline) : nil
      pipeline.filtersEnded(for: self, with: refusal)
    }
  }

  func send(_ check: PendingCheck) {
    beginPause()
    if check.bodyBytesWanted == 0 { return check.send(about: self, head, span: tracing.span) }
    if head.expectsContinue, !body.hasEnded {
      // The client waits for `100 Continue`, and the request has not yet reached the application that would send it.
      head.headers.remove(.expect)
      client?.sendContinue()
    }
    sendWithBody(check)
  }

  /// Sends the authorization check once enough of the request body has arrived.
  func sendWithBody(_ check: PendingCheck) {
    guard !check.isSent, let terms = check.bodyTerms else { return }
    let isWhole = body.hasEnded || head.framing == .none
    var announced: UInt64?
    if case .length(let length) = head.framing { announced = length }
    let isTooLong = body.replay.count > terms.bytesMax || announced.map { $0 > UInt64(terms.bytesMax) } ?? false
    // Reserve memory for the body, unless it is going to be refused as too long anyway.
    if terms.allowsPart || !isTooLong, let refusal = refusal(ofHolding: min(terms.bytesMax, Int(clamping: announced ?? 0))) {
      return check.complete(with: .refused(refusal))
    }
    // Wait for more of the body, unless the part for the authorizer is complete or the body is known to be too long.
    guard isWhole || (terms.allowsPart ? body.replay.count >= terms.bytesMax : isTooLong) else { return }
    guard let checked = CheckedBody(body.replay, isWhole: isWhole, announced: announced, for: terms) else {
      return check.complete(with: .bodyTooLarge)
    }
    check.send(about: self, head, body: checked, span: tracing.span)
  }

  /// Memory is reserved as bytes arrive, not for the declared length. But a length that cannot fit is rejected at once.
  private func refusal(ofHolding announced: Int) -> Admission.Refusal? {
    let budget = worker.shared.overload.heldBodies
    let fits = announced <= max(ProxyLimits.longBodyBytes, budget.free + (body.place?.bytes ?? 0), body.replay.count)
    return fits && holdBody() ? nil : Admission.Refusal(bodyOf: max(announced, body.replay.count + 1), beyond: budget)
  }

  func apply(_ changes: CheckResponse.Changes, at point: EnforcementPoint.Kind) {
    changes.apply(to: &head)
    guard !changes.responseFields.isEmpty else { return }
    if point.isBeforeUpstream {
      additions.atGateway += changes.responseFields
    } else {
      additions.atWorkload += changes.responseFields
    }
  }
}
