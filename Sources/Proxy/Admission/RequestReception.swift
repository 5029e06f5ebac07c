import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// A request at the workload that it is for, when that is one of this node. Where it was sent from here, the workload is to it what
// another node would be: what that says instead of its application is one more answer, and may be tried elsewhere.
extension Exchange {
  /// Brings the request to the workload behind an endpoint, if this node has it; false when it goes no further.
  func enter(_ endpoint: Endpoint, of cluster: ClusterIndex) -> Bool {
    guard endpoint.isLocal else {
      // One that has waited for an application comes back to it, when its address is known again.
      if let call = inboundAdmission?.addressed, attempt.isWoken, call.endpoint == endpoint.key { return true }
      if inboundAdmission != nil { leaveWorkload() }
      return state.egressPolicies == nil || mayLeave(to: endpoint, of: cluster)
    }
    if var target = worker.target(of: endpoint, for: snapshot.clusters[cluster].service, in: state) {
      if state.hasSharedServices, state.namesAnotherService(head, than: target) { target.isAmbiguous = true }
      return enter(target)
    }
    attemptFailed(UpstreamFailure(.notProcessed, isSent: false))
    return false
  }

  /// Brings the request to a workload of this node; false when that has answered it, or waits for an authorizer's answer.
  func enter(_ target: InboundTarget, by addressed: AddressedCall? = nil) -> Bool {
    let admission: Admission
    if inboundAdmission?.hasPassed == true, inboundAdmission?.target == target {
      // It has waited for a connection, or the one that it was on is gone.
      admission = inboundAdmission?.admitAgain() ?? .admitted
    } else {
      leaveWorkload()
      if peers.inbound == nil {
        original.clientCertificate = head.headers.joined(.forwardedClientCert)
        if worker.changesRequests(to: target, in: state) { original.head = KeptHead(head) }
      }
      if let trace {
        tell(of: trace, isMesh: true)
        // The workload takes its place.
        trace.isTold = false
      }
      ForwardedClientCert.tell(of: caller, peers.sourceLocal, to: target, in: &head, worker, state)
      admission = worker.receive(
        &head, from: caller, peers.sourceLocal, to: target, by: addressed, in: state, as: &inboundAdmission)
    }
    return isAdmitted(admission)
  }

  func isAdmitted(_ admission: Admission) -> Bool {
    switch admission {
    case .admitted:
      if let phase = inboundAdmission?.filters?.duePhase { return isAdmitted(.undecided(.filters(phase))) }
      inboundAdmission?.hasPassed = true
      return true
    case .refused(let refusal): refused(by: refusal)
    case .undecided(let question):
      guard let place = inboundAdmission?.place(in: state) else { return false }
      // The time that the workload takes for it counts, as that of another node would.
      if peers.inbound == nil { armPerTryTimer() }
      ask(question, at: place)
    }
    return false
  }

  func refused(by refusal: Admission.Refusal) {
    if peers.inbound == nil {
      let status = refusal.answer.status
      var response = AttemptResponse(status: status, isOverloaded: refusal.answer.isOverloaded)
      if isGRPC {
        response = AttemptResponse(
          status: 200, grpcStatus: LocalReply.grpcStatus(forHTTP: status), isOverloaded: response.isOverloaded)
      }
      settleAttempt(status: Int(status))
      if tryAgain(after: .response(response)) { return }
    }
    reply(ProxyReply(refusal))
  }

  /// Ends what a workload of this node has of the request, which goes on elsewhere.
  ///
  /// - Parameter outcome: nil where nothing has come of it yet.
  func leaveWorkload(after outcome: AttemptOutcome? = nil) {
    guard let target = inboundAdmission?.target else { return }
    if let outcome, let finished = finished(outcome, inboundAdmission?.refusal ?? []) {
      countAtWorkload(target, finished)
    }
    // It waits for another application now, if at all.
    if inboundAdmission?.limits != nil { stopWaiting() }
    filters?.leaveWorkload()
    inboundAdmission?.end()
    inboundAdmission = nil
    original.additions?.atWorkload = []
    if let before = original.head { head = before.head }
    original.head = nil
    guard let before = original.clientCertificate else { return }
    original.clientCertificate = nil
    ForwardedClientCert.restore(before, in: &head)
  }

  /// Counts the request at the workload that it was for, and writes down that it was called.
  func countAtWorkload(_ target: InboundTarget, _ finished: FinishedRequest) {
    let flow = worker.telemetry.record(target.hop(from: peers.source, caller, in: state), state, finished) {
      ExchangeAttributes(self)
    }
    if let span = inboundAdmission?.span { endServerSpan(span, at: target, finished) }
    guard let isRefused = inboundAdmission?.isDenied else { return }
    note(CallRecord.Entrance(flow, port: target.port, isGRPC ? .grpc : .http), isRefused: isRefused)
  }

  /// The metrics of the workload's side for a try that was not the last; nil where the workload was not there.
  private func finished(_ outcome: AttemptOutcome, _ refusal: ResponseFlags) -> FinishedRequest? {
    let (status, flags): (UInt16, ResponseFlags)
    var grpcStatus: UInt8?
    switch outcome {
    case .notProcessed: return nil
    case .connectFailed: (status, flags) = (503, .upstreamConnectionFailure)
    case .reset: (status, flags) = (503, .upstreamConnectionTermination)
    case .overflow: (status, flags) = (503, .upstreamOverflow)
    case .perTryTimeout: (status, flags) = (0, .downstreamConnectionTermination)
    case .response(let response):
      (status, flags) = (response.status, refusal)
      grpcStatus = response.grpcStatus
    }
    return FinishedRequest(
      status: status, isGRPC: isGRPC, grpcStatus: grpcStatus, flags: flags, duration: now - attempt.began,
      requestBytes: UInt64(head.receivedBytes) + info.requestBodyBytes, responseBytes: 0,
      requestMessages: grpc?.requestMessages.count ?? 0, responseMessages: 0)
  }

  /// Verifies the request's token where the gateway's policies want it; false when they refuse it, and the request has been answered then.
  func passesAuthentication(at gateway: Int) -> Bool {
    guard state.gatewayPolicies[gateway]?.verifiesSomeTokens ?? false,
      let policies = policies(at: gateway, on: routing.plan.route), policies.verifiesTokens
    else { return true }
    do throws(Admission.Refusal) {
      routing.claims = try worker.authenticate(&head, by: policies)
      // What the token says stands in the request now, and may lead it to another Gateway's route: nobody has asked that one.
      guard self.policies(at: gateway, on: nil) === policies else { throw Admission.Refusal(.accessDenied(policy: nil)) }
    } catch {
      noteEntrance(at: gateway, isRefused: true)
      reply(ProxyReply(error))
      return false
    }
    return true
  }

  /// Those of the Gateway whose route the request takes.
  ///
  /// - Parameter route: nil: none has been chosen yet.
  func policies(at gateway: Int, on route: RouteReference?) -> InboundPolicies? {
    guard let all = state.gatewayPolicies[gateway], !all.areForAll else { return state.gatewayPolicies[gateway] }
    return all.policies(for: head, on: route, at: snapshot.gateways[gateway], isHTTPS: caller.isTLS)
  }

  /// Asks the gateway's own policies; false when they refuse the request, which has been answered then.
  func passesGateway(_ gateway: Int) -> Bool {
    guard let policies = policies(at: gateway, on: routing.plan.route),
      !policies.admitsByIndex(head, from: nil, toPort: caller.localAddress.port ?? 0)
    else {
      noteEntrance(at: gateway, isRefused: false)
      return true
    }
    worker.inboundRequest.hold(head)
    defer { worker.inboundRequest.letGo() }
    let call = state.gatewayCall(worker.inboundRequest, from: caller, routing.claims)
    let admission = Admission(ofRequest: true, by: policies, within: nil, at: now, draws: &worker.draws) { call }
    if let trace = worker.trace(admission, by: policies, at: DecisionTrace.Place(gateway: gateway, in: state), { call }) {
      info.notes?.gatewayTrace = trace
      self.trace?.decision = trace
    }
    guard case .refused(let refusal) = admission else {
      noteEntrance(at: gateway, isRefused: false)
      return isWithinLimits(of: gateway, policies)
    }
    noteEntrance(at: gateway, isRefused: refusal.isDenial)
    reply(ProxyReply(refusal))
    return false
  }
}
