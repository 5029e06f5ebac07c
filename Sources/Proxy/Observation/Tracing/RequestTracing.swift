import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The trace of a request that a workload of this node sends, or that passes its gateway. What a workload gets has its span in the
// `InboundAdmission`.
extension Exchange {
  /// The span that the request is in now.
  var span: TraceSpan? { inboundAdmission?.span ?? trace?.attempt ?? trace?.span }

  /// Of a request that is sampled.
  var traceID: TraceID? {
    if let trace { return trace.span.context.traceID }
    return inboundAdmission?.span?.context.traceID
  }

  /// Once the request is canonical; called only where this node traces anything.
  func beginTrace(ownID: RequestID?) {
    guard let local = peers.sourceLocal, state.tracers.indices.contains(local), let tracer = state.tracers[local]?.client,
      let span = worker.beginSpan(tracer, isGateway ? .server : .client, &head, ownID: ownID, at: info.began)
    else { return }
    span.write(to: &head.headers)
    trace = RequestTrace(span)
  }

  /// Another node may name its own span.
  var keepsOperation: Bool { state.traces && peers.inbound != nil && caller.peer != nil }

  /// Each try of a gateway has a span of its own.
  func beginAttemptSpan(of trace: RequestTrace) {
    guard isGateway, trace.attempt == nil else { return }
    trace.attempt = TraceSpan(trace.span.tracer, trace.span.context.child(using: &worker.draws), .client, at: now)
    trace.isTold = false
  }

  /// Tells whoever gets this try which span it comes from, and what that calls it.
  func tell(of trace: RequestTrace, isMesh: Bool) {
    if !trace.isTold { (trace.attempt ?? trace.span).write(to: &head.headers) }
    trace.isTold = true
    if isMesh, let recorder = worker.exports.recorder(of: trace.span.tracer) {
      head.headers.set(Names.decoratorOperation, spanLabels(of: recorder).operation)
    } else {
      head.headers.remove(.decoratorOperation)
    }
  }

  private func spanLabels(of recorder: SpanRecorder) -> SpanLabels {
    let key = SpanLabels.Key.outbound(
      gateway: isGateway ? caller.gateway(in: state) : nil, listener: caller.port.isOwn ? ownListener?.table : nil,
      routing.plan.route, routing.plan.outcome, routing.cluster)
    return recorder.labels(for: key) {
      var operation: [UInt8] = []
      appendOperation(to: &operation)
      return (operation, clusterName)
    }
  }

  /// `host:port` with the route's path; of a route with several destinations its object's name in place of the host (Istio).
  private func appendOperation(to out: inout [UInt8]) {
    guard case .forward(let cluster, _) = routing.plan.outcome, let route, snapshot.clusters.indices.contains(cluster) else {
      return out += (isGateway ? "ingress" : "egress").utf8
    }
    if case .forward(let destinations) = route.action, destinations.count > 1, let origin = route.origin {
      out += origin.name.utf8
    } else {
      out += snapshot.clusters[cluster].host.utf8
    }
    out += ":\(snapshot.clusters[cluster].port)".utf8
    let match = routing.plan.route?.match.flatMap { route.matches.indices.contains($0) ? route.matches[$0].path : nil }
    switch match {
    case .exact(let path): out += path
    case .prefix(let path), .segmentPrefix(let path): out += path + [0x2A]
    case .regex(let pattern): out += pattern.source.utf8
    case nil: out += "/*".utf8
    }
  }

  // MARK: The end

  func endAttemptSpan(status: UInt16, _ flags: ResponseFlags) {
    guard let trace, let recorder = worker.exports.recorder(of: trace.span.tracer) else { return }
    endAttemptSpan(of: trace, by: recorder, spanLabels(of: recorder), status: status, flags)
  }

  private func endAttemptSpan(
    of trace: RequestTrace, by recorder: SpanRecorder, _ labels: SpanLabels, status: UInt16, _ flags: ResponseFlags
  ) {
    guard let attempt = trace.attempt.take() else { return }
    trace.isTold = false
    worker.end(attempt, by: recorder, name: labels.attempt, hasFailed: status == 0 || status >= 500) { writer in
      writer.tag("http.protocol", caller.isHTTP2 ? "HTTP/2" : "HTTP/1.1")
      info.upstreamAddress.withUTF8 { address in
        if address.isEmpty { return }
        writer.tag("upstream_address", address.span)
        writer.tag("peer.address", address.span)
      }
      writer.describe(labels, status, flags)
      if retries.attempts > 1 { writer.tag("retry.count", UInt64(retries.attempts - 1)) }
    }
  }

  /// A try that was not the last.
  func endAttemptSpan(after outcome: AttemptOutcome) {
    switch outcome {
    case .response(let response): endAttemptSpan(status: response.status, [])
    case .connectFailed: endAttemptSpan(status: 503, .upstreamConnectionFailure)
    case .overflow: endAttemptSpan(status: 503, .upstreamOverflow)
    case .perTryTimeout: endAttemptSpan(status: 504, .upstreamRequestTimeout)
    case .notProcessed, .reset: endAttemptSpan(status: 503, .upstreamRemoteReset)
    }
  }

  func endTrace(_ trace: RequestTrace, _ finished: FinishedRequest) {
    self.trace = nil
    guard let recorder = worker.exports.recorder(of: trace.span.tracer) else { return }
    let labels = spanLabels(of: recorder)
    endAttemptSpan(of: trace, by: recorder, labels, status: finished.status, finished.flags)
    worker.end(trace.span, by: recorder, name: labels.operation, hasFailed: finished.hasFailed) { writer in
      writer.describe(
        head, spanSubject(pipeline?.gateway.trace), labels, finished, for: recorder.tracer, scratch: &recorder.scratch)
    }
  }

  /// The span of a workload of this node that has got the request.
  func endServerSpan(_ span: TraceSpan, at target: InboundTarget, _ finished: FinishedRequest) {
    worker.endServerSpan(span, at: target, head, spanSubject(pipeline?.workload.trace), finished)
  }

  private func spanSubject(_ decision: DecisionTrace?) -> SpanSubject {
    SpanSubject(
      caller: caller, requestBytes: info.requestBodyBytes, responseBytes: info.responseBodyBytes, decision: decision,
      exchange: self)
  }
}
