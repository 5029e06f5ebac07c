import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The trace of a request that a workload of this node sends, or that passes its gateway. The span of a workload that receives it is in
/// `InboundAdmission`.
struct RequestTracing {
  let exchange: Exchange

  private var worker: Worker { exchange.worker }
  private var snapshot: MeshSnapshot { exchange.snapshot }
  private var caller: DownstreamConnectionInfo { exchange.caller }
  private var now: Instant { exchange.now }

  /// The span that the request is in now.
  var span: TraceSpan? { exchange.inboundAdmission?.span ?? exchange.trace?.attempt ?? exchange.trace?.span }

  /// Nil unless the request is sampled.
  var traceID: TraceID? {
    if let trace = exchange.trace { return trace.span.context.traceID }
    return exchange.inboundAdmission?.span?.context.traceID
  }

  /// Called once the request is canonical, and only where this node traces anything.
  func beginTrace(ownID: RequestID?) -> RequestTrace? {
    guard let local = exchange.peers.sourceLocal, exchange.state.tracers.indices.contains(local),
      let tracer = exchange.state.tracers[local]?.client,
      let span = worker.spans.beginSpan(
        tracer, exchange.isGateway ? .server : .client, &exchange.head, ownID: ownID, at: exchange.info.began)
    else { return nil }
    span.write(to: &exchange.head.headers)
    return RequestTrace(span)
  }

  /// Whether to keep the request's span name header, which is trusted only from another node.
  var keepsOperation: Bool { exchange.state.traces && exchange.peers.inbound != nil && caller.peer != nil }

  /// Each attempt of a gateway has a span of its own.
  func beginAttemptSpan(of trace: RequestTrace) {
    guard exchange.isGateway, trace.attempt == nil else { return }
    trace.attempt = TraceSpan(
      trace.span.tracer, trace.span.context.child(using: &worker.random), .client, at: now)
    trace.isTold = false
  }

  /// Writes the parent span into the attempt's headers, and for another node the name of the operation.
  func tell(of trace: RequestTrace, isMesh: Bool) {
    if !trace.isTold { (trace.attempt ?? trace.span).write(to: &exchange.head.headers) }
    trace.isTold = true
    if isMesh, let recorder = worker.exports.recorder(of: trace.span.tracer) {
      exchange.head.headers.set(Names.decoratorOperation, spanLabels(of: recorder).operation)
    } else {
      exchange.head.headers.remove(.decoratorOperation)
    }
  }

  private func spanLabels(of recorder: SpanRecorder) -> SpanLabels {
    let key = SpanLabels.Key.outbound(
      gateway: exchange.isGateway ? caller.gateway(in: exchange.state) : nil,
      listener: caller.port.isOwn ? exchange.ownListener?.table : nil,
      exchange.routing.plan.route, exchange.routing.plan.outcome, exchange.routing.cluster)
    return recorder.labels(for: key) {
      var operation: [UInt8] = []
      appendOperation(to: &operation)
      return (operation, exchange.clusterName)
    }
  }

  /// Appends Istio's span name: `host:port` and the path. With several destinations, the object name replaces the host.
  private func appendOperation(to out: inout [UInt8]) {
    guard case .forward(let cluster, _) = exchange.routing.plan.outcome, let route = exchange.route,
      snapshot.clusters.indices.contains(cluster)
    else {
      out += (exchange.isGateway ? "ingress" : "egress").utf8
      return
    }
    if case .forward(let destinations) = route.action, destinations.count > 1, let origin = route.origin {
      out += origin.name.utf8
    } else {
      out += snapshot.clusters[cluster].host.utf8
    }
    out += ":\(snapshot.clusters[cluster].port)".utf8
    let match = exchange.routing.plan.route?.match.flatMap { route.matches.indices.contains($0) ? route.matches[$0].path : nil }
    switch match {
    case .exact(let path): out += path
    case .prefix(let path), .segmentPrefix(let path): out += path + [ASCII.asterisk]
    case .regex(let pattern): out += pattern.source.utf8
    case nil: out += "/*".utf8
    }
  }

  // MARK: The end

  func endAttemptSpan(status: UInt16, _ flags: ResponseFlags) {
    guard let trace = exchange.trace, let recorder = worker.exports.recorder(of: trace.span.tracer) else { return }
    endAttemptSpan(of: trace, by: recorder, spanLabels(of: recorder), status: status, flags)
  }

  private func endAttemptSpan(
    of trace: RequestTrace, by recorder: SpanRecorder, _ labels: SpanLabels, status: UInt16, _ flags: ResponseFlags
  ) {
    guard let attempt = trace.attempt.take() else { return }
    trace.isTold = false
    worker.spans.end(attempt, by: recorder, name: labels.attempt, hasFailed: status == 0 || status >= 500) { writer in
      writer.tag("http.protocol", caller.isHTTP2 ? "HTTP/2" : "HTTP/1.1")
      var upstreamAddress: String = exchange.attempt.address
      upstreamAddress.withUTF8 { address in
        if address.isEmpty { return }
        writer.tag("upstream_address", address.span)
        writer.tag("peer.address", address.span)
      }
      writer.describe(labels, status, flags)
      if exchange.retries.attempts > 1 { writer.tag("retry.count", UInt64(exchange.retries.attempts - 1)) }
    }
  }

  /// Ends the span of an attempt that was not the last.
  func endAttemptSpan(after outcome: AttemptOutcome) {
    switch outcome {
    case .response(let response): endAttemptSpan(status: response.status, [])
    case .connectFailed: endAttemptSpan(status: 503, .upstreamConnectionFailure)
    case .perTryTimeout: endAttemptSpan(status: 504, .upstreamRequestTimeout)
    case .notProcessed, .reset, .nodeLost, .suspected: endAttemptSpan(status: 503, .upstreamRemoteReset)
    }
  }

  func endTrace(_ trace: RequestTrace, _ finished: FinishedRequest) {
    guard let recorder = worker.exports.recorder(of: trace.span.tracer) else { return }
    let labels = spanLabels(of: recorder)
    endAttemptSpan(of: trace, by: recorder, labels, status: finished.status, finished.flags)
    worker.spans.end(trace.span, by: recorder, name: labels.operation, hasFailed: finished.hasFailed) { writer in
      writer.describe(
        exchange.head, spanSubject(exchange.pipeline?.gateway.trace), labels, finished, for: recorder.tracer,
        scratch: &recorder.scratch)
    }
  }

  /// Ends the span of a workload of this node that has received the request.
  func endServerSpan(_ span: TraceSpan, at target: InboundTarget, _ finished: FinishedRequest) {
    worker.spans.endServerSpan(
      span, at: target, exchange.head, spanSubject(exchange.pipeline?.workload.trace), finished)
  }

  private func spanSubject(_ decision: DecisionTrace?) -> SpanSubject {
    SpanSubject(
      caller: caller, requestBytes: exchange.info.requestBodyBytes, responseBytes: exchange.info.responseBodyBytes,
      decision: decision,
      exchange: exchange)
  }
}
