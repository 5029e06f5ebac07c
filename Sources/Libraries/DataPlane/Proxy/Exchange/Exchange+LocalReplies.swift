import HTTPCodec
import Primitives
import Telemetry
import Traffic

// The proxy's own responses. Once a request has a route, they carry that route's header changes like those of an
// upstream: a browser shows a page of another origin no error without CORS fields.
extension Exchange {
  func reply(_ error: ProxyError) { reply(ProxyReply(error)) }

  /// Whether the client can still get a reply instead of a closed connection. It has seen nothing of a response whose head a filter
  /// holds, and that response is given up.
  func makeWayForReply() -> Bool {
    if phase == .responding, filters?.holdsResponse == true { phase = .deciding }
    return phase != .responding && phase != .tunnel
  }

  /// Answers once, whatever was under way.
  func reply(_ answer: ProxyReply) {
    guard phase != .idle, phase != .responding, phase != .tunnel, let client else { return }
    dropUpstream()
    managed?.buffer.cancel()
    worker.counters.localReplies += 1
    if countRefusal(answer.answer) || answer.isRefusal { info.cause = .refusedByMesh }
    info.status = answer.answer.status
    info.flags.formUnion(answer.answer.flags)
    info.details = answer.answer.details
    var answer = answer
    managed?.map(&answer)
    let close = answer.closes || mustCloseAfter || !client.requestIsComplete && !caller.isHTTP2
    var response = ResponseHead()
    let body = render(answer, into: &response)
    if let own = managed?.gatewayResponse, !answer.closes, own.redirects(response, isLocal: true) { return }
    if let filters, filters.takesReply { return filters.reply(response, body: body, closing: close) }
    send(&response, closing: close)
    info.responseBodyBytes = UInt64(body.count)
    if !body.isEmpty { body.withUnsafeBufferPointer { send(body: $0) } }
    sendEnd(trailers: nil, to: client)
    finish()
    client.exchangeEnded(keepAlive: !close)
  }

  private func render(_ answer: ProxyReply, into response: inout ResponseHead) -> [UInt8] {
    let body = answer.write(into: &response, isGRPC: isGRPC, answering: head.method) { headers in
      if answer.takesRouteChanges { applyResponseChanges(&headers) }
    }
    if !response.headers.contains(.server) { nameServer(&response.headers) }
    worker.addDate(to: &response.headers)
    if answer.answer.status >= 400, !hidesRequestID { tellRequestID(&response.headers) }
    grpc?.status = GRPCStatus.read(response.headers)
    // Only the nodes of this site name the calling workload.
    if peers.inbound != nil, peers.source != nil, caller.peer != nil, !caller.isInner,
      let cause = info.cause ?? CallOutcome(status: info.status, flags: info.flags).failure
    {
      CauseField.write(cause, to: &response.headers)
    }
    info.notes?.answers(with: response.headers, at: now, isUpstreams: false)
    return body
  }

  /// Answers bytes that are no request; nothing in them was understood, so nothing is routed or counted for a flow.
  func refuse(_ error: MessageError, since began: Instant) {
    refuse(ProxyReply(error), since: began)
  }

  func refuse(status: Int, details: String, since began: Instant) {
    refuse(
      ProxyReply(
        LocalReply(
          status: UInt16(clamping: status), body: "", flags: .downstreamProtocolError,
          details: details), closes: true),
      since: began)
  }

  private func refuse(_ answer: ProxyReply, since began: Instant) {
    head = RequestHead()
    reset(at: began)
    phase = .deciding
    worker.counters.requestsRefused += 1
    manager = state.manager(of: caller)
    if manager.isPatched { managed = ManagedRequest(self) }
    reply(answer)
  }
}
