import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

extension Exchange: OpenStream {
  /// Ends the request if the new state's policies would refuse it.
  func reauthorize(in new: ServingState) {
    let mayHaveLostRoute = isGateway && new.snapshot.revision != snapshot.revision
    guard new.policyNumber != state.policyNumber || mayHaveLostRoute, phase != .idle, tunnel == nil, client != nil else {
      return
    }
    // A request that waits for a step has not been admitted yet. The worker comes back to it.
    guard pipeline?.pending == nil, filters?.holdsRequest != true, let refusal = Reauthorization.refusal(of: self, in: new)
    else {
      return
    }
    if makeWayForReply() {
      // The reply may wait for a filter or an error page, and no pause may end in an attempt meanwhile.
      cancelTimers(keepingTotal: true)
      managed?.gatewayResponse?.note(refusal, at: nil)
      return reply(ProxyReply(refusal))
    }
    dropUpstream()
    info.flags.formUnion(refusal.answer.flags)
    info.details = refusal.answer.details
    if isGRPC, phase == .responding, grpc?.responseMessages.isBetweenMessages != false {
      // Trailers tell a gRPC client why its stream ends.
      var trailers = HeaderBlock()
      trailers.set(Names.grpcStatus, number: UInt64(LocalReply.grpcStatus(forHTTP: refusal.answer.status)))
      trailers.add(Names.grpcMessage, Array(refusal.answer.body.utf8))
      return upstreamEnded(trailers: trailers)
    }
    cutResponse()
  }

  var openRequest: RequestHead? { head }
  var hasPassedGateway: Bool { phase != .deciding || routing.cluster != nil }
  var isLongLived: Bool {
    phase == .responding || phase == .tunnel || timers.isWaitingForEndpoint || now - info.began >= ProxyLimits.answerSoon
  }

  var egressAddress: (service: Int, host: String, port: UInt16)? {
    guard phase != .deciding, attempt.endpoint?.mesh == nil, let cluster = routing.cluster,
      snapshot.clusters.indices.contains(cluster),
      let service = snapshot.clusters[cluster].service
    else { return nil }
    return attempt.endpoint.map { (service, $0.address, $0.port) } ?? (service, head.headers.text(head.host), head.port ?? 80)
  }

  var requestAtGateway: RequestHead? {
    if let kept = original.atGateway { return kept.head }
    var head = head
    if let target = original.target {
      let parts = head.headers.copy(target).split(separator: ASCII.questionMark, maxSplits: 1, omittingEmptySubsequences: false)
      head.setTarget(path: Array(parts.first ?? []), query: parts.count > 1 ? Array(parts[1]) : nil)
    }
    if let authority = original.authority { head.setAuthority(head.headers.copy(authority)) }
    return head
  }

  /// Keeps the head for later policies, before the route or a filter changes fields that they may look at.
  func keepForGateway() {
    guard isGateway, original.atGateway == nil, let gateway = caller.gateway(in: state),
      state.gatewayPolicies[gateway]?.looksAtHeaders ?? false
    else { return }
    original.atGateway = requestAtGateway.map(KeptHead.init)
  }
}
