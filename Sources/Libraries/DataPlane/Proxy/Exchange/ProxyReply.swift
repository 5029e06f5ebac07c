import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A local reply: the response that the proxy has decided on, with connection-level details.
struct ProxyReply {
  var answer: LocalReply
  /// A route's own response body, which replaces the reply's text.
  var body: [UInt8]?
  /// Additional headers. Their values are validated when written.
  var fields: [(name: HeaderName, value: [UInt8])] = []
  /// The connection cannot serve another request.
  var closes = false
  /// Whether the route's response header operations and CORS headers apply to this reply.
  var takesRouteChanges = true
  /// A step of admission has kept the request from the application on purpose.
  private(set) var isRefusal: Bool = false

  init(_ answer: LocalReply, closes: Bool = false) {
    self.answer = answer
    self.closes = closes
  }

  /// The answer of a workload that has refused the request.
  init(_ refusal: Admission.Refusal) {
    self.init(refusal.answer)
    body = refusal.body
    isRefusal = (400..<500).contains(answer.status) || RefusedCall.Reason(ofAdmission: answer) != nil
    fields = refusal.fields.compactMap { field in
      guard let name = HeaderName(bytes: field.name), !name.known.isFraming else { return nil }
      return (name, field.value)
    }
  }

  /// Whether this reply only reports that the last attempt failed to get a response from an application.
  var isOfFailedAttempt: Bool {
    let failures: ResponseFlags = [
      .noHealthyUpstream, .upstreamOverflow, .upstreamConnectionFailure, .upstreamConnectionTermination, .upstreamRemoteReset,
      .localReset,
    ]
    return !answer.flags.isDisjoint(with: failures)
  }

  /// The reply to a request whose host belongs to another server on the gateway's port.
  static let misdirected = ProxyReply(
    LocalReply(status: 421, body: "", flags: .noRouteFound, details: "misdirected_request"))

  init(_ error: ProxyError, isRetried: Bool = false, closes: Bool = false) {
    self.init(LocalReply(error, isRetried: isRetried), closes: closes)
    if error == .notProcessed { fields.append((Names.notProcessed, Names.yes)) }
  }

  /// A request that is no valid HTTP; the connection ends, since the beginning of the next request is unknown.
  init(_ error: MessageError) {
    let text = error.status == 400 ? "Bad Request" : ""
    self.init(
      LocalReply(
        status: UInt16(clamping: error.status), body: text, flags: .downstreamProtocolError,
        details: "http1.\(error.reason.rawValue)"), closes: true)
  }

  /// Builds the reply's head and returns its body. `change` sees the headers before the framing headers are added.
  func write(
    into response: inout ResponseHead, isGRPC: Bool, answering method: HTTPMethod, change: (inout HeaderBlock) -> Void
  ) -> [UInt8] {
    let status = isGRPC ? 200 : max(200, min(999, answer.status))
    let body = isGRPC ? [] : body ?? Array(answer.body.utf8)
    let hasNoBody = status == 204 || status == 304
    response.begin(
      status: Int(status), framing: hasNoBody || body.isEmpty ? .none : .length(UInt64(body.count)))
    for field in fields { response.headers.add(field.name, field.value) }
    change(&response.headers)
    if answer.isOverloaded { response.headers.add(Names.overloaded, Names.yes) }
    if isGRPC {
      addGRPC(to: &response.headers)
    } else if !body.isEmpty, !response.headers.contains(.contentType) {
      response.headers.add(Names.contentType, Names.plainText)
    }
    if !hasNoBody { response.headers.set(Names.contentLength, number: UInt64(body.count)) }
    return method == .head || hasNoBody ? [] : body
  }

  /// Trailers-only (gRPC over HTTP/2, "Responses"): the status stands in the head, and nothing follows.
  private func addGRPC(to headers: inout HeaderBlock) {
    let status = answer.grpcStatus ?? LocalReply.grpcStatus(forHTTP: answer.status)
    headers.set(Names.contentType, Names.grpc)
    headers.set(Names.grpcStatus, number: UInt64(status))
    headers.add(Names.grpcMessage, Self.grpcMessage(body ?? Array(answer.body.utf8)))
  }

  /// Text as a `grpc-message`: what is no printable ASCII is percent-encoded.
  private static func grpcMessage(_ text: [UInt8]) -> [UInt8] {
    var out: [UInt8] = []
    for byte in text.prefix(ProxyLimits.grpcMessageBytes) {
      if byte >= ASCII.space, byte < ASCII.delete, byte != ASCII.percent {
        out.append(byte)
      } else {
        PercentEscape.append(byte, to: &out)
      }
    }
    return out
  }
}
