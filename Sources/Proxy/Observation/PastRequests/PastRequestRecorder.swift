import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Tries of a request that came to nothing, apart from the exchange: few requests have any.
final class FailedAttempts {
  fileprivate(set) var tries: [PastRequest.Try] = []
}

// What is kept of a request for whoever asks why it failed.
extension Exchange {
  /// All that an ordinary request pays for it.
  ///
  /// - Parameter isTraced: as all nodes on its way have decided, which so keep the whole of it.
  @inline(__always) func keepIfTelling(isTraced: Bool) {
    guard
      isTraced && now >= worker.kept.nextTraced || info.status >= 400 || info.status == 0 || !info.flags.isEmpty
        || now >= worker.kept.nextOrdinary
        || now.nanoseconds &- info.began.nanoseconds >= PastRequestLimits.slowerThanUsualNanoseconds
        || isGRPC && grpc?.status ?? 0 != 0
    else { return }
    keepOrTell(isTraced: isTraced)
  }

  @inline(never) func keepOrTell(isTraced: Bool) {
    let took = now.nanoseconds &- info.began.nanoseconds
    let isFailed = info.status >= 400 || info.status == 0 || grpc?.status ?? 0 != 0
    if worker.kept.isTapped { tellTaps(took, isFailed: isFailed) }
    guard head.headers.contains(.requestID) else { return }
    let place = routing.cluster ?? -1 - (peers.inbound?.localWorkload ?? 0)
    let workers = worker.workerCount
    // What follows another protocol lasts as long as both sides like.
    let time = info.status == 101 ? 0 : took
    guard
      let interest = worker.kept.interest(
        isFailed: isFailed, took: time, isTraced: isTraced, cluster: place, at: now, workers: workers)
    else { return }
    var request = pastRequest(took)
    request.interest = interest
    if worker.kept.hasRoomForAccount(at: now, workers: workers) { account(in: &request) }
    worker.kept.keep(request, workers: workers)
  }

  private func tellTaps(_ took: UInt64, isFailed: Bool) {
    // The calling node tells of calls within the mesh.
    guard peers.inbound == nil || caller.peer == nil else { return }
    let bytes = head.headers.bytes
    let names = (source: snapshot.name(ofWorkload: peers.source), service: serviceName, workload: workloadName)
    worker.kept.pass(at: now, workers: worker.workerCount) { filter in
      filter.admits(
        method: bytes.span.extracting(head.methodName), path: bytes.span.extracting(original.target ?? head.path),
        status: info.status, isFailed: isFailed)
        && filter.admits(caller: names.source, service: names.service, workload: names.workload)
    } _: {
      pastRequest(took)
    }
  }

  // MARK: Names

  private var workloadName: String { snapshot.name(ofWorkload: peers.destination ?? attempt.endpoint?.workload) }

  /// Also of what was called in vain.
  private var serviceName: String {
    if let inbound = peers.inbound { return inbound.service.map(snapshot.name(ofService:)) ?? "" }
    if let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) {
      return snapshot.clusters[cluster].service.map(snapshot.name(ofService:)) ?? ""
    }
    let host = wantedCluster.split(separator: "|").last.map(String.init) ?? head.headers.text(head.host)
    return snapshot.firstService { $0.host == host }.map(snapshot.name(ofService:)) ?? ""
  }

  /// The name of the cluster, whether it exists or not.
  private var wantedCluster: String {
    guard case .noCluster(let index, _) = routing.plan.outcome, case .forward(let destinations)? = route?.action,
      destinations.indices.contains(index)
    else { return clusterName }
    return destinations[index].clusterName
  }

  // MARK: The record

  private func pastRequest(_ took: UInt64) -> PastRequest {
    let headers = head.headers
    var request = PastRequest(
      id: text(headers.value(.requestID)), side: isGateway ? .gateway : peers.sourceLocal != nil ? .caller : .workload,
      protocol: isGRPC ? "grpc" : "http", began: wallClockMicroseconds() &- took / 1000, duration: took / 1000,
      source: snapshot.name(ofWorkload: peers.source), revision: snapshot.revision)
    let told = headers.value(.traceparent).flatMap { TraceContext(traceparent: headers.bytes.span.extracting($0)) }
    request.trace = (traceID ?? told?.traceID)?.text
    (request.workload, request.service) = (workloadName, serviceName)
    request.method = text(head.methodName)
    request.path = text(pathAsSent)
    request.host = text(head.authority)
    (request.status, request.grpcStatus) = (info.status, grpc?.status)
    (request.flags, request.details, request.transportFailure) = (info.flags.text, info.details, info.transportFailure)
    request.requestBytes = UInt64(head.receivedBytes) + info.requestBodyBytes
    request.responseBytes = info.responseHeadBytes + info.responseBodyBytes
    request.tries = retries.failures?.tries ?? []
    if let application = inboundAdmission?.application(in: state) {
      request.application = AddressForm.hostPort(application.host, application.port)
    }
    return request
  }

  /// Before any rewrite, without the query.
  private var pathAsSent: Range<Int> {
    guard let target = original.target else { return head.path }
    let end = target.first { head.headers.bytes[$0] == 0x3F } ?? target.upperBound
    return target.lowerBound..<end
  }

  private func text(_ range: Range<Int>?) -> String {
    guard let range else { return "" }
    return head.headers.text(range.lowerBound..<min(range.upperBound, range.lowerBound + PastRequestLimits.textBytesMax))
  }

  // MARK: How it was decided

  /// Adds rules, endpoints and policies, which takes longer than all the rest.
  private func account(in request: inout PastRequest) {
    if peers.inbound == nil { request.routing = pastRouting }
    if let target = inboundAdmission?.target ?? peers.inbound {
      let own = target.isNew ? worker.state : state
      request.access = own.policies(at: target)?.account(
        of: state.call(InboundRequest(head), from: caller, peers.sourceLocal, to: target, of: own),
        at: own.snapshot.name(ofWorkload: own.snapshot.localWorkloads[target.localWorkload].workload),
        isDenied: inboundAdmission?.isDenied ?? false)
    } else if isGateway, let gateway = caller.gateway(in: state) {
      request.access = policies(at: gateway, on: routing.plan.route)?.account(
        of: state.gatewayCall(InboundRequest(head), from: caller, pipeline?.gateway.claims), at: "the gateway",
        isDenied: info.details.hasPrefix("rbac_access_denied"))
    }
  }

  private var pastRouting: PastRequest.Routing? {
    guard let table = routeTable else { return nil }
    var asked = head
    if original.target != nil {
      let query = head.query.map { head.headers.copy($0) }
      asked.setTarget(path: head.headers.copy(pathAsSent), query: query)
    }
    var context = routeContext
    if isGateway, let gateway = caller.gateway(in: state) {
      context = RequestContext(port: snapshot.gateways[gateway].port, isHTTPS: caller.isTLS)
    }
    var past = PastRequest.Routing(
      asked, context, pipeline?.gateway.claims, by: routing.plan, in: table, cluster: wantedCluster)
    past.timeout = timers.timeLimit.map(milliseconds)
    if let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) {
      past.add(
        info.flags.contains(.noHealthyUpstream) ? nil : attempt.endpoint, of: snapshot.clusters[cluster],
        routing.clusterState?.balancer, tried: retries.failures?.tries.count ?? 0, at: now, snapshot)
    }
    return past
  }

  /// Before another one begins.
  func note(failedAttempt outcome: AttemptOutcome) {
    let failures = retries.failures ?? FailedAttempts()
    retries.failures = failures
    guard failures.tries.count < PastRequestLimits.triesMax else { return }
    let failure =
      switch outcome {
      case .connectFailed: info.transportFailure.replacing("_", with: " ")
      case .notProcessed: "the workload had left its node"
      case .reset: "the connection was closed before an answer"
      case .perTryTimeout: "no answer within the time of one try"
      case .overflow: "too many requests were under way"
      case .response(let response): "answered \(response.status)"
      }
    failures.tries.append(
      PastRequest.Try(
        endpoint: attempt.endpoint.map { AddressForm.hostPort($0.address, $0.port) } ?? "",
        workload: snapshot.name(ofWorkload: attempt.endpoint?.workload), failure: failure,
        duration: (now.nanoseconds &- attempt.began.nanoseconds) / 1000))
  }

  /// By which whoever has seen it fail asks why: `explain` finds it by this id.
  func tellRequestID(_ response: inout HeaderBlock) {
    guard !response.contains(.requestID), let id = head.headers.value(.requestID) else { return }
    response.add(Names.requestID, head.headers.copy(id))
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

private func wallClockMicroseconds() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_REALTIME, &time)
  return UInt64(max(0, time.tv_sec)) * 1_000_000 + UInt64(max(0, time.tv_nsec)) / 1000
}

extension TCPForwarding {
  /// Tells of an opaque connection when it is open, and when it ends.
  func tellTaps(isEnd: Bool) {
    // One that ends before it was open is told of once, and the calling node tells of those within the mesh.
    guard isEnd || phase != .closed, routeInput.sourceLocal != nil || caller.peer == nil else { return }
    let took = now.nanoseconds &- began.nanoseconds
    let isFailed = isEnd && !flags.isEmpty
    let target = inboundAdmission?.target
    let workload = endpoint?.workload ?? target.map { snapshot.localWorkloads[$0.localWorkload].workload }
    let service = (cluster?.service ?? target?.service).map(snapshot.name(ofService:)) ?? ""
    let names = (source: snapshot.name(ofWorkload: routeInput.source), workload: snapshot.name(ofWorkload: workload))
    let (method, path) = (Array("TCP".utf8), [UInt8]())
    worker.kept.pass(at: now, workers: worker.workerCount) { filter in
      filter.admits(method: method.span, path: path.span, status: 0, isFailed: isFailed)
        && filter.admits(caller: names.source, service: service, workload: names.workload)
    } _: {
      var connection = PastRequest(
        id: "", side: routeInput.sourceLocal == nil ? .workload : caller.port.isGateway ? .gateway : .caller, protocol: "tcp",
        began: wallClockMicroseconds() &- took / 1000, duration: took / 1000, source: names.source, revision: snapshot.revision)
      (connection.workload, connection.service, connection.method) = (names.workload, service, "TCP")
      connection.host = String(decoding: routeInput.request.host, as: UTF8.self) + ":\(routeInput.request.port)"
      connection.flags = flags.text
      connection.details = isEnd ? termination.isEmpty ? "closed" : termination : "opened"
      (connection.requestBytes, connection.responseBytes) = (bytesFromClient, bytesFromServer)
      return connection
    }
  }
}
