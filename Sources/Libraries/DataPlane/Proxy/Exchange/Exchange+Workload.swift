import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// A request at the workload that it is for, when that is one of this node.
extension Exchange {
  /// Admits the request to an endpoint. Another node enforces the policies of its own workloads.
  func enter(_ endpoint: Endpoint, of cluster: ClusterIndex) -> Bool {
    attempt.isLegacyHTTP = endpoint.place.mesh?.isLegacyHTTP ?? false
    guard endpoint.isLocal else {
      // A request that has waited for an application comes back to it once its address is known again.
      if let call = inboundAdmission?.addressed, attempt.isWoken, call.endpoint == endpoint.key { return true }
      if inboundAdmission != nil { leaveWorkload() }
      return state.egressPolicies == nil || endpoint.mesh != nil
        || admit(toEgress: endpoint.address, endpoint.port, of: cluster)
    }
    if let target = inboundTarget(of: endpoint, for: snapshot.clusters[cluster].service) { return enter(target) }
    attemptFailed(UpstreamFailure(.notProcessed, isSent: false))
    return false
  }

  /// False when the workload has refused the request, or a step has paused it.
  func enter(_ target: InboundTarget, by addressed: AddressedCall? = nil) -> Bool {
    attempt.isLegacyHTTP = target.isLegacyHTTP
    // The request has waited for a connection, or the one that it was on is gone.
    if inboundAdmission?.hasPassed == true, inboundAdmission?.target == target { return admitAgain() }
    leaveWorkload()
    if state.filters != nil || target.isNew, !adoptPatches(at: target, in: target.isNew ? worker.state : state) { return false }
    if peers.inbound == nil {
      original.clientCertificate = head.headers.joined(.forwardedClientCert)
      if (target.isNew ? worker.state : state).changesRequests(to: target) { original.head = KeptHead(head) }
    }
    if let trace {
      tracing.tell(of: trace, isMesh: true)
      // The workload's span takes its place.
      trace.isTold = false
    }
    if state.managers != nil || target.isNew, peers.inbound == nil, !ManagedRequest.enter(target, self, by: addressed) {
      return false
    }
    guard admit(to: target, by: addressed) else { return false }
    inboundAdmission?.hasPassed = true
    return true
  }

  /// Undoes the workload's changes of a request that goes on elsewhere.
  ///
  /// - Parameter outcome: nil where the attempt has none yet.
  func leaveWorkload(after outcome: AttemptOutcome? = nil) {
    guard let target = inboundAdmission?.target else { return }
    if let outcome, let finished = finished(outcome, inboundAdmission?.refusal ?? []) { countAtWorkload(target, finished) }
    // The request waits for another application now, if at all.
    if inboundAdmission?.limits != nil { stopWaiting() }
    filters?.leaveWorkload()
    managed?.callee = nil
    endInboundAdmission()
    original.additions?.atWorkload = []
    original.additions?.workloadRoute = nil
    if let before = original.head { head = before.head }
    original.head = nil
    guard let before = original.clientCertificate else { return }
    original.clientCertificate = nil
    ForwardedClientCert.restore(before, in: &head)
  }

  /// Counts the request at the workload that it was for, and records the call.
  func countAtWorkload(_ target: InboundTarget, _ finished: FinishedRequest) {
    let hop = target.hop(from: peers.source, caller, in: state)
    let flow = worker.telemetry.record(hop, state, finished) { ExchangeAttributes(self) }
    if let span = inboundAdmission?.span { tracing.endServerSpan(span, at: target, finished) }
    guard let isRefused = inboundAdmission?.isDenied else { return }
    note(
      CallRecord.Entrance(flow, port: target.port, isGRPC ? .grpc : .http), from: hop.isSecure ? .zero : caller.plainSource,
      isRefused: isRefused)
  }

  /// The workload's metrics for an attempt that was not the last; nil where the workload was not there.
  private func finished(_ outcome: AttemptOutcome, _ refusal: ResponseFlags) -> FinishedRequest? {
    let (status, flags): (UInt16, ResponseFlags)
    var grpcStatus: UInt8?
    switch outcome {
    case .notProcessed: return nil
    case .connectFailed:
      status = 503
      flags = .upstreamConnectionFailure
    case .reset, .nodeLost:
      status = 503
      flags = .upstreamConnectionTermination
    case .perTryTimeout:
      status = 0
      flags = .downstreamConnectionTermination
    case .response(let response):
      status = response.status
      flags = refusal
      grpcStatus = response.grpcStatus
    }
    return FinishedRequest(
      status: status, isGRPC: isGRPC, grpcStatus: grpcStatus, flags: flags, duration: now - attempt.began, ended: now,
      requestBytes: UInt64(head.receivedBytes) + info.requestBodyBytes, responseBytes: 0,
      requestMessages: grpc?.requestMessages.count ?? 0, responseMessages: 0)
  }
}
