import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The failed attempts of a request, apart from the exchange: few requests have any.
final class FailedAttempts {
  fileprivate(set) var tries: [PastRequest.Try] = []
}

/// Keeps a request that has ended for `mesh-node explain`, and shows it to taps.
struct PastRequestRecorder {
  let exchange: Exchange

  private var worker: Worker { exchange.worker }
  private var snapshot: MeshSnapshot { exchange.snapshot }
  private var caller: DownstreamConnectionInfo { exchange.caller }
  private var now: Instant { exchange.now }

  /// Decides whether to keep the finished request. For most requests, this check is the only cost.
  ///
  /// - Parameter isTraced: whether the request is sampled for tracing. All nodes on its way share that decision, so they keep all its hops.
  @inline(__always) func tailSample(isTraced: Bool) {
    guard
      (isTraced && now >= worker.kept.nextTraced) || mayHaveFailed || now >= worker.kept.nextOrdinary || isSlow || hasGRPCError
    else { return }
    keepOrTell(isTraced: isTraced)
  }

  @inline(__always) private var mayHaveFailed: Bool {
    exchange.info.status >= 400 || exchange.info.status == 0 || !exchange.info.flags.isEmpty
  }

  @inline(__always) private var isSlow: Bool {
    now.nanoseconds &- exchange.info.began.nanoseconds >= PastRequestLimits.slowerThanUsualNanoseconds
  }

  @inline(__always) private var hasGRPCError: Bool { exchange.isGRPC && (exchange.grpc?.status ?? 0) != 0 }

  /// Shows the request to taps, and keeps it if it has an ID and a budget admits it.
  @inline(never) func keepOrTell(isTraced: Bool) {
    let took = now.nanoseconds &- exchange.info.began.nanoseconds
    let isFailed =
      exchange.info.status >= 400 || (exchange.grpc?.status ?? 0) != 0
      || CallOutcome(status: exchange.info.status, flags: exchange.info.flags) != .succeeded
    if worker.kept.isTapped { tellTaps(took, isFailed: isFailed) }
    guard exchange.head.headers.contains(.requestID) else { return }
    // Usual durations are kept by cluster. A call without one gets a negative key, from the index of the
    // workload that received it.
    let durationKey = exchange.routing.cluster ?? -1 - (exchange.peers.inbound?.localWorkload ?? 0)
    let workers = worker.group.count
    // Ignore the duration of an upgraded connection, which does not indicate slowness.
    let time = exchange.info.status == 101 ? 0 : took
    guard
      let interest = worker.kept.interest(
        isFailed: isFailed, took: time, isTraced: isTraced, cluster: durationKey, at: now, workers: workers)
    else { return }
    if !isFailed, exchange.info.status < 300, exchange.peers.sourceLocal != nil { RequestEntry(exchange: exchange).notePath() }
    var request = pastRequest(took)
    request.interest = interest
    if worker.kept.hasRoomForAccount(at: now, workers: workers) { account(in: &request) }
    worker.kept.keep(request, workers: workers)
  }

  private var sourceName: String {
    exchange.state.foreign?.party(of: caller)?.id ?? snapshot.name(ofWorkload: exchange.peers.source)
  }

  private func tellTaps(_ took: UInt64, isFailed: Bool) {
    // Calls within the site are reported by the calling node.
    let isFromNodeOfSite: Bool = exchange.peers.inbound != nil && caller.peer?.isForeign == false
    if isFromNodeOfSite { return }
    let bytes = exchange.head.headers.bytes
    let names = (source: sourceName, service: serviceName, workload: workloadName)
    worker.kept.pass(at: now, workers: worker.group.count) { filter in
      filter.admits(
        method: bytes.span.extracting(exchange.head.methodName),
        path: bytes.span.extracting(exchange.original.target ?? exchange.head.path),
        status: exchange.info.status, isFailed: isFailed)
        && filter.admits(caller: names.source, service: names.service, workload: names.workload)
    } _: {
      pastRequest(took)
    }
  }

  // MARK: Names

  private var workloadName: String {
    snapshot.name(ofWorkload: exchange.peers.destination ?? exchange.lease.endpoint?.workload)
  }

  /// The service's name, even if the service could not be called.
  private var serviceName: String {
    if let inbound = exchange.peers.inbound { return inbound.service.map(snapshot.name(ofService:)) ?? "" }
    if let service = exchange.calledService { return snapshot.name(ofService: service) }
    if case .noCluster = exchange.routing.plan.outcome { return "" }
    guard exchange.routing.cluster == nil, exchange.routing.plan.outcome != .blackHole else { return "" }
    let host = exchange.head.headers.text(exchange.head.host)
    return snapshot.firstService { $0.host == host }.map(snapshot.name(ofService:)) ?? ""
  }

  // MARK: The record

  private func pastRequest(_ took: UInt64) -> PastRequest {
    let headers = exchange.head.headers
    let side: PastRequest.Side =
      if exchange.isGateway { .gateway } else if exchange.peers.sourceLocal != nil { .caller } else { .workload }
    var request = PastRequest(
      id: text(headers.value(.requestID)), side: side,
      protocol: exchange.isGRPC ? "grpc" : "http", began: wallClockNanoseconds() / 1000 &- took / 1000, duration: took / 1000,
      source: sourceName, revision: snapshot.revision)
    let headerContext = headers.value(.traceparent).flatMap { TraceContext(traceparent: headers.bytes.span.extracting($0)) }
    request.trace = (exchange.tracing.traceID ?? headerContext?.traceID)?.text
    request.workload = workloadName
    request.service = serviceName
    request.method = text(exchange.head.methodName)
    request.path = text(pathAsSent)
    request.host = text(exchange.head.authority)
    request.status = exchange.info.status
    request.grpcStatus = exchange.grpc?.status
    request.flags = exchange.info.flags.text
    request.details = exchange.info.details
    request.transportFailure = exchange.info.transportFailure
    request.cause = exchange.info.cause
    request.tlsFault = exchange.info.tlsFault
    if exchange.info.isNodeLost { request.isNodeLost = true }
    if exchange.info.lacksExtendedConnect { request.lacksExtendedConnect = true }
    request.interruption =
      exchange.info.downstreamCause.map { Interruption($0, at: .client) }
      ?? exchange.info.upstreamCause.map { Interruption($0, at: .server) }
    request.requestBytes = UInt64(exchange.head.receivedBytes) + exchange.info.requestBodyBytes
    request.responseBytes = exchange.info.responseHeadBytes + exchange.info.responseBodyBytes
    request.tries = exchange.retries.failures?.tries ?? []
    if let application = exchange.inboundAdmission?.application(in: exchange.state) {
      request.application = AddressForm.hostPort(application.host, application.port)
    }
    return request
  }

  /// The request's original path, before any rewrite and without the query.
  private var pathAsSent: Range<Int> {
    guard let target = exchange.original.target else { return exchange.head.path }
    let end = target.first { exchange.head.headers.bytes[$0] == ASCII.questionMark } ?? target.upperBound
    return target.lowerBound..<end
  }

  private func text(_ range: Range<Int>?) -> String {
    guard let range else { return "" }
    return exchange.head.headers.text(
      range.lowerBound..<min(range.upperBound, range.lowerBound + PastRequestLimits.textBytesMax))
  }

  // MARK: Decisions

  /// Adds rules, endpoints and policies, which takes longer than all the rest.
  private func account(in request: inout PastRequest) {
    if exchange.peers.inbound == nil { request.routing = pastRouting }
    if let target = exchange.inboundAdmission?.target ?? exchange.peers.inbound {
      // A workload that registered after the request began exists only in the worker's latest state.
      let targetState = target.isNew ? worker.state : exchange.state
      request.access = targetState.policies(at: target)?.account(
        of: exchange.state.call(
          InboundRequest(exchange.head), from: caller, exchange.peers.sourceLocal, to: target, of: targetState),
        at: targetState.snapshot.name(ofWorkload: targetState.snapshot.localWorkloads[target.localWorkload].workload),
        isDenied: exchange.inboundAdmission?.isDenied ?? false)
    } else if exchange.isGateway, let gateway = caller.gateway(in: exchange.state) {
      request.access = exchange.policies(at: gateway, on: exchange.routing.plan.route)?.account(
        of: exchange.state.gatewayCall(InboundRequest(exchange.head), from: caller, exchange.pipeline?.gateway.claims),
        at: "the gateway",
        isDenied: exchange.info.details.hasPrefix("rbac_access_denied"))
    }
  }

  private var pastRouting: PastRequest.Routing? {
    guard let table = exchange.routeTable else { return nil }
    var asked = exchange.head
    if exchange.original.target != nil {
      let query = exchange.head.query.map { exchange.head.headers.copy($0) }
      asked.setTarget(path: exchange.head.headers.copy(pathAsSent), query: query)
    }
    var context = exchange.routeContext
    if exchange.isGateway, let gateway = caller.gateway(in: exchange.state) {
      context = RequestContext(port: snapshot.gateways[gateway].port, isHTTPS: exchange.isHTTPS)
    }
    var past = PastRequest.Routing(
      asked, context, exchange.pipeline?.gateway.claims, by: exchange.routing.plan, in: table, cluster: exchange.wantedCluster)
    past.timeout = exchange.timers.timeLimit.map(exchange.milliseconds)
    if let cluster = exchange.routing.cluster, snapshot.clusters.indices.contains(cluster) {
      past.add(
        exchange.info.flags.contains(.noHealthyUpstream) ? nil : exchange.lease.endpoint,
        of: snapshot.clusters[cluster],
        exchange.lease.cluster?.balancer, tried: exchange.retries.failures?.tries.count ?? 0, at: now,
        snapshot)
    }
    return past
  }

  /// The request's failed attempts, with the one that has just ended.
  func failures(adding outcome: AttemptOutcome) -> FailedAttempts {
    let failures = exchange.retries.failures ?? FailedAttempts()
    guard failures.tries.count < PastRequestLimits.triesMax else { return failures }
    let cause = exchange.info.upstreamCause.map { Interruption($0, at: .server).text }
    let failure =
      switch outcome {
      case .connectFailed: exchange.info.transportFailure.replacing("_", with: " ")
      case .notProcessed: cause ?? "its node could not hand it to the workload"
      case .reset: cause ?? "the connection was closed before an answer"
      case .nodeLost: "the connection to its node was lost before an answer"
      case .suspected: "its node was silent"
      case .perTryTimeout: "no answer within the time of one try"
      case .response(let response): "answered \(response.status)"
      }
    failures.tries.append(
      PastRequest.Try(
        endpoint: exchange.lease.endpoint.map { AddressForm.hostPort($0.address, $0.port) } ?? "",
        workload: snapshot.name(ofWorkload: exchange.lease.endpoint?.workload), failure: failure,
        duration: (now.nanoseconds &- exchange.attempt.began.nanoseconds) / 1000))
    return failures
  }
}

extension MeshSnapshot {
  /// `namespace/name`; empty: unknown.
  fileprivate func name(ofWorkload index: WorkloadIndex?) -> String {
    guard let index, workloads.indices.contains(index) else { return "" }
    return "\(workloads[index].namespace)/\(workloads[index].name)"
  }

  fileprivate func name(ofService index: Int) -> String {
    services.indices.contains(index) ? "\(services[index].namespace)/\(services[index].name)" : ""
  }
}

/// Shows an opaque connection to taps.
struct ConnectionTap {
  let forwarding: TCPForwarding

  /// Reports an opaque connection to taps when it opens and when it ends.
  func tell(isEnd: Bool) {
    // A connection that ends before it opened is reported once. Those within the site are reported by the calling node.
    let isOpeningAfterEnd: Bool = !isEnd && forwarding.phase == .closed
    let isFromNodeOfSite: Bool = forwarding.routeInput.sourceLocal == nil && forwarding.caller.peer?.isForeign == false
    if isOpeningAfterEnd || isFromNodeOfSite { return }
    let took = forwarding.now.nanoseconds &- forwarding.began.nanoseconds
    let isFailed = isEnd && !forwarding.flags.isEmpty
    let target = forwarding.inboundAdmission?.target
    let workload = forwarding.endpoint?.workload ?? target.map { forwarding.snapshot.localWorkloads[$0.localWorkload].workload }
    let service = (forwarding.cluster?.service ?? target?.service).map(forwarding.snapshot.name(ofService:)) ?? ""
    let names = (
      source: forwarding.state.foreign?.party(of: forwarding.caller)?.id
        ?? forwarding.snapshot.name(ofWorkload: forwarding.routeInput.source),
      workload: forwarding.snapshot.name(ofWorkload: workload)
    )
    let method = Array("TCP".utf8)
    let path = [UInt8]()
    forwarding.worker.kept.pass(at: forwarding.now, workers: forwarding.worker.group.count) { filter in
      filter.admits(method: method.span, path: path.span, status: 0, isFailed: isFailed)
        && filter.admits(caller: names.source, service: service, workload: names.workload)
    } _: {
      let callingSide: PastRequest.Side = forwarding.caller.port.isGateway ? .gateway : .caller
      var connection = PastRequest(
        id: "", side: forwarding.routeInput.sourceLocal == nil ? .workload : callingSide, protocol: "tcp",
        began: wallClockNanoseconds() / 1000 &- took / 1000, duration: took / 1000, source: names.source,
        revision: forwarding.snapshot.revision)
      connection.workload = names.workload
      connection.service = service
      connection.method = "TCP"
      connection.host =
        String(decoding: forwarding.routeInput.request.host, as: UTF8.self) + ":\(forwarding.routeInput.request.port)"
      connection.flags = forwarding.flags.text
      connection.details =
        if !isEnd { "opened" } else if forwarding.termination.isEmpty { "closed" } else { forwarding.termination }
      connection.requestBytes = forwarding.bytesFromClient
      connection.responseBytes = forwarding.bytesFromServer
      return connection
    }
  }
}

/// Reports a mirrored request to taps, as a call to the mirror's service.
final class MirrorTap {
  var status: UInt16 = 0
  private var request: PastRequest
  private let began: Instant

  /// Returns nil if no tap is active.
  init?(of exchange: Exchange, _ head: RequestHead, bodyBytes: Int, to cluster: ClusterIndex) {
    let snapshot = exchange.snapshot
    guard exchange.worker.kept.isTapped, snapshot.clusters.indices.contains(cluster) else { return nil }
    func text(_ range: Range<Int>?) -> String {
      range.map { head.headers.text($0.prefix(PastRequestLimits.textBytesMax)) } ?? ""
    }
    began = exchange.now
    request = PastRequest(
      id: text(head.headers.value(.requestID)), side: exchange.isGateway ? .gateway : .caller,
      protocol: exchange.isGRPC ? "grpc" : "http", began: wallClockNanoseconds() / 1000, duration: 0,
      source: snapshot.name(ofWorkload: exchange.peers.source), revision: snapshot.revision)
    request.service = snapshot.clusters[cluster].service.map(snapshot.name(ofService:)) ?? ""
    request.method = text(head.methodName)
    request.path = text(head.path)
    request.host = text(head.authority)
    request.details = "mirror"
    request.requestBytes = UInt64(head.receivedBytes + bodyBytes)
  }

  func tell(_ error: ProxyError?, on worker: Worker) {
    let failure = error.map { LocalReply($0) }
    var told = request
    told.status = failure?.status ?? status
    told.flags = failure?.flags.text ?? "-"
    told.duration = (worker.loop.now.nanoseconds &- began.nanoseconds) / 1000
    let method = Array(told.method.utf8)
    let path = Array(told.path.utf8)
    worker.kept.pass(at: worker.loop.now, workers: worker.group.count) { filter in
      filter.admits(method: method.span, path: path.span, status: told.status, isFailed: told.hasFailed)
        && filter.admits(caller: told.source, service: told.service, workload: "")
    } _: {
      told
    }
  }
}
