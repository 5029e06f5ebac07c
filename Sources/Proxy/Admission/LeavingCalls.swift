import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// The way of a call that leaves the mesh for a service which policies are written for. Those to other nodes are asked about there.

extension Exchange {
  /// Whether the request may go to an endpoint; false when it has been answered, or waits for an authorizer.
  func mayLeave(to endpoint: Endpoint, of cluster: ClusterIndex) -> Bool {
    if endpoint.mesh != nil { return true }
    return mayLeave(to: endpoint.address, endpoint.port, of: cluster)
  }

  func mayLeave(to host: String, _ port: UInt16, of cluster: ClusterIndex?) -> Bool {
    guard state.egressPolicies != nil, let cluster else { return true }
    // It has waited for a connection, or for an authorizer.
    if let known = attempt.departure, known.isAdmitted, attempt.isWoken || known.leads(to: host, port) { return true }
    let service = snapshot.clusters[cluster].service
    attempt.departure = EgressAdmission(of: peers.sourceLocal, to: service, at: host, port, in: state)
    guard let departure = attempt.departure else { return true }
    if departure.changesRequest {
      // Another try begins with what the client has sent.
      if let before = original.head { head = before.head } else { original.head = KeptHead(head) }
      original.additions?.atWorkload = []
    }
    return mayLeave(on: departure)
  }

  private func mayLeave(on departure: EgressAdmission) -> Bool {
    switch worker.admit(&head, from: caller, on: departure) {
    case .admitted: return true
    case .refused(let refusal): reply(ProxyReply(refusal))
    case .undecided(let question):
      // The time that this takes counts.
      armPerTryTimer()
      ask(question, at: .leaving(departure))
    }
    return false
  }

  /// Goes on after an authorizer's answer.
  func leave(on departure: EgressAdmission) {
    guard mayLeave(on: departure), let cluster = routing.cluster else { return }
    if let endpoint = attempt.endpoint {
      connect(to: endpoint, in: cluster)
    } else {
      connectOriginal(snapshot.clusters[cluster])
    }
  }
}

extension TCPForwarding {
  /// To an endpoint that is no workload of this node, or to where the client asked.
  func connectOutside() {
    guard let cluster, let clusterState else { return refuse(.noCluster) }
    if let endpoint {
      guard mayLeave(to: endpoint, of: cluster) else { return }
      return connect(EndpointAddress(endpoint, in: cluster, source: routeInput.sourceLocal, nil, state))
    }
    let address = EndpointAddress(String(decoding: routeInput.request.host, as: UTF8.self), routeInput.request.port)
    guard mayLeave(to: address.host, address.port) else { return }
    guard count(clusterState, cluster) else { return refuse(.overflow) }
    connect(address)
  }

  /// Whether the connection may go to an endpoint; false when it is refused, or waits for an authorizer.
  func mayLeave(to endpoint: Endpoint, of cluster: Cluster) -> Bool {
    endpoint.mesh != nil || mayLeave(to: endpoint.address, endpoint.port)
  }

  func mayLeave(to host: String, _ port: UInt16) -> Bool {
    guard state.egressPolicies != nil else { return true }
    if let departure, departure.isAdmitted, departure.leads(to: host, port) { return true }
    departure = EgressAdmission(of: routeInput.sourceLocal, to: cluster?.service, at: host, port, in: state)
    return departure.map(mayLeave(on:)) ?? true
  }

  private func mayLeave(on departure: EgressAdmission) -> Bool {
    switch worker.admit(connectionFrom: caller, on: departure) {
    case .admitted: return true
    case .refused(let refusal):
      termination = refusal.answer.details
      refuse(Refusal(refusal))
    case .undecided(let question):
      ask(question, at: .leaving(departure)) { forwarding in
        departure.agree(to: question)
        if forwarding.mayLeave(on: departure) { forwarding.connectOutside() }
      }
    }
    return false
  }

  /// Why the connection may not stay outside the mesh by later policies; nil when it may.
  func leavingRefusal(in new: ServingState) -> Admission.Refusal? {
    guard new.egressPolicies != nil, inboundAdmission == nil, endpoint?.mesh == nil else { return nil }
    let (host, port) =
      endpoint.map { ($0.address, $0.port) }
      ?? (String(decoding: routeInput.request.host, as: UTF8.self), routeInput.request.port)
    return new.refusal(ofLeavingFor: cluster?.service, at: host, port, from: caller, routeInput.sourceLocal, in: state, worker)
  }
}

extension ServingState {
  /// Why a call that an earlier state has let out of the mesh may not stay there; nil when it may.
  func refusal(
    ofLeavingFor service: Int?, at host: String, _ port: UInt16, from caller: DownstreamConnectionInfo, _ source: Int?,
    with request: InboundRequest? = nil, _ claims: VerifiedClaims? = nil, in old: ServingState, _ worker: Worker,
    concerning isConcerned: (Admission.Refusal) -> Bool = { _ in true }
  ) -> Admission.Refusal? {
    guard let service, let same = snapshot.index(ofService: service, in: old.snapshot),
      let policies = egressPolicies?.policies(forService: same)
    else { return nil }
    let call = {
      worker.call(
        request, from: caller, source, to: (IPAddress(host)?.unmapped.bytes ?? [], port), in: old, policies.trusted(claims))
    }
    let before = old.egressPolicies?.policies(forService: service)
    guard let refusal = policies.refusal(ofAdmittedBy: before, call), isConcerned(refusal) else { return nil }
    var place = DecisionTrace.Place(localWorkload: source ?? -1, port: port, isGateway: false, state: self)
    place.service = same
    worker.audit(refusal, at: place, call)
    return refusal
  }
}
