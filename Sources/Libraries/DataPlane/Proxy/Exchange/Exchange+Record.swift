import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// What metrics and logs say about a request.
extension Exchange {
  /// Records where a slow or unanswered request spent its time, unless it was waiting for the server.
  @inline(never) func explainTime(of finished: inout FinishedRequest) {
    let isStream = !info.hasLength && finished.duration >= .seconds(CallOutcome.unansweredAfterSeconds)
    if isStream || info.status == 101 || info.hasWaitedOnPurpose { finished.headMilliseconds = info.serviceMilliseconds }
    guard finished.cause == nil else { return }
    if info.isStalled {
      finished.cause = .stalled
    } else if info.status == 0, !body.hasEnded, head.framing != .none, !info.flags.contains(.noHealthyUpstream) {
      finished.cause = .unfinishedUpload
    } else if info.status != 0, info.responseBodyBytes == 0, info.flags.contains(.downstreamConnectionTermination) {
      finished.cause = .callerLeft
    } else if attempt.began < info.began || now - attempt.began < attempt.began - info.began || info.hasLeftQueue {
      // No attempt began, the wait before the last attempt was longer than the attempt, or the request ended in a queue.
      finished.cause = .heldByNode
    }
  }

  /// Records a request at a gateway as its policies saw it, before any rewrite.
  func recordCall(atGateway gateway: Int, isRefused: Bool) {
    guard state.options.recordsCalls else { return }
    if let last = caller.lastEntrance, last.generation == state.generation, last.isGRPC == isGRPC {
      return note(last.entrance, isRefused: isRefused)
    }
    let entrance = worker.calls.entrance(at: gateway, from: caller, isGRPC ? .grpc : .http, state)
    caller.lastEntrance = (state.generation, isGRPC, entrance)
    note(entrance, isRefused: isRefused)
  }

  func note(_ entrance: CallRecord.Entrance, from source: PlainSources.Address = .zero, isRefused: Bool) {
    worker.calls.note(
      entrance, from: source, isRefused: isRefused, head.headers.bytes, method: head.methodName, path: head.path,
      host: head.authority)
  }

  /// The client-side view of the call, for metrics.
  var sourceHop: Hop {
    let isSecure = lease.endpoint.map { $0.isLocal || $0.mesh != nil } ?? false
    func hop(to service: Int?, _ host: String? = nil, _ name: String = Hop.passthrough) -> Hop {
      Hop(
        reporter: .source, localWorkload: peers.sourceLocal, isSecure: isSecure, source: peers.source,
        destination: lease.endpoint?.workload, service: service,
        unregisteredHost: host, unregisteredName: name)
    }
    switch routing.plan.outcome {
    case .passthrough: return hop(to: nil, head.headers.text(head.host))
    case .blackHole: return hop(to: nil, head.headers.text(head.host), "BlackHoleCluster")
    default: return hop(to: calledService)
    }
  }

  /// The service that the route has chosen, also where its destination is missing.
  @inline(__always) var calledService: Int? {
    if case .noCluster = routing.plan.outcome { return intendedService() }
    return routing.cluster.flatMap { snapshot.clusters.indices.contains($0) ? snapshot.clusters[$0].service : nil }
  }

  /// The service that a missing destination names, or else the one that the workload has called.
  @inline(never) private func intendedService() -> Int? {
    if let named = worker.clusterManager.intendedServices.service(ofCluster: wantedCluster, in: state) { return named }
    guard !isGateway, let route = routing.plan.route, let table = routeTable else { return nil }
    return worker.clusterManager.intendedServices.service(
      ofVirtualHost: table.ports[route.port].virtualHosts[route.virtualHost].name, in: state)
  }

  func writeLog() {
    let record = AccessLogRecord(
      startMilliseconds: info.startMilliseconds, loggedProtocol: clientProtocol, responseCode: info.status,
      flags: info.flags,
      bytesReceived: info.requestBodyBytes, bytesSent: info.responseBodyBytes,
      durationMilliseconds: milliseconds(now - info.began),
      upstreamServiceMilliseconds: info.serviceMilliseconds)
    if let logs = state.scopedLogs {
      let server = inboundAdmission?.target ?? peers.inbound
      let ends = LoggedEnds(client: peers.sourceLocal, server: server.flatMap { $0.isNew ? nil : $0.localWorkload })
      worker.accessLogs.log(record, self, ExchangeAttributes(self), by: logs, of: ends, in: state)
      managed?.log(record, by: logs)
    } else {
      worker.accessLogs.log(record, self)
    }
    info.notes = nil
  }

  var clientProtocol: LoggedProtocol {
    if caller.isHTTP2 { return .http2 }
    return head.version == .http10 ? .http10 : .http11
  }

  func milliseconds(_ duration: Duration) -> UInt64 { UInt64(max(0, duration.nanosecondsClamped) / 1_000_000) }

  var routeName: String {
    switch routing.plan.outcome {
    case .passthrough: "allow_any"
    case .blackHole: "block_all"
    default: peers.inbound != nil ? "default" : matchedName
    }
  }

  /// The route's name, followed by a dot and the name of the match if that has one (Istio, HTTPMatchRequest).
  private var matchedName: String {
    guard let route else { return "" }
    guard let match = routing.plan.route?.match, route.matches.indices.contains(match), let name = route.matches[match].name
    else {
      return route.name
    }
    return "\(route.name).\(name)"
  }

  var clusterName: String {
    if let inbound = peers.inbound { return "inbound|\(inbound.port)||" }
    if case .blackHole = routing.plan.outcome { return "BlackHoleCluster" }
    guard let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else { return "" }
    return snapshot.clusters[cluster].name
  }

  /// The name of the cluster, whether it exists or not.
  var wantedCluster: String {
    guard case .noCluster(let index, _) = routing.plan.outcome, case .forward(let destinations)? = route?.action,
      destinations.indices.contains(index)
    else { return clusterName }
    return destinations[index].clusterName
  }

  /// Counts the request at the workload that it was for, and records the call.
  func countAtWorkload(_ target: InboundTarget, _ finished: FinishedRequest) {
    let hop = target.hop(from: peers.source, caller, in: state)
    let flow = worker.telemetry.record(hop, state, finished) { ExchangeAttributes(self) }
    if let span = inboundAdmission?.span { tracing.endServerSpan(span, at: target, finished) }
    guard let isRefused = inboundAdmission?.isDenied else { return }
    let entrance = CallRecord.Entrance(flow, port: target.port, isGRPC ? .grpc : .http)
    note(entrance, from: hop.isSecure ? .zero : caller.plainSource, isRefused: isRefused)
  }

  /// The server-side metrics for an attempt that is retried; nil if the workload was gone.
  func finished(_ outcome: AttemptOutcome, _ refusal: ResponseFlags) -> FinishedRequest? {
    let (status, flags): (UInt16, ResponseFlags)
    var grpcStatus: UInt8?
    switch outcome {
    case .notProcessed, .suspected: return nil
    case .connectFailed:
      status = 503
      flags = .upstreamConnectionFailure
    case .reset, .nodeLost:
      status = 503
      flags = .upstreamConnectionTermination
    case .perTryTimeout:
      status = 0
      flags = .downstreamConnectionTermination
    case .response(let response):
      status = response.status
      flags = refusal
      grpcStatus = response.grpcStatus
    }
    return FinishedRequest(
      status: status, isGRPC: isGRPC, grpcStatus: grpcStatus, flags: flags, duration: now - attempt.began, ended: now,
      requestBytes: UInt64(head.receivedBytes) + info.requestBodyBytes, responseBytes: 0,
      requestMessages: grpc?.requestMessages.count ?? 0, responseMessages: 0)
  }

  var ends: CallEnds {
    var ends = CallEnds(downstream: caller, source: peers.source, target: inboundAdmission?.target ?? peers.inbound)
    if let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) {
      ends.service = snapshot.clusters[cluster].service
    }
    ends.host = head.headers.copy(head.host)
    return ends
  }

  /// Counts a local reply that routing or parsing has decided on. `AdmissionPipeline.record` counts those of admission.
  /// Returns false for one that is no refusal.
  func countRefusal(_ answer: LocalReply) -> Bool {
    if answer.flags.contains(.downstreamProtocolError) {
      // A client that falls silent or leaves has not been refused.
      guard answer.status != 408, !answer.details.hasSuffix(MessageError.Reason.endedEarly.rawValue) else { return false }
      if head.methodName.isEmpty {
        worker.refusals.count(.protocolError, answer.details, from: caller, in: state)
      } else {
        worker.refusals.count(.protocolError, answer.details, ends, in: state)
      }
    } else if answer.flags.contains(.noRouteFound) {
      worker.refusals.count(.noRoute, requestLine, ends, in: state)
    } else if case .blackHole = routing.plan.outcome, answer.status == 502 {
      worker.refusals.count(.registryOnly, requestLine, ends, in: state)
    } else {
      return false
    }
    return true
  }

  /// The method, authority and path. The query is left out, because it may hold secrets.
  private var requestLine: String {
    "\(head.headers.text(head.methodName)) \(head.headers.text(head.authority))\(head.headers.text(head.path))"
  }
}

extension Exchange: AccessLogTexts {
  func append(_ field: AccessLogText, to out: inout [UInt8]) {
    let bytes = head.headers.bytes
    switch field {
    case .method: out.append(bytes.span.extracting(head.methodName))
    case .originalPath: out.append(bytes.span.extracting(original.target ?? head.target))
    case .responseCodeDetails: out.append(contentsOf: info.details.utf8)
    case .connectionTerminationDetails:
      if let cause = info.downstreamCause { out.append(contentsOf: Interruption(cause, at: .client).token.utf8) }
    case .upstreamTransportFailureReason: out.append(contentsOf: info.transportFailure.utf8)
    case .forwardedFor: append(.forwardedFor, bytes, to: &out)
    case .userAgent: append(.userAgent, bytes, to: &out)
    case .requestID: append(.requestID, bytes, to: &out)
    case .authority: out.append(bytes.span.extracting(head.authority))
    case .upstreamHost: out.append(contentsOf: attempt.address.utf8)
    case .upstreamCluster: out.append(contentsOf: clusterName.utf8)
    case .upstreamLocalAddress: out.append(contentsOf: info.upstreamLocalAddress.utf8)
    case .downstreamLocalAddress: out.append(contentsOf: caller.localAddressText.utf8)
    case .downstreamRemoteAddress: out.append(contentsOf: caller.addressText.utf8)
    case .requestedServerName: caller.appendServerName(to: &out)
    case .routeName: out.append(contentsOf: routeName.utf8)
    case .requestHeader(let name):
      guard let name = HeaderName(name), let value = head.headers.value(name) else { return }
      out.append(bytes.span.extracting(value))
    case .command(let command): logValues.append(command, max: nil, to: &out)
    }
  }

  private var logValues: ExchangeValues {
    ExchangeValues(
      exchange: self, response: info.notes?.response, trailers: info.notes?.trailers, isLogged: true, readers: .both)
  }

  private func append(_ known: KnownHeader, _ bytes: [UInt8], to out: inout [UInt8]) {
    if let value = head.headers.value(known) { out.append(bytes.span.extracting(value)) }
  }
}

/// Milliseconds since 1970-01-01 UTC.
func wallClockMilliseconds() -> UInt64 { wallClockNanoseconds() / 1_000_000 }

func wallClockNanoseconds() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_REALTIME, &time)
  return UInt64(max(0, time.tv_sec)) * 1_000_000_000 + UInt64(max(0, time.tv_nsec))
}
