import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A request that the mesh itself sends to a cluster: a copy for a mirror, or a call to a service that it asks. It goes by the cluster's
/// balancing, TLS, limits and outlier detection, as all requests do, and enters a workload of this node like them (Envoy,
/// `AsyncClient`).
final class ClusterCall: UpstreamObserver, TimerHandler, RequestSubject {
  /// The caller on whose behalf the call is made.
  struct Source {
    /// The client whose request is mirrored; nil if the call is made as the workload itself.
    var caller: DownstreamConnectionInfo?
    /// The calling workload, an index into the state's local workloads.
    var local: Int?
    var workload: WorkloadIndex?
  }

  struct Terms {
    var timeout: Duration
    var isGRPC = false
    var triesMax = 1
    /// The call may run twice, whatever its method.
    var isRepeatable = false
    /// Mirrored requests use separate connections, so that they cannot make clients' requests wait.
    var isMirror = false
    /// More of the request may follow for as long as the call lasts.
    var isStream = false
    var trailers: HeaderBlock?
  }

  let worker: Worker
  let state: ServingState
  private let source: Source
  private let terms: Terms
  private let request: RequestHead
  private let requestBody: [UInt8]
  private let cluster: ClusterIndex
  private var lease = EndpointLease()
  /// Cleared when the call ends, to break the retain cycle.
  private var observer: (any ClusterCallObserver)?

  /// The request head as the current attempt sends it.
  var head: RequestHead
  private var body: [UInt8] = []
  private var tries = 0
  private var hasResponse = false
  private var upstream: (any Upstream)?
  /// The call's timeout. It is set for exactly as long as the call is under way.
  private var timer = TimerToken.none
  private var began: Instant
  /// True until `begin` returns. An end during that time is told later, so that the observer is not called from within `begin`.
  private var isBeginning = true
  /// Set while the call is at a workload of this node.
  var inboundAdmission: InboundAdmission?
  var pipeline: AdmissionPipeline?
  private var filters: CallFilters?
  private var lastError: ProxyError?
  /// The workload's metrics of the call.
  private var result: FinishedRequest
  private var answeredMessages = GRPCMessageCounter()

  /// - Parameters:
  ///   - cluster: an index into the clusters of the worker's present state.
  ///   - requestMessages: the number of gRPC messages in `body`, for metrics.
  /// - Returns: nil when the cluster is gone.
  init?(
    _ request: RequestHead, body: [UInt8], requestMessages: UInt64, to cluster: ClusterIndex, from source: Source,
    _ terms: Terms, _ worker: Worker, for observer: any ClusterCallObserver
  ) {
    lease.bind(to: cluster, of: worker.state, on: worker)
    guard lease.cluster != nil else { return nil }
    self.worker = worker
    state = worker.state
    self.source = source
    self.terms = terms
    self.request = request
    head = request
    requestBody = body
    self.cluster = cluster
    self.observer = observer
    began = worker.loop.now
    result = FinishedRequest(
      status: 0, isGRPC: terms.isGRPC, grpcStatus: nil, flags: .downstreamConnectionTermination, duration: .zero, ended: .zero,
      requestBytes: UInt64(request.receivedBytes + body.count), responseBytes: 0, requestMessages: requestMessages,
      responseMessages: 0)
  }

  func begin() {
    timer = worker.loop.schedule(after: terms.timeout, self)
    beginAttempt()
    isBeginning = false
  }

  /// Cancels the call; the observer gets no further events.
  func cancel() {
    observer = nil
    end(nil)
  }

  // MARK: A try

  private var endpoint: Endpoint? { lease.endpoint }

  private func beginAttempt() {
    tries += 1
    let target = state.snapshot.clusters[cluster]
    let request = PickRequest(tried: lease.tried)
    lease.bind(to: cluster, of: state, on: worker)
    let picked = lease.pick(request, in: cluster, of: state.snapshot, on: worker) { !request.tried.contains($0.key) }
    guard var endpoint = picked else { return end(lastError ?? .noHealthyUpstream) }
    if endpoint.isForOtherPorts {
      endpoint = endpoint.at(source.caller?.destination?.port ?? self.request.port ?? 80, isTunnel: false)
    }
    guard lease.acquire(.ownRequest, within: target.connectionPool, at: worker.loop.now) else { return end(.overflow) }
    lease.beginAttempt(at: endpoint)
    head = self.request
    body = requestBody
    if endpoint.isLocal {
      guard let local = inboundTarget(of: endpoint, for: target.service) else {
        return failAttempt(UpstreamFailure(.notProcessed, isSent: false))
      }
      return enter(local, by: nil)
    }
    if endpoint.mesh == nil, let egress = EgressAdmission(to: target.service, at: endpoint.address, endpoint.port, in: state),
      !admit(to: egress)
    {
      return
    }
    connectOutside()
  }

  /// The address of an endpoint outside the mesh may be that of an application of this node, which admits the call like any other.
  private func connectOutside() {
    guard let endpoint, endpoint.mesh == nil, let address = SocketAddress(endpoint: endpoint.address, port: endpoint.port),
      let application = worker.hostAddresses.application(at: address, in: state, now: worker.loop.now)
    else { return connect() }
    let place = EndpointAddress(endpoint, in: cluster, source: source.local, state)
    enter(application.target, by: AddressedCall(application, endpoint.key, place, to: address))
  }

  // MARK: Admission

  private func enter(_ target: InboundTarget, by addressed: AddressedCall?) {
    let targetState = target.isNew ? worker.state : state
    let rules = HeadRules(manager: targetState.manager(at: target), isSecondHop: true)
    // Both calls edit the head, and return nil unless they reject it.
    guard head.arrive(at: target, in: targetState, on: worker) == nil, rules.apply(to: &head, isGRPC: terms.isGRPC) == nil
    else {
      return fail(400, .downstreamProtocolError, .upstreamProtocolError)
    }
    rules.stripPort(from: &head, at: target.port)
    if admit(to: target, by: addressed) { connect() }
  }

  var downstream: DownstreamConnectionInfo? { source.caller }
  var sourceLocal: Int? { source.local }
  var routedRequest: Exchange? { nil }
  var ends: CallEnds {
    CallEnds(source: source.workload, target: inboundAdmission?.target, service: state.snapshot.clusters[cluster].service)
  }

  func run(_ due: [StreamFilter], in pipeline: AdmissionPipeline) {
    filters = CallFilters(due, head, body: body, claims: pipeline.workload.claims, on: worker) { [self] outcome in
      do throws(Admission.Refusal) { (head, body) = try outcome.get() } catch {
        return pipeline.filtersEnded(for: self, with: error)
      }
      pipeline.filtersEnded(for: self, with: nil)
    }
  }

  func send(_ check: PendingCheck) {
    let checked = check.bodyTerms.flatMap { CheckedBody(body, isWhole: true, announced: nil, for: $0) }
    if check.bodyTerms != nil, checked == nil { return check.complete(with: .bodyTooLarge) }
    check.send(about: self, head, body: checked, span: inboundAdmission?.span)
  }

  func apply(_ changes: CheckResponse.Changes, at point: EnforcementPoint.Kind) { changes.apply(to: &head) }
  func recordCall(atGateway gateway: Int, isRefused: Bool) {}
  func flush() {}

  func admitted(at point: EnforcementPoint.Kind) {
    if case .egress = point { connectOutside() } else { connect() }
  }

  func refused(by refusal: Admission.Refusal, at point: EnforcementPoint.Kind) {
    result.status = refusal.answer.status
    result.flags = refusal.answer.flags
    var response = ResponseHead()
    let body = ProxyReply(refusal).write(into: &response, isGRPC: terms.isGRPC, answering: request.method) { _ in }
    settle(status: Int(refusal.answer.status))
    finish { observer in
      observer.callResponded(response)
      body.withUnsafeBufferPointer { observer.callReceived($0) }
      observer.callEnded(nil, trailers: nil)
    }
  }

  // MARK: Connecting

  private func connect() {
    guard let endpoint else { return }
    let target = state.snapshot.clusters[cluster]
    let address = inboundAdmission.map(place(of:)) ?? EndpointAddress(endpoint, in: cluster, source: source.local, state)
    var key = address.key
    if inboundAdmission?.hasOnePool != true { key.confine(toPool: worker.clusterState(cluster, of: state)?.poolHash) }
    // Mirrors get no separate pool at an application with limits, since all its connections must be counted.
    key.isMirror = terms.isMirror && inboundAdmission?.limits == nil
    if key.isMesh { tellNode() } else { head.headers.remove(Names.betweenNodes) }
    if !key.isMesh, inboundAdmission == nil { CallDepth.remove(from: &head) }
    // The proxy's own gRPC calls use HTTP/2 whatever the port declares. A mirror gets the protocol that the original would.
    let needsHTTP2 = terms.isGRPC && (!terms.isMirror || target.protocol == .auto)
    let speaksHTTP2 = address.speaksHTTP2 || needsHTTP2
    if ConnectionLogin.isAsked(in: head.headers) { key.keepForOneLogin(http2: speaksHTTP2) }
    if speaksHTTP2, let place = worker.connector.http2Upstream(key, for: self) {
      return begin(on: place, isReady: place.isReady)
    }
    if !speaksHTTP2, let idle = worker.upstreams.take(key, now: worker.loop.now, mustBeFresh: true) {
      return begin(on: idle, isReady: true)
    }
    open(key, address, target.connectionPool, http2: speaksHTTP2)
  }

  private func place(of admission: InboundAdmission) -> EndpointAddress {
    if let endpoint, admission.addressed?.isUsual == false {
      return EndpointAddress(endpoint, in: cluster, source: source.local, state)
    }
    let http2 = admission.speaksHTTP2(authorityPort: head.port, isGRPC: terms.isGRPC, from: cluster, in: state)
    var place = EndpointAddress(admission, in: state, http2: http2)
    place.originateTLS(ifAskedBy: cluster, source: source.local, at: admission.target, state)
    return place
  }

  /// Starts the attempt. An upstream that is not ready yet calls `upstreamConnected` later.
  private func begin(on upstream: any Upstream, isReady: Bool) {
    self.upstream = upstream
    if isReady { upstreamConnected(upstream) }
  }

  /// Adds the headers that tell the other node the calling workload and the called service.
  private func tellNode() {
    if let local = source.local, let line = state.sourceLines[local] { head.headers.set(line) }
    if state.hasSharedServices, let line = state.serviceLine(of: cluster) { head.headers.set(line) }
  }

  private func open(_ key: UpstreamKey, _ address: EndpointAddress, _ policy: ConnectionPoolPolicy, http2: Bool) {
    guard let target = SocketAddress(endpoint: address.host, port: address.port) else {
      return failAttempt(UpstreamFailure(.connect(.dns), isSent: false))
    }
    if inboundAdmission == nil, state.fence.refuses(target, of: state.snapshot.clusters[cluster].service, endpoint) {
      return failAttempt(UpstreamFailure(.connect(LocalEndpointFence.refusal), isSent: false))
    }
    let timeout = endpoint?.connectTimeout(policy.connectTimeout) ?? policy.connectTimeout
    let limits = UpstreamConnectionLimits(
      policy, lease.cluster?.load, inboundAdmission?.limits, application: inboundAdmission?.target.endpoint)
    do throws(ProxyError.ConnectFailure) {
      let opened = try worker.connector.openUpstream(
        key, to: target, address.security, limits, state, http2: http2, within: timeout,
        from: inboundAdmission?.origin(in: state) ?? .node, for: self)
      guard let opened else { return fail(503, .upstreamOverflow, .overflow) }
      begin(on: opened.upstream, isReady: opened.isReady)
    } catch {
      failAttempt(UpstreamFailure(.connect(error), isSent: false))
    }
  }

  // MARK: Its end

  private func failAttempt(_ failure: UpstreamFailure) {
    if failure.reason == .connect(.outOfFiles) { return fail(503, .overloadManager, failure.error) }
    let isConnect = if case .connect = failure.reason { true } else { false }
    if failure.callCause(isToNode: endpoint?.isAtOtherNode == true) == .nodeUnreachable { lease.suspectNode() }
    if isConnect || failure.isSilent {
      report(.connectFailed, as: .failure)
    } else if failure.reason != .notProcessed {
      settle(status: 0)
    }
    result.status = 503
    result.flags = isConnect ? .upstreamConnectionFailure : .upstreamConnectionTermination
    switch decision(after: failure) {
    case .giveUp: return end(failure.error)
    // Another connection to the same server may do.
    case .reconnect, .repick: lease.allowLastEndpointAgain()
    // The next try goes to another endpoint, so it needs no pause.
    case .retry, .move, .hedge: break
    }
    lastError = failure.error
    leaveEndpoint()
    beginAttempt()
  }

  private func decision(after failure: UpstreamFailure) -> RetryDecision {
    guard let outcome = failure.outcome, tries < terms.triesMax else { return .giveUp(.exhausted) }
    return RetryDecision(retryInput(after: outcome, failure.describe), random: &worker.random)
  }

  private func retryInput(after outcome: AttemptOutcome, _ describe: (inout RetryInput) -> Void) -> RetryInput {
    var input = RetryInput(policy: .istioDefault, outcome: outcome, method: request.method)
    describe(&input)
    if terms.isRepeatable {
      input.isIdempotent = true
      input.isSafe = true
    }
    input.hasReconnected = tries > 1
    input.hasResponseBegun = hasResponse
    return input
  }

  var hasOtherEndpoint: Bool { worker.hasEndpoint(besides: endpoint, in: cluster, of: state) }

  /// These calls are short, so the next attempt takes the place of the silent one.
  func upstreamIsLate(_ silence: Silence) {
    guard tries < terms.triesMax else { return lease.suspectNode() }
    let hasOther = hasOtherEndpoint
    let input = retryInput(after: .suspected, silence.describe)
    guard lease.decide(in: silence, input, hasOtherEndpoint: hasOther, on: worker) != nil else { return }
    lease.allowAllEndpoints(exceptLast: hasOther)
    leaveEndpoint()
    beginAttempt()
  }

  private func fail(_ status: UInt16, _ flags: ResponseFlags, _ error: ProxyError) {
    result.status = status
    result.flags = flags
    end(error)
  }

  private func settle(status: Int) { report(HostResult(status: status), as: AnswerClass(ofAttempt: UInt16(clamping: status))) }

  private func report(_ result: HostResult, as answer: AnswerClass) {
    lease.report(result, at: worker.loop.now)
    if lease.isActive, let side = endpoint?.side { state.snapshot.clusters[cluster].release?.count(side, answer) }
  }

  private func end(_ error: ProxyError?, trailers: HeaderBlock? = nil) {
    guard timer != .none else { return }
    finish { $0.callEnded(error, trailers: trailers) }
  }

  /// Releases all resources. `tell` runs last, because the observer may start a new call.
  private func finish(_ tell: @escaping (any ClusterCallObserver) -> Void) {
    guard timer != .none else { return }
    timer.cancel(on: worker.loop)
    leaveEndpoint()
    guard let observer else { return }
    self.observer = nil
    if isBeginning { worker.loop.schedule(after: .zero) { tell(observer) } } else { tell(observer) }
  }

  /// Releases what the current attempt holds at its endpoint.
  private func leaveEndpoint() {
    pipeline?.cancel()
    if let filters = filters.take() { filters.close() }
    let left = upstream.take()
    left?.cancel()
    leaveWorkload()
    lease.release(on: worker)
  }

  private func leaveWorkload() {
    guard let target = inboundAdmission?.target else { return }
    result.duration = worker.loop.now - began
    result.responseMessages = answeredMessages.count
    result.ended = worker.loop.now
    let flow = worker.telemetry.record(target.hop(from: source.workload, source.caller, in: state), state, result)
    worker.calls.note(
      CallRecord.Entrance(flow, port: target.port, terms.isGRPC ? .grpc : .http),
      isRefused: inboundAdmission?.isDenied ?? false,
      head.headers.bytes, method: head.methodName, path: head.path, host: head.authority)
    if let span = inboundAdmission?.span { end(span, at: target) }
    let limits = inboundAdmission?.limits
    endInboundAdmission()
    worker.connectionQueues.wakeNext(of: limits?.load)
  }

  private func end(_ span: TraceSpan, at target: InboundTarget) {
    let subject = SpanSubject(
      caller: source.caller, requestBytes: UInt64(body.count), responseBytes: result.responseBytes,
      decision: pipeline?.workload.trace)
    worker.spans.endServerSpan(span, at: target, head, subject, result)
  }

  // MARK: A stream

  /// Sends more of the request, once the call is open.
  func write(_ bytes: [UInt8]) {
    guard let upstream else { return }
    bytes.withUnsafeBufferPointer { upstream.write($0) }
    upstream.flush()
  }

  /// Ends the request body.
  func finishRequest() {
    guard let upstream else { return cancel() }
    upstream.end(trailers: nil)
    upstream.flush()
  }

  /// Bytes that the endpoint has not taken.
  var pendingOutput: Int { upstream?.pendingOutput ?? 0 }

  /// Whether the call's endpoint still receives traffic in a newer serving state.
  func isServed(in new: ServingState) -> Bool {
    guard let endpoint else { return true }
    let clusters = new.snapshot.clusters
    guard let index = clusters.index(named: state.snapshot.clusters[cluster].name, near: cluster) else { return false }
    return clusters[index].endpoints.contains { $0.key == endpoint.key && $0.health == .healthy }
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    if upstream?.isNodeLate == true { lease.suspectNode() }
    settle(status: 0)
    end(.requestTimeout)
  }

  // MARK: The answer

  func upstreamConnected(_ upstream: any Upstream) {
    upstream.begin(&head, for: self)
    if !body.isEmpty { body.withUnsafeBufferPointer { upstream.write($0) } }
    if terms.isStream { observer?.callOpened() } else { upstream.end(trailers: terms.trailers) }
    upstream.flush()
  }

  func upstreamResponded(_ head: inout ResponseHead) {
    result.status = UInt16(clamping: head.status)
    result.flags = []
    hasResponse = true
    if terms.isGRPC { result.grpcStatus = GRPCStatus.read(head.headers) }
    if head.status == 101 { return end(.upstreamProtocolError) }
    observer?.callResponded(head)
  }

  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    result.responseBytes += UInt64(bytes.count)
    if terms.isGRPC { answeredMessages.pass(bytes) }
    observer?.callReceived(bytes)
  }

  func upstreamEnded(trailers: HeaderBlock?) {
    if terms.isGRPC, let trailers, result.grpcStatus == nil { result.grpcStatus = GRPCStatus.read(trailers) }
    settle(status: GRPCStatus.http(result.status, grpcStatus: terms.isGRPC ? result.grpcStatus : nil))
    // The connection needs no clean-up: it is already back in its pool, or closed.
    upstream = nil
    end(nil, trailers: trailers)
  }

  func upstreamFailed(_ failure: UpstreamFailure) {
    upstream = nil
    failAttempt(failure)
  }

  func upstreamInterim(_ head: inout ResponseHead) {}
  func upstreamCanTakeMore() {}
  func flushClient() {}
}
