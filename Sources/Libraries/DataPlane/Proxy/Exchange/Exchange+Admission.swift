import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

// A request as the subject of its admission pipeline: how it waits for a step, and how it goes on.
extension Exchange: RequestSubject {
  var downstream: DownstreamConnectionInfo? { caller }
  var sourceLocal: Int? { peers.sourceLocal }
  var routedRequest: Exchange? { self }

  /// False when the request has been answered or waits, as for all that follow.
  func admit(byFiltersOfClient filters: SelectedFilters) -> Bool {
    let point = EnforcementPoint(.outbound(port: routeContext.port), in: state)
    return AdmissionPipeline.admit(self, at: point, through: AdmissionSteps(.otherFilters), filters: filters)
  }

  func admitByRoute() -> Bool {
    if routing.isAuthorized { return true }
    var steps = AdmissionSteps()
    if PathReadingStep.otherRoutes(of: self) != nil { steps.insert(.pathReadings) }
    if route?.authorizers.isEmpty == false || chosenDestination?.authorizers.isEmpty == false {
      steps.insert(.routeAuthorization)
    }
    return steps.isEmpty
      || AdmissionPipeline.admit(self, at: EnforcementPoint(.route(port: head.port ?? 80), in: state), through: steps)
  }

  /// Enforces the policies of a service outside the mesh.
  func admit(toEgress host: String, _ port: UInt16, of cluster: ClusterIndex?) -> Bool {
    guard state.egressPolicies != nil, let cluster else { return true }
    // The request has waited for a connection, or is tried at the same address again.
    if let known = attempt.egress, known.hasPassed, attempt.isWoken || known.leads(to: host, port) { return true }
    attempt.egress = EgressAdmission(to: snapshot.clusters[cluster].service, at: host, port, in: state)
    guard let egress = attempt.egress else { return true }
    if egress.policies.changesRequests {
      // Another attempt begins with the head that the client has sent.
      if let before = original.head { head = before.head } else { original.head = KeptHead(head) }
      original.additions?.atWorkload = []
    }
    guard admit(to: egress) else { return false }
    egress.hasPassed = true
    return true
  }

  func admitted(at point: EnforcementPoint.Kind) {
    switch point {
    case .gateway, .outbound: follow()
    case .route:
      routing.isAuthorized = true
      follow()
    case .workload:
      inboundAdmission?.hasPassed = true
      guard peers.inbound == nil, let endpoint = attempt.endpoint, endpoint.isLocal, let cluster = routing.cluster else {
        return connectToApplication()
      }
      connect(to: endpoint, in: cluster)
    case .egress(let egress):
      egress.hasPassed = true
      guard let cluster = routing.cluster else { return }
      if let endpoint = attempt.endpoint {
        connect(to: endpoint, in: cluster)
      } else {
        connectOriginal(snapshot.clusters[cluster])
      }
    }
  }

  func refused(by refusal: Admission.Refusal, at point: EnforcementPoint.Kind) {
    // To a caller on this node the workload is one more upstream, whose response may be retried elsewhere.
    if case .workload = point, peers.inbound == nil {
      let status = refusal.answer.status
      let isOverloaded = refusal.answer.isOverloaded
      let response =
        isGRPC
        ? AttemptResponse(status: 200, grpcStatus: LocalReply.grpcStatus(forHTTP: status), isOverloaded: isOverloaded)
        : AttemptResponse(status: status, isOverloaded: isOverloaded)
      settleAttempt(status: Int(status))
      if tryAgain(after: .response(response)) { return }
    }
    // A gateway verifies tokens before it routes. Without the route's CORS fields, a page could not see that its token has expired.
    if case .gateway = point, routing.plan.route == nil { routeAgain() }
    ExchangeFilters.addUnreachedFilters(to: self)
    managed?.gatewayResponse?.note(refusal, at: point)
    reply(ProxyReply(refusal))
  }

  func flush() { client?.flush() }

  // MARK: Pauses

  /// The time that an upstream's steps take counts against the attempt, as that of another node would.
  private func beginPause() {
    if peers.inbound == nil, pipeline?.isPausedBeforeUpstream == false { armPerTryTimer() }
  }

  func run(_ due: [StreamFilter], in pipeline: AdmissionPipeline) {
    beginPause()
    let filters = filters ?? ExchangeFilters(self)
    self.filters = filters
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
      // The client waits for this, and the application is not there yet to send it.
      head.headers.remove(.expect)
      var interim = ResponseHead()
      interim.begin(status: 100, framing: .none)
      client?.interim(interim)
    }
    sendWithBody(check)
  }

  /// Does nothing until enough of the body has come.
  func sendWithBody(_ check: PendingCheck) {
    guard !check.isSent, let terms = check.bodyTerms else { return }
    let isWhole = body.hasEnded || head.framing == .none
    var announced: UInt64?
    if case .length(let length) = head.framing { announced = length }
    let isTooLong = body.replay.count > terms.bytesMax || announced.map { $0 > UInt64(terms.bytesMax) } ?? false
    if terms.allowsPart || !isTooLong, let refusal = refusal(ofHolding: min(terms.bytesMax, Int(clamping: announced ?? 0))) {
      return check.complete(with: .refused(refusal))
    }
    guard isWhole || (terms.allowsPart ? body.replay.count >= terms.bytesMax : isTooLong) else { return }
    guard let checked = CheckedBody(body.replay, isWhole: isWhole, announced: announced, for: terms) else {
      return check.complete(with: .bodyTooLarge)
    }
    check.send(about: self, head, body: checked, span: tracing.span)
  }

  /// Room is taken as the bytes come, so that an announcement alone takes none. But one that cannot fit is refused at once.
  private func refusal(ofHolding announced: Int) -> Admission.Refusal? {
    let budget = worker.overload.heldBodies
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

  func addAuthorizersFields(to headers: inout HeaderBlock) {
    guard let additions = original.additions else { return }
    for field in additions.atWorkload + additions.atGateway { field.apply(to: &headers) }
  }
}
