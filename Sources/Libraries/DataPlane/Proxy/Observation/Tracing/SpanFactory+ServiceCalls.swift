import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

extension SpanFactory {
  /// Begins the span of an authorization or rate limit call that is made for a sampled request, and writes the span's context
  /// to the call's headers.
  ///
  /// Any other call that the proxy originates gets a context that is marked as not sampled, unless the call already has a
  /// `traceparent` header.
  ///
  /// - Returns: a function that ends the span; nil if no span was begun.
  func trace(_ request: inout ServiceCall.Request, to cluster: ClusterIndex) -> ((ServiceCall.Answer?) -> Void)? {
    guard let parent = request.parent else {
      if request.head.headers.contains(.traceparent) { return nil }
      TraceContext(using: &worker.random, isSampled: false).write(to: &request.head.headers, .w3c)
      return nil
    }
    let span = TraceSpan(parent.tracer, parent.context.child(using: &worker.random), .client, at: worker.loop.now)
    span.write(to: &request.head.headers)
    let name = worker.state.snapshot.clusters.name(cluster)
    let method = String(decoding: request.head.headers.copy(request.head.path).dropFirst(), as: UTF8.self)
    let operation = Array("async \(request.isGRPC ? method.replacing("/", with: ".") : name) egress".utf8)
    let isGRPC = request.isGRPC
    return { [self] answer in
      let status = answer.map { UInt16(clamping: $0.head.status) } ?? 0
      let grpcStatus = answer.flatMap { $0.trailers.flatMap(GRPCStatus.read) ?? GRPCStatus.read($0.head.headers) }
      let hasFailed = status == 0 || status >= 500 || (isGRPC && grpcStatus != 0)
      guard let recorder = worker.exports.recorder(of: span.tracer) else { return }
      let labels = SpanLabels((operation, name), span.tracer.form)
      end(span, by: recorder, name: operation, hasFailed: hasFailed) { writer in
        writer.describe(labels, status, answer == nil ? .upstreamRequestTimeout : [])
        if let grpcStatus { writer.tag("grpc.status_code", UInt64(grpcStatus)) }
      }
    }
  }
}
