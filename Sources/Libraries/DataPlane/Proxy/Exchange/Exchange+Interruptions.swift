import HTTP2
import HTTPCodec
import Primitives
import Telemetry
import Traffic

// How an exchange ends before its response is whole: by a timer, a failed upstream, or the client.
extension Exchange {
  /// Ends a request whose overall timeout has expired: with a local reply, or by cutting a response that has already begun.
  func timedOut(_ error: ProxyError) {
    let wasAnswered = phase.isResponding
    guard makeWayForReply() else {
      info.flags.insert(.upstreamRequestTimeout)
      info.details = "response_timeout"
      return cutLateResponse()
    }
    stopAwaitingAnswer()
    if !wasAnswered { settleAttempt(status: 0) }
    var answer = LocalReply(error)
    if grpc?.isCallersDeadline == true { answer.grpcStatus = GRPCStatus.deadlineExceeded }
    reply(ProxyReply(answer))
  }

  /// Records what a request was waiting for when it timed out, unless that was the response.
  func noteEndOfWait() {
    guard phase.isConnecting else { return }
    info.hasLeftQueue = attempt.upstream == nil
    guard !info.hasLeftQueue, now - attempt.began >= .milliseconds(CallOutcome.abandonedAfterMilliseconds) else { return }
    info.cause = ProxyError.ConnectFailure.timedOut.cause(isToNode: attempt.isMesh)
  }

  /// The stream idle timeout while a gateway waits for its client's body, unless an operator has set one for all streams.
  /// An abandoned upload would hold the application for ever. A gRPC stream may rightly pause.
  var bodyLimit: Duration? {
    guard body.isAwaited, phase.awaitsResponse, !isGRPC, manager.streamIdleTimeout == nil else { return nil }
    return worker.state.options.bodyTimeout
  }

  /// Called when the stream idle timeout expires.
  func streamIdle() {
    // Do not blame the server if the client stopped in mid-upload and the server had taken all bytes so far.
    let isUploading = phase.isSending && !body.hasEnded && !isGRPC && attempt.upstream?.pendingOutput == 0
    if phase.isAttempting, !isUploading { countForRelease(status: 0) }
    guard makeWayForReply() else {
      info.flags.insert(.streamIdleTimeout)
      return cutLateResponse()
    }
    dropUpstream()
    var answer = ProxyReply(.streamIdle, closes: true)
    // As in Envoy, a patched listener returns 504 if the request was complete. The node's own timeout keeps 408.
    if manager.isPatched, body.hasEnded { answer.answer.status = 504 }
    reply(answer)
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

  /// Aborts a partly sent response in a way that lets the client detect the truncation.
  func cutResponse(with code: HTTP2Code = .internalError) {
    if let upgraded { return upgraded.close() }
    dropUpstream()
    finish()
    client?.abort(code)
  }

  /// Called when the client's stream or connection has ended. Cancels the request's work and frees its resources.
  func clientGone(_ cause: HTTP2Cause? = nil) {
    guard !phase.isIdle else { return }
    info.downstreamCause = cause
    if let tunnel { return tunnel.gone() }
    // Count the cancellation for canary analysis: if clients time out first, it is the only sign of a hanging canary.
    if phase.isAttempting { countForRelease(status: 0) }
    if phase.isResponding { noteLeavingResponse() }
    if lease.isWaiting { info.flags.insert(.noHealthyUpstream) }
    // The server had not yet taken the body sent so far, and the client left before it had sent the rest.
    if phase.isSending, UnansweredRequests.waitBegan(of: self) != nil, !body.hasEnded { info.cause = .callerLeft }
    noteEndOfWait()
    dropUpstream()
    info.flags.insert(.downstreamConnectionTermination)
    info.details = phase.isResponding ? info.details : "downstream_remote_disconnect"
    if !phase.isResponding { info.status = 0 }
    if cause?.isOwn == true {
      info.flags.insert(.downstreamProtocolError)
      info.details = "downstream_local_disconnect"
    }
    finish()
  }
}
