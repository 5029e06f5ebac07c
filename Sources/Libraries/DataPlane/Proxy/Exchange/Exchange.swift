import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One request from its head to its log line. A client's connection or stream owns one and uses it for request after request.
///
/// `Exchange+Request.swift` has the request's way, in order, and `Exchange+Response.swift` that of the response.
final class Exchange {
  enum Phase {
    case idle
    /// A decision, a delay or a name is awaited; nothing was sent upstream.
    case deciding
    /// A connection is being made for the current try.
    case connecting
    /// The request goes out; no response yet.
    case sending
    /// The response head was passed on.
    case responding
    case tunnel
  }

  let worker: Worker
  let caller: DownstreamConnectionInfo
  /// Held while the client's side lives; it clears it at its end, so the two do not keep each other.
  var client: (any Downstream)?
  var phase = Phase.idle
  /// Counts the requests it has served: what waits for one of them does not meet another.
  private(set) var serial: UInt64 = 0
  /// The state this request began with; it keeps it to its end.
  var state: ServingState
  /// Parsed into before the request begins.
  var head = RequestHead()

  var peers = Peers()
  var routing = Routing()
  var attempt = Attempt()
  var retries = RetryState()
  var body = RequestBody()
  var timers = Timers()
  /// Nil where the request is no gRPC.
  var grpc: GRPCCall?
  var original = OriginalFields()
  var info = StreamInfo()

  /// Set while the request is at a workload of this node: for one attempt, or to its end where it came for that workload.
  var inboundAdmission: InboundAdmission?
  /// Made when a request first meets an admission step, and kept for further requests of the same state.
  var pipeline: AdmissionPipeline?
  /// Only where plug-ins, scripts or external processors apply, until the request has ended.
  var filters: ExchangeFilters?
  /// The settings of the listener.
  var manager: ConnectionManager
  /// Only where an EnvoyFilter patches a listener that the request passes, until it has ended.
  var managed: ManagedRequest?
  /// Only where the request is sampled, until it has been recorded.
  var trace: RequestTrace?

  /// The request was a CONNECT, and what follows it is forwarded as it is.
  var tunnel: TunnelEnd?

  // These belong to the running call of the pump, not to a request: the next request may begin before it returns.
  var isPumping = false
  var mustPumpAgain = false

  init(for caller: DownstreamConnectionInfo, worker: Worker) {
    self.worker = worker
    self.caller = caller
    state = worker.state
    manager = worker.state.manager(of: caller)
  }

  /// Makes ready for another request; storage is kept.
  func reset(at began: Instant) {
    serial &+= 1
    if state !== worker.state { use(worker.state) }
    lend(&pipeline) { $0?.reset() }
    peers = Peers()
    routing = Routing()
    attempt = Attempt()
    retries = RetryState(reusing: &retries.tried)
    body = RequestBody(reusing: &body.replay)
    timers = Timers()
    grpc = nil
    original = OriginalFields()
    info = StreamInfo(began: began)
    guard state.isLogging || state.asksForPast else { return }
    info.startMilliseconds = wallClockMilliseconds()
    info.notes = worker.state.asksForPast ? LogNotes() : nil
  }

  func adoptIfIdle(_ new: ServingState) {
    guard phase == .idle else { return reauthorize(in: new) }
    use(new)
    routing = Routing()
    attempt = Attempt()
  }

  private func use(_ new: ServingState) {
    state = new
    pipeline = nil
    manager = new.manager(of: caller)
  }

  /// The filters that bodies pass: none after a switch of protocols.
  @inline(__always) var bodyFilters: ExchangeFilters? { filters == nil || phase == .tunnel ? nil : filters }

  var tracing: RequestTracing { RequestTracing(exchange: self) }
  var pastRequests: PastRequestRecorder { PastRequestRecorder(exchange: self) }
  var session: StatefulSession { StatefulSession(exchange: self) }
  var headerCase: HeaderCase { HeaderCase(exchange: self) }

  var isGRPC: Bool { grpc != nil }
  var now: Instant { worker.loop.now }
  var snapshot: MeshSnapshot { state.snapshot }

  /// The route of the plan, when one matched.
  var route: Route? {
    guard let reference = routing.plan.route, let table = routeTable else { return nil }
    return table[reference]
  }

  var routeTable: RouteTable? {
    if isGateway { return caller.gateway(in: state).map { snapshot.gateways[$0].table } }
    guard let index = tableIndex else { return nil }
    return snapshot.outbound.indices.contains(index) ? snapshot.outbound[index] : nil
  }

  /// Of the tables that a workload's calls go by.
  @inline(__always) var tableIndex: Int? {
    guard let sourceLocal = peers.sourceLocal else { return nil }
    return (caller.port.isOwn ? ownListener?.table : nil) ?? snapshot.localWorkloads[sourceLocal].outbound
  }

  var isGateway: Bool { caller.port.isGateway }

  /// The port of the workload's Sidecar that the request came to, as this state has it.
  var ownListener: WorkloadListener? {
    guard caller.port.isOwn, case .sidecar(_, let bind, let port) = caller.port.listener.kind,
      let sourceLocal = peers.sourceLocal,
      snapshot.localWorkloads.indices.contains(sourceLocal)
    else { return nil }
    return snapshot.localWorkloads[sourceLocal].listeners.first { $0.bind == bind && $0.port == port }
  }

  // MARK: Timers

  func cancelTimers() {
    if timers.total != .none { worker.loop.cancel(timers.total) }
    if timers.perTry != .none { worker.loop.cancel(timers.perTry) }
    if timers.pause != .none { worker.loop.cancel(timers.pause) }
    if timers.isWaitingForEndpoint { routing.clusterState?.load.endPending() }
    timers.total = .none
    timers.perTry = .none
    timers.pause = .none
  }

  func cancelTimers(keepingTotal: Bool) {
    let total = timers.total
    if keepingTotal { timers.total = .none }
    cancelTimers()
    if keepingTotal { timers.total = total }
  }

  func pause(_ duration: Duration, then: Pause) {
    timers.afterPause = then
    timers.pause = worker.loop.schedule(after: duration, self)
  }
}

extension Exchange: TimerHandler {
  func timerFired(_ token: TimerToken) {
    guard phase != .idle else { return }
    switch token {
    case timers.pause:
      timers.pause = .none
      let then = timers.afterPause
      timers.afterPause = .none
      switch then {
      case .none: break
      case .fault: afterDelay()
      case .retry: beginAttempt()
      case .endpoint: endWaitForEndpoint()
      }
    case timers.total:
      timers.total = .none
      timedOut(.requestTimeout)
    case timers.perTry:
      timers.perTry = .none
      attemptTimedOut()
    default: break
    }
    client?.flush()
  }
}
