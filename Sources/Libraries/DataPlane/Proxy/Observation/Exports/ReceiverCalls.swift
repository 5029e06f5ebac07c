import HTTPCodec
import Protobuf
import SnapshotModel
import Telemetry

// Requests to receivers of telemetry. None of them is traced: spans about spans would never end.
extension ServiceCall.Request {
  /// A fixed `traceparent` whose flags say "not sampled".
  private static let unsampled = "00-6d6573682d6e6f64652074656c6c7321-6578706f72747321-00"

  /// - Parameter message: as `OTLPMessage` builds it.
  init?(_ signal: OTLPSignal, _ message: [UInt8], to receiver: TelemetryReceiver) {
    if case .otlpHTTP(let path) = receiver.form {
      // The configured path is for traces, so derive the other signals' paths from its base.
      let base = path.hasSuffix(OTLPSignal.traces.path) ? String(path.dropLast(OTLPSignal.traces.path.count)) : nil
      self.init(postTo: base.map { $0 + signal.path } ?? path, of: receiver, message, type: "application/x-protobuf")
    } else {
      self.init(signal.method, of: receiver.service, message, timeout: receiver.timeout)
      addHeaders(for: receiver)
    }
  }

  init?(postTo path: String, of receiver: TelemetryReceiver, _ body: [UInt8], type: String) {
    let fields = [(name: Array("content-type".utf8), value: Array(type.utf8))]
    let authority = "\(receiver.service.host):\(receiver.service.port)"
    guard
      let head = RequestHead(
        Array("POST".utf8), Array(path.utf8), authority: Array(authority.utf8), fields, bodyBytes: body.count)
    else { return nil }
    self.init(head, body: body, timeout: receiver.timeout)
    addHeaders(for: receiver)
  }

  /// Creates the request for a long-lived gRPC stream.
  init?(streamOf method: String, to receiver: TelemetryReceiver, _ message: [UInt8]) {
    let fields = [("content-type", "application/grpc"), ("te", "trailers")].map { (Array($0.0.utf8), Array($0.1.utf8)) }
    guard
      let head = RequestHead(
        Array("POST".utf8), Array(method.utf8), authority: Array(receiver.service.host.utf8), fields, bodyBytes: nil)
    else { return nil }
    self.init(head, body: GRPCMessages.framed(message), timeout: ProxyLimits.exportStreamTime)
    addHeaders(for: receiver)
  }

  private mutating func addHeaders(for receiver: TelemetryReceiver) {
    for header in receiver.headers {
      head.headers.removeHeader(named: Array(header.name.utf8))
      head.headers.addHeader(named: Array(header.name.utf8), value: Array(header.value.utf8))
    }
    head.headers.set(Names.traceparent, Array(Self.unsampled.utf8))
  }
}

extension ExportVerdict {
  /// - Parameter answer: nil if none came in time.
  init(_ answer: ServiceCall.Answer?, isGRPC: Bool) {
    guard let answer else {
      self = .later(after: nil)
      return
    }
    let headers = answer.head.headers
    func value(_ name: String, _ headers: HeaderBlock) -> [UInt8]? {
      HeaderName(name).flatMap(headers.value).map { headers.copy($0) }
    }
    guard isGRPC, answer.head.status == 200 else {
      self.init(httpStatus: answer.head.status, retryAfter: value("retry-after", headers), body: answer.body)
      return
    }
    // A trailers-only gRPC response has its status in the headers.
    let end = answer.trailers ?? headers
    let unavailable: UInt8 = 14
    self.init(
      grpcStatus: GRPCStatus.read(end) ?? GRPCStatus.read(headers) ?? unavailable,
      details: value("grpc-status-details-bin", end), message: answer.message ?? [])
  }
}
