import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The values of `%…%` format operators for the request, its response and its upstream.
extension ExchangeValues {
  func appendMessage(_ command: CommandOperator, to out: inout [UInt8]) {
    switch command {
    case .field(let message, let name, let fallbackName, let hasQuery):
      let start = out.count
      append(message, name, to: &out)
      if out.count == start, let fallbackName { append(message, fallbackName, to: &out) }
      if !hasQuery { Self.dropQuery(from: start, in: &out) }
    case .headBytes(let message): out += String(headBytes(message)).utf8
    case .path(let source, let hasQuery):
      // Unless the operator asks for one of the two, the path before a rewrite comes first, and the current
      // path is the fallback.
      let start = out.count
      if source != .current { appendRequestField(Array("x-envoy-original-path".utf8), to: &out) }
      if source != .original, out.count == start { appendRequestField(Array(":path".utf8), to: &out) }
      if !hasQuery { Self.dropQuery(from: start, in: &out) }
    case .query(let isDecoded):
      let query = self.query
      out += isDecoded ? PercentEscape.decoded(query) : query
    case .queryParameter(let name): appendParameter(name, to: &out)
    case .traceID: appendTraceID(to: &out)
    case .streamID:
      if let value = exchange.head.headers.value(.requestID) { out += exchange.head.headers.copy(value) }
    default: break
    }
  }

  private func append(_ message: CommandOperator.Message, _ name: [UInt8], to out: inout [UInt8]) {
    switch message {
    case .request: appendRequestField(name, to: &out)
    case .response where name.elementsEqual(":status".utf8):
      if exchange.info.status > 0 { out += String(exchange.info.status).utf8 }
    case .response: if let response { appendField(name, of: response, to: &out) }
    case .trailers: if let trailers { appendField(name, of: trailers, to: &out) }
    }
  }

  func appendRequestField(_ name: [UInt8], to out: inout [UInt8]) {
    let head = exchange.head
    let bytes = head.headers.bytes
    guard name.first == ASCII.colon else { return appendField(name, of: head.headers, to: &out) }
    if name.elementsEqual(":method".utf8) {
      out.append(bytes.span.extracting(head.methodName))
    } else if name.elementsEqual(":authority".utf8) {
      out.append(bytes.span.extracting(head.authority))
    } else if name.elementsEqual(":path".utf8) {
      out.append(bytes.span.extracting(head.target))
    } else if name.elementsEqual(":scheme".utf8) {
      out += (exchange.isHTTPS ? "https" : "http").utf8
    }
  }

  func appendField(_ name: [UInt8], of headers: HeaderBlock, to out: inout [UInt8]) {
    guard let name = HeaderName(bytes: name), let value = headers.value(name) else { return }
    let bytes = headers.bytes
    out.append(bytes.span.extracting(value))
  }

  /// The total size of header names and values, including pseudo-headers (Envoy, `HeaderMap::byteSize`).
  private func headBytes(_ message: CommandOperator.Message) -> Int {
    let head = exchange.head
    switch message {
    case .request:
      let pseudo = [head.methodName, head.target, head.authority].reduce(0) { $0 + $1.count }
      return head.headers.decodedBytes + pseudo + ":method:path:authority:scheme".utf8.count
        + (exchange.isHTTPS ? "https" : "http").utf8.count
    case .response: return response.map { $0.decodedBytes + ":status200".utf8.count } ?? 0
    case .trailers: return trailers?.decodedBytes ?? 0
    }
  }

  // MARK: The target

  private static func dropQuery(from start: Int, in out: inout [UInt8]) {
    if let mark = out[start...].firstIndex(of: ASCII.questionMark) { out.removeSubrange(mark...) }
  }

  private var query: [UInt8] { exchange.head.query.map { exchange.head.headers.copy($0) } ?? [] }

  /// Appends the decoded first value of the named query parameter.
  private func appendParameter(_ name: [UInt8], to out: inout [UInt8]) {
    for pair in query.split(separator: ASCII.ampersand) {
      let key = pair.prefix { $0 != ASCII.equals }
      guard PercentEscape.decoded(key) == name else { continue }
      out += PercentEscape.decoded(pair.dropFirst(key.count + 1))
      return
    }
  }

  /// Appends the trace ID from the request's own headers, whether or not this proxy traces it. The first usable header wins:
  /// `traceparent`, `b3`, then `x-b3-traceid`.
  private func appendTraceID(to out: inout [UInt8]) {
    let headers = exchange.head.headers
    if let value = headers.value(.traceparent), let context = TraceContext(traceparent: headers.bytes.span.extracting(value)) {
      out += context.traceIDText.utf8
      return
    }
    if headers.contains(.b3), let context = B3Context(headers).parent(isSampled: true) {
      out += context.traceIDText.utf8.suffix(context.traceIDHigh == 0 ? 16 : 32)
      return
    }
    appendField(Array("x-b3-traceid".utf8), of: headers, to: &out)
  }

  // MARK: The upstream

  private var upstreamTLS: TLSSession? { exchange.attempt.upstream.map(\.tls) ?? exchange.info.notes?.upstreamTLS }

  func appendUpstream(_ command: CommandOperator, to out: inout [UInt8]) {
    switch command {
    case .upstreamProtocol:
      let isHTTP2 = exchange.attempt.upstream?.isHTTP2 ?? exchange.info.notes?.isUpstreamHTTP2
      if let isHTTP2 { out += (isHTTP2 ? "HTTP/2" : "HTTP/1.1").utf8 }
    case .upstreamCluster: out += exchange.clusterName.utf8
    case .upstreamName(let hasPort):
      let name = exchange.lease.endpoint?.address ?? ""
      let isName = !name.isEmpty && !name.hasPrefix("/") && IPAddress(name) == nil
      if isName {
        out += name.utf8
        return
      }
      SocketAddress.append(exchange.attempt.address, hasPort ? .whole : .address(bits: nil), to: &out)
    case .tls(_, let fact): upstreamTLS?.append(fact, to: &out)
    case .certificate(_, let owner, let fact): upstreamTLS?.append(owner, fact, to: &out)
    case .address(.upstream, let part): SocketAddress.append(exchange.attempt.address, part, to: &out)
    case .address(_, let part):
      let text = exchange.attempt.upstream?.localAddressText ?? exchange.info.upstreamLocalAddress
      SocketAddress.append(text, part, to: &out)
    case .attempts: out += String(exchange.retries.attempts).utf8
    case .transportFailure: out += exchange.info.transportFailure.utf8
    default: break
    }
  }
}
