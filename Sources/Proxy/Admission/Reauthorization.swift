import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// Requests under way when policies change. An answer may last for days: a stream, a WebSocket, a poll. Those that the new policies refuse
// end; the others notice nothing, and nobody looks at any while policies stay as they are.
extension Exchange {
  /// Ends the request if it would be refused now.
  func reauthorize(_ new: ServingState) {
    // Who waits for an authorizer has not been admitted yet. It is looked at again later, as all are.
    guard new.policyNumber != state.policyNumber, phase != .idle, tunnel == nil, inquiry == nil, client != nil else { return }
    if filters?.holdsRequest == true { return }
    guard let refusal = gatewayRefusal(in: new) ?? workloadRefusal(in: new) ?? outsideRefusal(in: new) else { return }
    end(by: refusal)
  }

  private func end(by refusal: Admission.Refusal) {
    guard phase == .responding || phase == .tunnel else {
      inboundAdmission?.refuse(with: refusal)
      return reply(ProxyReply(refusal))
    }
    dropUpstream()
    info.flags.formUnion(refusal.answer.flags)
    if isGRPC, phase == .responding {
      // Its client understands why a stream ends.
      var trailers = HeaderBlock()
      trailers.set(Names.grpcStatus, number: UInt64(LocalReply.grpcStatus(forHTTP: refusal.answer.status)))
      trailers.add(Names.grpcMessage, Array(refusal.answer.body.utf8))
      info.details = refusal.answer.details
      return upstreamEnded(trailers: trailers)
    }
    info.details = refusal.answer.details
    finish()
    client?.abort()
  }

  /// A policy that has somebody else asked is for requests that come: those that are about to be answered are left alone.
  private func concerns(_ refusal: Admission.Refusal) -> Bool {
    refusal.denial?.action != .custom || phase == .responding || phase == .tunnel || now - info.began >= ProxyLimits.answerSoon
  }

  private func gatewayRefusal(in new: ServingState) -> Admission.Refusal? {
    guard isGateway, phase != .deciding, let gateway = caller.gateway(in: new), let all = new.gatewayPolicies[gateway] else {
      return nil
    }
    let head = headAtGateway
    guard let policies = all.policies(for: head, on: nil, at: new.snapshot.gateways[gateway], isHTTPS: caller.isTLS) else {
      return nil
    }
    let before = caller.gateway(in: state).flatMap { self.policies(at: $0, on: routing.plan.route) }
    let call = { [self] in new.gatewayCall(InboundRequest(head), from: caller, policies.trusted(routing.claims)) }
    guard let refusal = policies.refusal(ofAdmittedBy: before, call), concerns(refusal) else { return nil }
    worker.audit(refusal, at: DecisionTrace.Place(gateway: gateway, in: new), call)
    return refusal
  }

  private func workloadRefusal(in new: ServingState) -> Admission.Refusal? {
    guard let inboundAdmission, let now = inboundAdmission.present(in: new, after: state) else { return nil }
    let call = { [self] in
      worker.call(
        InboundRequest(head), from: caller, peers.sourceLocal, to: now.target, of: new, in: state,
        now.policies.trusted(inboundAdmission.claims))
    }
    guard let refusal = now.policies.refusal(ofAdmittedBy: now.before, call), concerns(refusal) else { return nil }
    worker.audit(refusal, at: DecisionTrace.Place(now.target, in: new), call)
    return refusal
  }

  private func outsideRefusal(in new: ServingState) -> Admission.Refusal? {
    guard new.egressPolicies != nil, inboundAdmission == nil, phase != .deciding, let cluster = routing.cluster,
      snapshot.clusters.indices.contains(cluster)
    else { return nil }
    if attempt.endpoint?.mesh != nil { return nil }
    let (host, port) = attempt.endpoint.map { ($0.address, $0.port) } ?? (head.headers.text(head.host), head.port ?? 80)
    return new.refusal(
      ofLeavingFor: snapshot.clusters[cluster].service, at: host, port, from: caller, peers.sourceLocal,
      with: InboundRequest(head), attempt.departure?.claims, in: state, worker, concerning: concerns)
  }

  // MARK: The request at the gateway

  /// The request as the gateway's policies saw it, before its route changed it.
  private var headAtGateway: RequestHead {
    if let kept = original.atGateway { return kept.head }
    var head = head
    if let target = original.target {
      let parts = head.headers.copy(target).split(separator: 0x3F, maxSplits: 1, omittingEmptySubsequences: false)
      head.setTarget(path: Array(parts.first ?? []), query: parts.count > 1 ? Array(parts[1]) : nil)
    }
    if let authority = original.authority { head.setAuthority(head.headers.copy(authority)) }
    return head
  }

  /// Keeps the request for later policies, where the route changes fields that they may look at.
  func keepForGateway() {
    guard isGateway, original.atGateway == nil, let gateway = caller.gateway(in: state),
      state.gatewayPolicies[gateway]?.looksAtHeaders ?? false
    else { return }
    original.atGateway = KeptHead(headAtGateway)
  }
}

extension InboundAdmission {
  /// The workload in the worker's latest state, with its policies there and those that have admitted the call. Nil where there are none.
  func present(
    in new: ServingState, after state: ServingState
  ) -> (target: InboundTarget, policies: InboundPolicies, before: InboundPolicies?)? {
    guard let local = localWorkload(in: new) else { return nil }
    var target = target
    let service = target.isNew || target.isAmbiguous ? nil : target.service
    let same = service.flatMap { new.snapshot.index(ofService: $0, in: state.snapshot) }
    guard let policies = new.policies[local]?.policies(forService: same) else { return nil }
    let before = target.isNew ? nil : state.policies(at: target)
    (target.isNew, target.localWorkload) = (true, local)
    return (target, policies, before)
  }
}

extension Worker {
  /// After a change of policies connections are told twice: by then, requests that were about to be answered have been.
  func lookAgain(after old: ServingState) {
    guard state.policyNumber != old.policyNumber else { return }
    loop.schedule(after: ProxyLimits.answerSoon) { [self] in
      for connection in clientConnections { connection.adopt(state) }
    }
  }
}
