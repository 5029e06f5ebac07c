import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// An open span of a sampled request.
final class TraceSpan {
  let tracer: Tracer
  let context: TraceContext
  let kind: SpanWriter.Kind
  let began: Instant
  /// The span's operation name, if it overrides the default.
  var operation: [UInt8]?

  init(_ tracer: Tracer, _ context: TraceContext, _ kind: SpanWriter.Kind, at began: Instant) {
    self.tracer = tracer
    self.context = context
    self.kind = kind
    self.began = began
  }

  func write(to headers: inout HeaderBlock) {
    context.write(to: &headers, tracer.policy.propagation)
  }
}

/// The spans of an exchange, where the request is sampled and comes from a workload of this node or passes its gateway.
final class RequestTrace {
  let span: TraceSpan
  /// At a gateway, the span of the attempt in flight.
  var attempt: TraceSpan?
  /// Whether the parent span has been written into the request's headers.
  var isTold = true

  init(_ span: TraceSpan) { self.span = span }
}

/// Begins and ends the spans of one worker.
struct SpanFactory {
  let worker: Worker

  /// Starts a span in the request's trace, or in a new trace. The caller must propagate it in the headers.
  ///
  /// - Returns: nil where it is not sampled.
  @inline(__always) func beginSpan(
    _ tracer: Tracer, _ kind: SpanWriter.Kind, _ head: inout RequestHead, ownID: RequestID? = nil, at began: Instant
  ) -> TraceSpan? {
    let start = tracer.sampling.start(head.headers, ownID: ownID, random: &worker.random)
    guard start.isSampled, tracer.hasReceiver else {
      // A reason means that this proxy has made the sampling decision. Propagate it, so that the next hop follows it.
      if start.reason != nil {
        tracer.sampling.writeRoot(isSampled: start.isSampled, to: &head.headers, random: &worker.random)
      }
      return nil
    }
    return beginSampledSpan(tracer, kind, &head, start, ownID: ownID, at: began)
  }

  @inline(never) private func beginSampledSpan(
    _ tracer: Tracer, _ kind: SpanWriter.Kind, _ head: inout RequestHead, _ start: TraceStart, ownID: RequestID?,
    at began: Instant
  ) -> TraceSpan {
    if let reason = start.reason, tracer.policy.decidesByRequestID, ownID != nil || head.headers.hasMarkableRequestID {
      head.headers.replaceCharacter(at: RequestID.reasonIndex, of: .requestID, with: reason.rawValue)
    }
    let context = start.parent?.child(using: &worker.random) ?? TraceContext(using: &worker.random, isSampled: true)
    return TraceSpan(tracer, context, kind, at: began)
  }

  /// Begins the span of a workload of this node that gets a request, from wherever.
  func beginServerSpan(_ head: inout RequestHead, at target: InboundTarget, of own: ServingState) -> TraceSpan? {
    let operation = head.headers.value(.decoratorOperation)
    head.headers.remove(.decoratorOperation)
    guard own.tracers.indices.contains(target.localWorkload), let tracer = own.tracers[target.localWorkload]?.server,
      let span = beginSpan(tracer, .server, &head, at: worker.loop.now)
    else { return nil }
    span.write(to: &head.headers)
    span.operation =
      operation.map(head.headers.copy) ?? target.service.map { own.operation(ofService: $0, servicePort(of: target, in: own)) }
    return span
  }

  func endServerSpan(
    _ span: TraceSpan, at target: InboundTarget, _ head: RequestHead, _ subject: SpanSubject, _ finished: FinishedRequest
  ) {
    guard let recorder = worker.exports.recorder(of: span.tracer) else { return }
    let labels = recorder.labels(for: .inbound(port: target.port)) { (Array("ingress".utf8), "inbound|\(target.port)||") }
    end(span, by: recorder, name: span.operation ?? labels.operation, hasFailed: finished.hasFailed) { writer in
      writer.describe(head, subject, labels, finished, for: span.tracer, scratch: &recorder.scratch)
    }
  }

  private func servicePort(of target: InboundTarget, in own: ServingState) -> UInt16 {
    let local = own.snapshot.localWorkloads[target.localWorkload]
    let position = local.ports.firstIndex { $0.port == target.port }
    return position.flatMap { local.servicePorts.indices.contains($0) ? local.servicePorts[$0] : nil } ?? target.port
  }

  /// Writes a span that has ended.
  @inline(__always) func end(
    _ span: TraceSpan, by recorder: SpanRecorder, name: [UInt8], hasFailed: Bool, _ tags: (inout SpanWriter) -> Void
  ) {
    let offset = worker.exports.unixOffset(at: worker.loop.now)
    let times = SpanWriter.Times(began: offset &+ span.began.nanoseconds, ended: offset &+ worker.loop.now.nanoseconds)
    recorder.export.writeSpan { writer in
      writer.begin(span.context, span.kind, times, origin: span.tracer.origin, name: name)
      writer.add(span.tracer.tags)
      tags(&writer)
      writer.end(hasFailed: hasFailed)
    }
  }
}

extension HeaderBlock {
  fileprivate var hasMarkableRequestID: Bool {
    guard let id = value(.requestID) else { return false }
    return RequestID.reason(in: bytes.span.extracting(id)) != nil
  }
}

extension ServingState {
  /// Istio's span name for calls to a service: `host:port/*`.
  fileprivate func operation(ofService index: Int, _ port: UInt16) -> [UInt8] {
    guard snapshot.services.indices.contains(index) else { return Array("ingress".utf8) }
    return Array("\(snapshot.services[index].host):\(port)/*".utf8)
  }
}
