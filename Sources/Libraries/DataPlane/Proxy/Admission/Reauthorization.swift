import HTTPCodec
import SnapshotModel
import Traffic

/// An admitted request or connection, which may last for days: a stream, a WebSocket, a poll.
protocol OpenStream: AdmissionSubject {
  /// Nil for a connection.
  var openRequest: RequestHead? { get }
  /// The request before its route changed it; nil for a connection.
  var requestAtGateway: RequestHead? { get }
  /// False until the steps of its gateway have let it pass.
  var hasPassedGateway: Bool { get }
  /// The stream's destination, if it is outside the mesh.
  var egressAddress: (service: Int, host: String, port: UInt16)? { get }
  /// False for a request that will finish soon. A newly added external authorizer then checks only later requests.
  var isLongLived: Bool { get }
  /// The gateway's policies in the serving state with which the stream began.
  func policies(atGateway index: Int) -> InboundPolicies?
}

/// Re-evaluates open streams after a policy change. Streams that would now be denied end; the rest are unaffected.
enum Reauthorization {
  /// An enforcement point that the stream has passed, as it is in the new state.
  private struct Passage {
    var point: EnforcementPoint
    var policies: InboundPolicies
    /// The policies that admitted the stream here; nil if there were none, or if they are unknown.
    var before: InboundPolicies?
    var request: RequestHead?
    var claims: VerifiedClaims?
  }

  /// Nil when the stream may stay. Otherwise the refusal is recorded, and the stream has to end.
  static func refusal(of stream: some OpenStream, in new: ServingState) -> Admission.Refusal? {
    refusal(ofWithdrawn: stream, in: new) ?? refusal(of: stream, at: gateway(of: stream, in: new))
      ?? refusal(of: stream, at: workload(of: stream, in: new)) ?? refusal(of: stream, at: egress(of: stream, in: new))
      ?? LoginStep.refusal(of: stream, in: new)
  }

  /// Ends a stream whose gateway server or route was removed, because no policy could apply to it any more.
  private static func refusal(ofWithdrawn stream: some OpenStream, in new: ServingState) -> Admission.Refusal? {
    guard let caller = stream.downstream, caller.port.isGateway, stream.hasPassedGateway, stream.isLongLived,
      let before = caller.gateway(in: stream.state)
    else { return nil }
    if let gateway = caller.gateway(in: new) {
      guard let request = stream.requestAtGateway,
        new.snapshot.gateways[gateway].hasWithdrawnRoute(
          of: request, since: stream.state.snapshot.gateways[before], isHTTPS: request.isHTTPS, stream.pipeline?.gateway.claims)
      else { return nil }
    } else if !new.snapshot.gateways.contains(where: { $0.place == caller.port.listener.gatewayPlace }) {
      // If the whole port was closed, the worker drains its connections instead.
      return nil
    }
    let refusal = Admission.Refusal(.noRoute)
    AdmissionPipeline.record(refusal, of: stream, at: nil)
    return refusal
  }

  private static func refusal(of stream: some OpenStream, at passage: Passage?) -> Admission.Refusal? {
    guard let passage else { return nil }
    func call() -> InboundCall<InboundRequest> {
      passage.point.call(
        passage.request.map { InboundRequest($0) }, of: stream, claims: passage.policies.trusted(passage.claims))
    }
    // A new external authorizer ends only long-lived streams.
    guard var refusal = passage.policies.refusal(ofAdmittedBy: passage.before, call),
      refusal.denial?.action != .custom || stream.isLongLived
    else { return nil }
    if let denial = refusal.denial {
      stream.worker.audit.write(denial, of: call(), at: DecisionTrace.Place(passage.point, calledBy: stream.sourceLocal))
    }
    refusal.mayAdmitRequests = false
    AdmissionPipeline.record(refusal, of: stream, at: passage.point.kind)
    return refusal
  }

  private static func gateway(of stream: some OpenStream, in new: ServingState) -> Passage? {
    guard let caller = stream.downstream, caller.port.isGateway, stream.hasPassedGateway, let index = caller.gateway(in: new),
      var policies = new.gatewayPolicies[index]
    else { return nil }
    let request = stream.requestAtGateway
    if let request {
      guard
        let routePolicies = policies.policies(for: request, on: nil, at: new.snapshot.gateways[index], isHTTPS: request.isHTTPS)
      else {
        return nil
      }
      policies = routePolicies
    }
    return Passage(
      point: EnforcementPoint(.gateway(index), in: new), policies: policies,
      before: caller.gateway(in: stream.state).flatMap(stream.policies(atGateway:)), request: request,
      claims: stream.pipeline?.gateway.claims)
  }

  private static func workload(of stream: some OpenStream, in new: ServingState) -> Passage? {
    guard let inbound = stream.inboundAdmission, let local = inbound.localWorkload(in: new) else { return nil }
    var target = inbound.target
    let service = target.isNew || target.isAmbiguous ? nil : target.service
    let serviceInNewState = service.flatMap { new.snapshot.index(ofService: $0, in: stream.state.snapshot) }
    guard let policies = new.policies[local]?.policies(forService: serviceInNewState) else { return nil }
    let before = target.isNew ? nil : stream.state.policies(at: target)
    // From here on, the target's workload index refers to the new state.
    target.isNew = true
    target.localWorkload = local
    return Passage(
      point: EnforcementPoint(.workload(target), in: new), policies: policies, before: before, request: stream.openRequest,
      claims: stream.pipeline?.workload.claims)
  }

  private static func egress(of stream: some OpenStream, in new: ServingState) -> Passage? {
    guard new.egressPolicies != nil, stream.inboundAdmission == nil, let address = stream.egressAddress,
      let egress = EgressAdmission(
        to: new.snapshot.index(ofService: address.service, in: stream.state.snapshot), at: address.host, address.port, in: new)
    else { return nil }
    return Passage(
      point: EnforcementPoint(.egress(egress), in: new), policies: egress.policies,
      before: stream.state.egressPolicies?.policies(forService: address.service), request: stream.openRequest,
      claims: stream.pipeline?.egress.claims)
  }
}
