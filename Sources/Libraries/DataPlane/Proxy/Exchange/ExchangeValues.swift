import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Supplies the values of `%…%` command operators for one request, for header values and the access log.
struct ExchangeValues: CommandValues {
  let exchange: Exchange
  /// The response headers. Set for response header operations, and for logs that need them.
  var response: HeaderBlock?
  var trailers: HeaderBlock?
  /// Whether the values are read as the access log reads them, after the response. False for header values, which come earlier.
  var isLogged = false
  /// Whether filter state of the client workload, the server workload or neither may be shown.
  var readers = FilterValues.Readers.neither

  func append(_ command: CommandOperator, to out: inout [UInt8]) {
    switch command {
    case .address(.client, let part): appendClient(part, to: &out)
    case .requestedServerName(let source, let host): appendServerName(source, host, to: &out)
    // The client's connection appends the values that describe it, and returns false for all other operators.
    case _ where exchange.caller.append(command, random: &exchange.worker.random, to: &out): break
    case .field, .headBytes, .path, .query, .queryParameter, .traceID, .streamID: appendMessage(command, to: &out)
    case .upstreamProtocol, .upstreamName, .upstreamCluster, .tls(.upstream, _), .certificate(.upstream, _, _),
      .address(.upstream, _), .address(.upstreamLocal, _), .attempts, .transportFailure:
      appendUpstream(command, to: &out)
    case .time(let moment, let pattern, let isLocal):
      moment.append(pattern, isLocal: isLocal, started: startMilliseconds, to: &out)
    case .duration(let from, let to, let unit):
      guard let from = time(of: from), let to = time(of: to), to >= from else { return }
      out += String((to - from).nanosecondsClamped / unit.nanoseconds).utf8
    case .protocol: exchange.clientProtocol.text?.withUTF8Buffer { out.append(contentsOf: $0) }
    case .bytesReceived, .bytesSent, .wireBytes, .headerBytes:
      if let count = byteCount(command) { out += String(count).utf8 }
    case .responseCode: out += String(exchange.info.status).utf8
    case .responseCodeDetails(let keepsBlanks):
      out += exchange.info.details.utf8.lazy.map { $0 == ASCII.space && !keepsBlanks ? ASCII.underscore : $0 }
    case .responseFlags(let isLong): exchange.info.flags.append(isLong: isLong, to: &out)
    case .grpcStatus(let form): if let status = grpcStatus { out += form.text(of: status).utf8 }
    case .routeName: out += exchange.routeName.utf8
    case .hostName: out += exchange.snapshot.settings.localNode.string.utf8
    case .uniqueID: RequestID(using: &exchange.worker.random).append(to: &out)
    case .logType: out += (isLogged ? "DownstreamEnd" : "NotSet").utf8
    case .dryRun(let fact, let denies, ofRequest: true):
      (exchange.pipeline?.workload.trace ?? exchange.pipeline?.gateway.trace)?.append(fact, denies: denies, to: &out)
    case .filterValue(let value): readers.append(value, of: exchange, to: &out)
    case .expression(let expression): out += (expression.text(ExchangeAttributes(self)) ?? "").utf8
    case .zero: out += "0".utf8
    default: break
    }
  }

  private func byteCount(_ command: CommandOperator) -> UInt64? {
    switch command {
    case .bytesReceived: exchange.info.requestBodyBytes
    case .bytesSent: exchange.info.responseBodyBytes
    case .headerBytes(.clientReceived): UInt64(exchange.head.receivedBytes)
    case .headerBytes(.clientSent): exchange.info.responseHeadBytes
    case .wireBytes(.clientReceived): UInt64(exchange.head.receivedBytes) + exchange.info.requestBodyBytes
    case .wireBytes(.clientSent): exchange.info.responseHeadBytes + exchange.info.responseBodyBytes
    default: nil
    }
  }

  /// The status of a gRPC call: the one that it sent, or else its HTTP status in gRPC's terms.
  private var grpcStatus: UInt8? {
    guard exchange.isGRPC else { return nil }
    let sentStatus = exchange.grpc?.status ?? trailers.flatMap(GRPCStatus.read) ?? response.flatMap(GRPCStatus.read)
    return sentStatus ?? (exchange.info.status == 0 ? nil : LocalReply.grpcStatus(forHTTP: exchange.info.status))
  }

  // MARK: Time

  /// The request's wall-clock start time, which is recorded up front only if access logging is enabled.
  private var startMilliseconds: UInt64 {
    if isLogged { return exchange.info.startMilliseconds }
    let now = wallClockMilliseconds()
    let age = exchange.milliseconds(exchange.now - exchange.info.began)
    return now > age ? now - age : now
  }

  private func time(of point: TimePoint) -> Instant? {
    switch point {
    case .requestBegan: exchange.info.began
    case .requestEnded: exchange.info.requestEnded == .zero ? nil : exchange.info.requestEnded
    case .tryBegan: exchange.retries.attempts == 0 ? nil : exchange.attempt.began
    case .sendBegan: exchange.info.notes?.sendBegan
    case .sendEnded: exchange.info.notes?.sendEnded
    // Response header operations run as soon as the head arrives, so for them the response began now.
    case .responseBegan where !isLogged: response == nil ? nil : exchange.now
    case .responseBegan: exchange.info.notes?.responseBegan
    case .responseEnded: exchange.info.notes?.responseEnded
    case .answerBegan: isLogged ? exchange.info.notes?.answerBegan : nil
    case .answerEnded: isLogged ? exchange.now : nil
    case .now: exchange.now
    }
  }

  // MARK: The client

  /// Behind trusted proxies, the client that they name; its port is unknown.
  private func appendClient(_ part: CommandOperator.AddressPart, to out: inout [UInt8]) {
    let trusted = exchange.trustedClient.map { SocketAddress.ip($0, port: 0) }
    (trusted ?? exchange.caller.address).append(part, to: &out)
  }

  /// Appends the first value that is not empty, of those that `source` and `host` allow: the TLS server name, the host before a
  /// rewrite, and the current host.
  private func appendServerName(_ source: ServerNameSource, _ host: RequestHost, to out: inout [UInt8]) {
    let start = out.count
    if source != .hostFirst { exchange.caller.appendServerName(to: &out) }
    guard source != .serverName, out.count == start else { return }
    let original = Array("x-envoy-original-host".utf8)
    if host != .current { appendField(original, of: exchange.head.headers, to: &out) }
    if host != .original, out.count == start { appendRequestField(Array(":authority".utf8), to: &out) }
  }
}

extension HeaderOperations {
  /// Returns these header operations with their `%…%` operators expanded for one request or response.
  func filled(in exchange: Exchange, response: HeaderBlock? = nil) -> HeaderOperations {
    hasFormats ? filled(by: ExchangeValues(exchange: exchange, response: response, readers: .client)) : self
  }
}
