import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry

/// The request details from which a span's tags are written, under Envoy's tag names.
struct SpanSubject {
  /// nil where the workload itself calls.
  var caller: DownstreamConnectionInfo?
  var requestBytes: UInt64
  var responseBytes: UInt64
  /// The decision of dry-run policies.
  var decision: DecisionTrace?
  /// The exchange that supplies the values of `%…%` operators; nil for a call that the proxy originates.
  var exchange: Exchange?
}

extension SpanWriter {
  mutating func describe(
    _ head: RequestHead, _ subject: SpanSubject, _ labels: SpanLabels, _ finished: FinishedRequest, for tracer: Tracer,
    scratch: inout [UInt8]
  ) {
    describe(head, urlBytesMax: tracer.policy.urlBytesMax, &scratch)
    tag("http.protocol", subject.caller?.isHTTP2 ?? true ? "HTTP/2" : "HTTP/1.1")
    tag("downstream_cluster", "-")
    if let peer = subject.caller?.hostText { tag("peer.address", peer.span) }
    tag("request_size", subject.requestBytes)
    tag("response_size", subject.responseBytes)
    describe(labels, finished.status, finished.flags)
    if finished.isGRPC { describeGRPC(head, finished.grpcStatus) }
    if let decision = subject.decision { describe(decision) }
    for (name, value) in tracer.filledTags { fill(name, value, head, finished, subject.exchange, of: tracer) }
  }

  private mutating func describe(_ head: RequestHead, urlBytesMax: Int, _ url: inout [UInt8]) {
    let text = head.headers.bytes
    let bytes = text.span
    if let id = head.headers.value(.requestID) { tag("guid:x-request-id", bytes.extracting(id)) }
    let target = bytes.extracting(head.headers.value(.originalPath) ?? head.target).extracting(first: max(0, urlBytesMax))
    url.removeAll(keepingCapacity: true)
    url.append(atMost: head.scheme.count + 7 + head.authority.count + target.count) { url in
      if head.scheme.isEmpty { url.write("http") } else { url.write(bytes.extracting(head.scheme)) }
      url.write("://")
      url.write(bytes.extracting(head.authority))
      url.write(target)
    }
    tag("http.url", url.span)
    tag("http.method", bytes.extracting(head.methodName))
    guard let agent = head.headers.value(.userAgent), !agent.isEmpty else { return tag("user_agent", "-") }
    tag("user_agent", bytes.extracting(agent))
  }

  /// Adds the tags that request spans and attempt spans share.
  mutating func describe(_ labels: SpanLabels, _ status: UInt16, _ flags: ResponseFlags) {
    if status == 200, flags.isEmpty { return add(labels.success) }
    add(labels.cluster)
    tag("http.status_code", UInt64(status))
    tag("response_flags") { flags.append(to: &$0) }
  }

  private mutating func describeGRPC(_ head: RequestHead, _ status: UInt8?) {
    let bytes = head.headers.bytes
    tag("grpc.path", bytes.span.extracting(head.path))
    tag("grpc.authority", bytes.span.extracting(head.authority))
    if let status { tag("grpc.status_code", UInt64(status)) }
  }

  private mutating func describe(_ decision: DecisionTrace) {
    for (denies, name) in [(false, "allow"), (true, "deny")] {
      var result: [UInt8] = []
      decision.append(.result, denies: denies, to: &result)
      if result.isEmpty { continue }
      tag(Array("istio.authorization.dry_run.\(name)_policy.result".utf8)) { $0 += result }
      tag(Array("istio.authorization.dry_run.\(name)_policy.name".utf8)) { decision.append(.policy, denies: denies, to: &$0) }
    }
  }

  private mutating func fill(
    _ name: [UInt8], _ value: Tracer.Value, _ head: RequestHead, _ finished: FinishedRequest, _ exchange: Exchange?,
    of tracer: Tracer
  ) {
    var text: [UInt8] = []
    switch value {
    case .header(let field, let otherwise):
      text = field.flatMap(head.headers.value).map { head.headers.copy($0) } ?? otherwise
    case .format(let format):
      guard let exchange else { return }
      let values = ExchangeValues(exchange: exchange, readers: FilterValues.Readers(only: tracer.workload, of: exchange))
      for part in format.parts {
        switch part {
        case .text(let fixed): text += fixed
        // Use this span's own status, because the exchange may continue with another attempt.
        case .command(.responseCode, _): text += String(finished.status).utf8
        case .command(let command, let max):
          let start = text.count
          values.append(command, max: max, to: &text)
          if text.count == start { text.append(ASCII.hyphen) }
        }
      }
    }
    // Envoy leaves out a tag that has no value.
    if !text.isEmpty { tag(name) { $0 += text } }
  }
}

extension FinishedRequest {
  /// Whether the result is a server error or no response at all.
  var hasFailed: Bool { status == 0 || status >= 500 || (isGRPC && (grpcStatus ?? 0) != 0) }
}
