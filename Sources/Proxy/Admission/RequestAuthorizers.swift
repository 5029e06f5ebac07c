import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// A request about which somebody outside the proxy is asked: by the workload that it is for, or by the gateway that it passes.
// It waits for the answer, and goes on with what that changes in it.
extension Exchange {
  /// Asks those whom a gateway's policies name, in their order. The route is chosen before they change the request (Envoy,
  /// `clear_route_cache`), and again only where that takes the claims of its token.
  ///
  /// - Parameter agreed: how many have allowed the request.
  func askAuthorizers(of gateway: Int, after agreed: Int = 0) {
    // Filters were selected by the route.
    if agreed == 0, filters == nil { route(at: gateway) }
    let policies = policies(at: gateway, on: routing.plan.route)
    if let policies, policies.hasExternalAuthorization {
      let call = state.gatewayCall(InboundRequest(head), from: caller)
      switch policies.question(from: agreed, about: call) {
      case .undecided(let question): return ask(question, at: .gateway(gateway, state))
      case .refused(let refusal):
        _ = worker.trace(.refused(refusal), by: policies, at: DecisionTrace.Place(gateway: gateway, in: state)) { call }
        return reply(ProxyReply(refusal))
      case .admitted, nil: break
      }
    }
    if let filters { return passFilters(filters, of: gateway) }
    guard passesAuthentication(at: gateway) else { return }
    if policies?.verifiesTokens ?? false {
      route(at: gateway)
      if original.additions != nil { routing.facts.changesResponse = true }
    }
    if passesGateway(gateway) { follow() }
  }

  func ask(_ question: Admission.Question, at place: PendingCheck.Place) {
    if case .filters(let phase) = question { return runInboundFilters(phase, at: place) }
    let inquiry = PendingCheck(question, at: place) { [self] verdict in
      self.inquiry = nil
      decided(verdict, on: question, at: place)
      client?.flush()
    }
    self.inquiry = inquiry
    if inquiry.bodyBytesWanted == 0 { return ask(inquiry, with: nil) }
    if head.expectsContinue, !body.hasEnded {
      // The client waits for that, and the application will not be there to say it.
      head.headers.remove(.expect)
      var interim = ResponseHead()
      interim.begin(status: 100, framing: .none)
      client?.interim(interim)
    }
    askWithBody()
  }

  /// Asks as soon as enough of the body has come.
  func askWithBody() {
    guard let inquiry, !inquiry.isAsked, let terms = inquiry.question.body else { return }
    let isWhole = body.hasEnded || head.framing == .none
    var announced: UInt64?
    if case .length(let length) = head.framing { announced = length }
    let isTooLong = body.replay.count > terms.bytesMax || announced.map { $0 > UInt64(terms.bytesMax) } ?? false
    guard isWhole || (terms.allowsPart ? body.replay.count >= terms.bytesMax : isTooLong) else { return }
    guard let checked = CheckedBody(body.replay, isWhole: isWhole, announced: announced, for: terms) else {
      return inquiry.decide(.bodyTooLarge)
    }
    ask(inquiry, with: checked)
  }

  private func ask(_ inquiry: PendingCheck, with body: CheckedBody?) {
    inquiry.ask(
      about: PendingCheck.Subject(
        head: head, body: body, caller: caller, source: peers.sourceLocal, state: state, span: span), worker)
  }

  func stopAsking() {
    inquiry?.cancel()
    inquiry = nil
  }

  func decided(_ verdict: AuthorizerVerdict, on question: Admission.Question, at place: PendingCheck.Place) {
    switch (verdict, place) {
    case (.refused(let refusal), .gateway), (.refused(let refusal), .route), (.refused(let refusal), .leaving):
      reply(ProxyReply(refusal))
    case (.refused(let refusal), .workload):
      inboundAdmission?.refuse(with: refusal)
      refused(by: refusal)
    case (.goesOn(let changes), .gateway(let gateway, _)):
      take(changes) { $0.atGateway += changes.responseFields }
      guard case .authorizer(_, let number) = question else { return follow() }
      askAuthorizers(of: gateway, after: number + 1)
    case (.goesOn(let changes), .route):
      take(changes) { $0.atGateway += changes.responseFields }
      routing.agreed += 1
      follow()
    case (.goesOn(let changes), .leaving(let departure)):
      take(changes) { $0.atWorkload += changes.responseFields }
      departure.agree(to: question)
      leave(on: departure)
    case (.goesOn(let changes), .workload):
      take(changes) { $0.atWorkload += changes.responseFields }
      inboundAdmission?.agree(to: question)
      let admission = worker.receiveAgain(&head, from: caller, peers.sourceLocal, in: state, as: &inboundAdmission)
      if isAdmitted(admission) { connectToWorkload() }
    }
  }

  private func take(_ changes: CheckResponse.Changes, keep: (ResponseAdditions) -> Void) {
    changes.apply(to: &head)
    guard !changes.responseFields.isEmpty else { return }
    let additions = original.additions ?? ResponseAdditions()
    original.additions = additions
    routing.facts.changesResponse = true
    keep(additions)
  }

  /// The way on that `enter` has left.
  private func connectToWorkload() {
    guard peers.inbound == nil, let endpoint = attempt.endpoint, endpoint.isLocal, let cluster = routing.cluster else {
      return connectToApplication()
    }
    connect(to: endpoint, in: cluster)
  }

  func addAuthorizersFields(to headers: inout HeaderBlock) {
    guard let additions = original.additions else { return }
    for field in additions.atWorkload + additions.atGateway {
      if !field.isAdded { headers.removeHeader(named: field.name) }
      headers.addHeader(named: field.name, value: field.value)
    }
  }
}

extension PendingCheck {
  /// How much of the request's body has to be there first, if that much comes.
  var bodyBytesWanted: Int { question.body.map { $0.bytesMax + ($0.allowsPart ? 0 : 1) } ?? 0 }
}
