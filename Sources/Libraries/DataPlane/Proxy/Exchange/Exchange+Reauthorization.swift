import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

extension Exchange: OpenStream {
  /// Ends the request if the new state's policies would refuse it.
  func reauthorize(in new: ServingState) {
    let mayHaveLostRoute = isGateway && new.snapshot.revision != snapshot.revision
    let isOpenRequest = !phase.isIdle && (upgraded != nil || (tunnel == nil && client != nil))
    guard new.policyNumber != state.policyNumber || mayHaveLostRoute, isOpenRequest else { return }
    // Skip a request that is still paused in admission. The worker reauthorizes it later.
    guard pipeline?.pending == nil, filters?.holdsRequest != true, let refusal = Reauthorization.refusal(of: self, in: new)
    else {
      return
    }
    if makeWayForReply() {
      // Cancel the timers so that none starts a new attempt while the reply waits for a filter or an error page.
      cancelTimers(keepingTotal: true)
      managed?.gatewayResponse?.note(refusal, at: nil)
      return reply(ProxyReply(refusal))
    }
    dropUpstream()
    info.flags.formUnion(refusal.answer.flags)
    info.details = refusal.answer.details
    if isGRPC, phase.isResponding, grpc?.responseMessages.isBetweenMessages != false {
      // Trailers tell a gRPC client why its stream ends.
      var trailers = HeaderBlock()
      trailers.set(Names.grpcStatus, number: UInt64(LocalReply.grpcStatus(forHTTP: refusal.answer.status)))
      trailers.add(Names.grpcMessage, Array(refusal.answer.body.utf8))
      return upstreamEnded(trailers: trailers)
    }
    cutResponse()
  }

  var openRequest: RequestHead? { head }
  var hasPassedGateway: Bool { !phase.isDeciding || routing.cluster != nil }
  var isLongLived: Bool {
    phase.hasResponse || lease.isWaiting || now - info.began >= ProxyLimits.answerSoon
  }

  var egressAddress: (service: Int, host: String, port: UInt16)? {
    guard !phase.isDeciding, lease.endpoint?.mesh == nil, let cluster = routing.cluster,
      snapshot.clusters.indices.contains(cluster),
      let service = snapshot.clusters[cluster].service
    else { return nil }
    return lease.endpoint.map { (service, $0.address, $0.port) } ?? (service, head.headers.text(head.host), head.port ?? 80)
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
}
