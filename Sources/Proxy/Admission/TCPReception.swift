import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// An opaque connection at the workload that it is for, when that is one of this node.
extension TCPForwarding {
  /// Brings the connection to a workload of this node; false when that has refused it, or waits for an authorizer's answer.
  func enter(_ target: InboundTarget, by addressed: AddressedCall? = nil) -> Bool {
    leaveWorkload()
    return isAdmitted(
      worker.receive(
        connectionFrom: caller, routeInput.sourceLocal, to: target, by: addressed, in: state, as: &inboundAdmission))
  }

  private func isAdmitted(_ admission: Admission) -> Bool {
    switch admission {
    case .admitted: return true
    case .refused(let refusal): refused(by: refusal)
    case .undecided(let question):
      guard let place = inboundAdmission?.place(in: state) else { return false }
      ask(question, at: place) { forwarding in
        forwarding.inboundAdmission?.agree(to: question)
        let admission = forwarding.worker.receiveAgain(
          connectionFrom: forwarding.caller, forwarding.routeInput.sourceLocal, in: forwarding.state,
          as: &forwarding.inboundAdmission)
        if forwarding.isAdmitted(admission) { forwarding.connectToApplication() }
      }
    }
    return false
  }

  private func refused(by refusal: Admission.Refusal) {
    let reason = Refusal(refusal)
    if reason == .denied || reason == .deniedUnlessHTTP { termination = refusal.answer.details }
    flags.formUnion(refusal.answer.flags.intersection(.unauthorizedExternalService))
    self.refusal = reason
    // Another endpoint may have room for it.
    if endpoint != nil, reason == .overflow { connectFailed(.refused) } else { refuse(reason) }
  }

  /// Asks an authorizer about the connection, which goes no further meanwhile.
  func ask(
    _ question: Admission.Question, at place: PendingCheck.Place, whenAllowed goOn: @escaping (TCPForwarding) -> Void
  ) {
    // Connecting has not begun.
    cancel(&timer)
    let inquiry = PendingCheck(question, at: place) { [self] verdict in
      self.inquiry = nil
      switch verdict {
      case .goesOn: goOn(self)
      case .refused(var refusal):
        refusal.mayAdmitRequests = place.policies?.judgesRequestsApart ?? false
        inboundAdmission?.refuse(with: refusal)
        refused(by: refusal)
      }
    }
    self.inquiry = inquiry
    let serverName = routeInput.request.serverName
    inquiry.ask(
      about: PendingCheck.Subject(caller: caller, source: routeInput.sourceLocal, serverName: serverName, state: state), worker)
  }

  /// Why the connection cannot go on in the worker's latest state; nil when it can.
  func reasonToEnd(in new: ServingState) -> String? {
    if let inboundAdmission, inboundAdmission.localWorkload(in: new) == nil { return "workload_left" }
    if carriesHTTP { return nil }
    return (gatewayRefusal(in: new) ?? workloadRefusal(in: new) ?? leavingRefusal(in: new))?.answer.details
  }

  private func gatewayRefusal(in new: ServingState) -> Admission.Refusal? {
    guard caller.port.isGateway, let gateway = caller.gateway(in: new), let policies = new.gatewayPolicies[gateway] else {
      return nil
    }
    let before = caller.gateway(in: state).flatMap { state.gatewayPolicies[$0] }
    let call = { [self] in new.gatewayCall(nil, from: caller, serverName: routeInput.request.serverName) }
    let refusal = policies.refusal(ofAdmittedBy: before, call)
    if let refusal { worker.audit(refusal, at: DecisionTrace.Place(gateway: gateway, in: new), call) }
    return refusal
  }

  private func workloadRefusal(in new: ServingState) -> Admission.Refusal? {
    guard let now = inboundAdmission?.present(in: new, after: state) else { return nil }
    let call = { [self] in worker.call(nil, from: caller, routeInput.sourceLocal, to: now.target, of: new, in: state) }
    let refusal = now.policies.refusal(ofAdmittedBy: now.before, call)
    if let refusal { worker.audit(refusal, at: DecisionTrace.Place(now.target, in: new), call) }
    return refusal
  }

  /// Ends what a workload of this node has of the connection.
  func leaveWorkload() {
    inquiry?.cancel()
    inquiry = nil
    let limits = inboundAdmission?.limits
    inboundAdmission?.end()
    inboundAdmission = nil
    worker.wakeNext(of: limits?.load)
  }

  /// To an application of this node that is called as something outside the mesh.
  func pass(into application: AddressedApplication, by outside: EndpointAddress, to address: SocketAddress) {
    if enter(application.target, by: AddressedCall(application, endpoint?.key, outside, to: address)) { callApplication() }
  }

  /// After the answer of an authorizer.
  private func connectToApplication() {
    guard let inboundAdmission else { return }
    if let cluster, let endpoint, endpoint.isLocal {
      connect(EndpointAddress(endpoint, in: cluster, source: routeInput.sourceLocal, inboundAdmission, state))
    } else if cluster == nil {
      connect(EndpointAddress(inboundAdmission, for: caller, in: state))
    } else {
      limitConnecting()
      callApplication()
    }
  }

  private func callApplication() {
    guard let inboundAdmission else { return }
    if let call = inboundAdmission.addressed, !call.isUsual { return callEnd(call.place, to: call.address) }
    let place = EndpointAddress(inboundAdmission, in: state)
    guard let address = SocketAddress(endpoint: place.host, port: place.port) else { return connectFailed(.unreachable) }
    callEnd(place, to: address)
  }

  /// A workload of this node could not be reached, or has refused the connection, and another is tried.
  func countFailedAttemptAtWorkload() {
    guard let workloadHop else { return }
    let refusal = inboundAdmission?.refusal ?? []
    let flags = refusal.isEmpty ? .upstreamConnectionFailure : refusal
    let events = TCPEvents(flags: flags, opened: 1, closed: 1, sent: 0, received: 0)
    worker.telemetry.record(workloadHop, state, events) { ConnectionAttributes(self) }
    noteAtWorkload(workloadHop)
  }

  /// Writes down that the workload was called.
  func noteAtWorkload(_ hop: Hop) {
    guard let inboundAdmission else { return }
    let flow = worker.telemetry.flow(hop, state)
    worker.note(
      connection: CallRecord.Entrance(flow, port: inboundAdmission.target.port, .tcp), isRefused: inboundAdmission.isDenied)
  }

  /// The side of the workload, where that is one of this node.
  var workloadHop: Hop? {
    if let inboundAdmission { return inboundAdmission.target.hop(from: routeInput.source, caller, in: state) }
    guard case .inbound(let target) = routeInput.way else { return nil }
    return target.hop(from: routeInput.source, caller, in: state)
  }

  /// A gateway's own policies come before its rules.
  ///
  /// - Parameter agreed: how many of its authorizers have allowed the connection.
  func passGateway(after agreed: Int = 0) {
    guard let gateway = caller.gateway(in: state) else { return start() }
    guard let policies = state.gatewayPolicies[gateway] else { return start(at: gateway) }
    let call = { [self] in state.gatewayCall(nil, from: caller, serverName: routeInput.request.serverName) }
    let place = DecisionTrace.Place(gateway: gateway, in: state)
    if policies.hasExternalAuthorization, let first = policies.question(from: agreed, about: call()) {
      switch first {
      case .undecided(.authorizer(let authorizer, let number)):
        let question = Admission.Question.authorizer(authorizer, number: number)
        return ask(question, at: .gateway(gateway, state)) { $0.passGateway(after: number + 1) }
      case .refused(let refusal):
        gatewayTrace = worker.trace(first, by: policies, at: place, call)
        return refused(by: refusal)
      // Rate limits are for requests.
      case .undecided(.limits), .undecided(.filters), .admitted: break
      }
    }
    let admission = Admission(ofRequest: false, by: policies, within: nil, at: now, draws: &worker.draws, call)
    gatewayTrace = worker.trace(admission, by: policies, at: place, call)
    guard case .refused(let refusal) = admission else { return start(at: gateway) }
    worker.note(connection: worker.entrance(at: gateway, from: caller, .tcp, state), isRefused: refusal.isDenial)
    termination = refusal.answer.details
    refuse(.denied)
  }

  /// Goes on with a connection that a gateway has admitted.
  private func start(at gateway: Int) {
    worker.note(connection: worker.entrance(at: gateway, from: caller, .tcp, state), isRefused: false)
    start()
  }
}

extension PendingCheck.Place {
  fileprivate var policies: InboundPolicies? {
    switch self {
    case .workload(let target, let state): state.policies(at: target)
    case .gateway(let index, let state): state.gatewayPolicies[index]
    case .leaving(let departure): departure.policies
    case .route: nil
    }
  }
}
