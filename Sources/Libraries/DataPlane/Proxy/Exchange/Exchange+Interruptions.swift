import HTTP2
import HTTPCodec
import Primitives
import Telemetry
import Traffic

// How an exchange ends before its response is whole: by a timer, a failed upstream, a lack of memory, or the client.
extension Exchange {
  func timedOut(_ error: ProxyError) {
    let wasAnswered = phase == .responding
    guard makeWayForReply() else {
      info.flags.insert(.upstreamRequestTimeout)
      info.details = "response_timeout"
      return cutLateResponse()
    }
    noteEndOfWait()
    dropUpstream()
    if !wasAnswered { settleAttempt(status: 0) }
    var answer = LocalReply(error)
    if grpc?.isCallersDeadline == true { answer.grpcStatus = GRPCStatus.deadlineExceeded }
    reply(ProxyReply(answer))
  }

  /// Notes what a request was waiting for when its time was over, if not for the response.
  func noteEndOfWait() {
    guard phase == .connecting else { return }
    info.hasLeftQueue = attempt.upstream == nil
    guard !info.hasLeftQueue, now - attempt.began >= .milliseconds(CallOutcome.abandonedAfterMilliseconds) else { return }
    info.cause = ProxyError.ConnectFailure.timedOut.cause(isToNode: attempt.isMesh)
  }

  /// Nothing moved for too long.
  func streamIdle() {
    // A caller that leaves in the middle of its upload, all of which the server has taken, has not waited for it.
    let isUploading = phase == .sending && !body.hasEnded && !isGRPC && attempt.upstream?.pendingOutput == 0
    if phase == .connecting || phase == .sending, !isUploading { countForRelease(status: 0) }
    guard makeWayForReply() else {
      info.flags.insert(.streamIdleTimeout)
      return cutLateResponse()
    }
    dropUpstream()
    var answer = ProxyReply(.streamIdle, closes: true)
    // As in Envoy, a client that has sent everything is not to blame. The node's own limit has always answered 408.
    if manager.isPatched, body.hasEnded { answer.answer.status = 504 }
    reply(answer)
  }

  /// A timer of the node ends a response under way. A gRPC client gets a status, if trailers can follow what it has.
  func cutLateResponse() {
    guard let grpc, phase == .responding else { return cutResponse() }
    guard grpc.isJudgedLater, grpc.responseMessages.isBetweenMessages, !info.hasLength, client?.pendingOutput == 0 else {
      return cutResponse(with: .cancel)
    }
    dropUpstream()
    // A stream that has lasted says nothing against its endpoint.
    self.grpc?.isJudgedLater = false
    var trailers = HeaderBlock()
    trailers.set(Names.grpcStatus, number: UInt64(GRPCStatus.deadlineExceeded))
    trailers.add(Names.grpcMessage, "stream timeout")
    endResponse(trailers: trailers)
  }

  func cutResponse(for failure: UpstreamFailure) {
    let (flag, reason): (ResponseFlags, String) =
      switch failure.error {
      case .localReset: (.localReset, "local_reset")
      case .upstreamReset: (.upstreamRemoteReset, "remote_reset")
      case .upstreamProtocolError: (.upstreamProtocolError, "protocol_error")
      default: (.upstreamConnectionTermination, "connection_termination")
      }
    info.flags.insert(flag)
    info.details = "upstream_reset_after_response_started{\(reason)}"
    cutResponse(with: failure.cause?.codeForClient ?? .internalError)
  }

  /// Part of the response is out, and the client has to see that it is not whole.
  func cutResponse(with code: HTTP2Code = .internalError) {
    dropUpstream()
    finish()
    client?.abort(code)
  }

  /// The client's side drops the stream, because it has stalled while memory is short.
  func dropForMemory() {
    guard phase != .idle else { return }
    if let tunnel { return tunnel.dropForMemory() }
    info.flags.insert(.overloadManager)
    info.details = OverloadLimits.droppedDetails
    dropUpstream()
    finish()
  }

  /// The client's stream or connection has ended: what works for it stops, and its place is free.
  func clientGone(_ cause: HTTP2Cause? = nil) {
    guard phase != .idle else { return }
    if let tunnel { return tunnel.gone() }
    // A canary that hangs fails in no other way where callers have timeouts of their own.
    if phase == .connecting || phase == .sending { countForRelease(status: 0) }
    if phase == .responding { noteLeavingResponse() }
    if timers.isWaitingForEndpoint { info.flags.insert(.noHealthyUpstream) }
    if phase == .sending, UnansweredRequests.waitBegan(of: self) != nil, !body.hasEnded { info.cause = .callerLeft }
    noteEndOfWait()
    dropUpstream()
    info.downstreamCause = cause
    if phase != .tunnel {
      info.flags.insert(.downstreamConnectionTermination)
      info.details = phase == .responding ? info.details : "downstream_remote_disconnect"
      if phase != .responding { info.status = 0 }
    }
    if cause?.isOwn == true {
      info.flags.insert(.downstreamProtocolError)
      info.details = "downstream_local_disconnect"
    }
    finish()
  }
}
