import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The state of a request at listeners that EnvoyFilters have patched. Other requests do not allocate it.
///
/// A call between two workloads of this node passes two managers: that of the exchange, and that of the workload that it enters.
final class ManagedRequest: TimerHandler {
  unowned let exchange: Exchange
  /// The connection manager of the local destination workload of the current attempt.
  var callee: (manager: ConnectionManager, target: InboundTarget, filters: RouteFilters)?
  let accepted: AcceptEncoding
  var compression: CompressionFilter?
  /// Only at a listener with BackendTrafficPolicies.
  let gatewayResponse: GatewayResponse?
  let buffer: RequestBuffer
  private var hasBegunAttempt = false
  private var requestTimer = TimerToken.none
  private var streamTimer = TimerToken.none
  /// Whether a local reply comes from the callee's manager. `enter` sets it before its checks, since they reply at once.
  private var isRefusedByCallee = false

  init(_ exchange: Exchange) {
    self.exchange = exchange
    buffer = RequestBuffer(of: exchange)
    gatewayResponse = GatewayResponse(of: exchange)
    accepted = AcceptEncoding(Names.acceptEncoding.map { exchange.head.headers.joined($0) } ?? [])
  }

  /// The connection managers that the request has passed, in the order in which the response passes them.
  var passed: [(manager: ConnectionManager, target: InboundTarget?)] {
    (callee.map { [($0.manager, $0.target)] } ?? []) + [(exchange.manager, exchange.peers.inbound)]
  }

  /// The built-in filters of the exchange's own connection manager, for the request's current route.
  private var ownFilters: RouteFilters {
    let worker = exchange.worker
    let state = exchange.state
    let isTLS = exchange.caller.isTLS
    guard let target = exchange.peers.inbound else {
      return worker.servedRoutes.route(of: exchange, on: exchange.routing.plan.route)?.builtins ?? RouteFilters()
    }
    return worker.servedRoutes.route(to: target, isTLS: isTLS, in: state)?.builtins ?? RouteFilters()
  }

  /// The most body bytes that a filter may buffer, from the listeners' limits or the `buffer` filter; 0 if unset.
  func bufferBytes(_ direction: FilterDirection) -> Int {
    let ofListeners = passed.compactMap(\.manager.patches.bufferBytes)
    let ofFilters = direction == .request ? [callee?.filters.bodyLimit, ownFilters.bodyLimit] : []
    return (ofListeners + ofFilters.compactMap { $0.map { Int(clamping: $0) } }).max() ?? 0
  }

  // MARK: The request

  func begin(by rules: HeadRules) {
    let manager = rules.manager
    if exchange.head.authority.isEmpty, let host = manager.patches.defaultHost { exchange.head.setAuthority(host) }
    // On an outbound port the authority's port selects the route, so there it is stripped only after routing.
    if let port = exchange.peers.inbound?.port ?? (exchange.isGateway ? exchange.caller.localAddress.port : nil) {
      rules.stripPort(from: &exchange.head, at: port)
    }
    if !exchange.isGateway { tellClient(exchange.caller.address.ip?.unmapped.description, by: manager) }
    if manager.streamIdleTimeout != nil { exchange.client?.touch() }
    armTimers(of: manager)
    limitConnection(by: manager)
  }

  /// False when the request has been answered, or waits for its body.
  func mayBeginAttempt() -> Bool {
    if hasBegunAttempt { return true }
    if !exchange.isGateway, let cluster = exchange.routing.cluster, exchange.snapshot.clusters.indices.contains(cluster),
      exchange.snapshot.clusters[cluster].discovery != .originalDestination
    {
      HeadRules(manager: exchange.manager, isSecondHop: false).stripPort(from: &exchange.head, at: exchange.routeContext.port)
    }
    hasBegunAttempt = true
    let filters = ownFilters
    hideAcceptEncoding(for: filters)
    return buffer.admit(
      upTo: filters.bodyLimit, then: filters.holdsBody ? { [unowned exchange] in exchange.beginAttempt() } : nil)
  }

  /// Applies the callee's manager. False when the request has been answered, or waits.
  func enter(_ target: InboundTarget, under manager: ConnectionManager, in state: ServingState, by addressed: AddressedCall?)
    -> Bool
  {
    let exchange = exchange
    let filters = exchange.worker.servedRoutes.route(to: target, isTLS: true, in: state)?.builtins ?? RouteFilters()
    callee = (manager, target, filters)
    hasBegunAttempt = true
    isRefusedByCallee = true
    let rules = HeadRules(manager: manager, isSecondHop: true)
    if let refusal = rules.apply(to: &exchange.head, isGRPC: exchange.isGRPC) {
      exchange.reply(refusal)
      return false
    }
    rules.stripPort(from: &exchange.head, at: target.port)
    tellClient(exchange.peers.sourceLocal.map { exchange.snapshot.localWorkloads[$0].address }, by: manager)
    hideAcceptEncoding(for: filters)
    armTimers(of: manager)
    let resume = { [unowned exchange] in
      if exchange.admit(to: target, by: addressed) { exchange.admitted(at: .workload(target)) }
    }
    // A request to a newly registered workload cannot pause: its indices are valid only until the next state update.
    let isAdmitted = buffer.admit(upTo: filters.bodyLimit, then: target.isNew ? nil : resume)
    isRefusedByCallee = false
    return isAdmitted
  }

  /// The last changes of the head before it is sent.
  func prepareRequest() {
    guard passed.contains(where: { capitalisesRequests($0.manager, at: $0.target) }) else { return }
    exchange.head.capitaliseNames()
    if exchange.attempt.isMesh {
      exchange.head.headers.set(Names.headerCase, exchange.head.headers.spellings(limit: ProxyLimits.spellingsBytesMax))
    }
  }

  private func capitalisesRequests(_ manager: ConnectionManager, at target: InboundTarget?) -> Bool {
    manager.patches.capitalisedClusters.contains { match in
      if let target { return match.holds(forCluster: "inbound|\(target.port)||", in: .inbound) }
      return match.holds(forCluster: exchange.clusterName, in: exchange.isGateway ? .gateway : .outbound)
    }
  }

  /// Applies `use_remote_address` at a workload, which then reports the client's address as an edge gateway does.
  private func tellClient(_ address: String?, by manager: ConnectionManager) {
    guard manager.patches.usesRemoteAddress, let address else { return }
    if !manager.skipsForwardedFor { exchange.head.headers.append(element: Array(address.utf8), to: Names.forwardedFor) }
    guard let name = Names.externalAddress else { return }
    let client = exchange.state.forwardedClient(exchange.head, by: manager)?.description ?? address
    exchange.head.headers.set(name, Array(client.utf8))
  }

  private func hideAcceptEncoding(for filters: RouteFilters) {
    guard let name = Names.acceptEncoding, filters.compressors.contains(where: \.removesAcceptEncoding) else { return }
    exchange.head.headers.remove(name)
  }

  // MARK: Time

  private func armTimers(of manager: ConnectionManager) {
    if requestTimer == .none, manager.patches.requestTimeout > .zero {
      requestTimer = exchange.worker.loop.schedule(after: manager.patches.requestTimeout, self)
    }
    if streamTimer == .none, manager.patches.streamDuration > .zero {
      streamTimer = exchange.worker.loop.schedule(after: manager.patches.streamDuration, self)
    }
  }

  /// Ends the request when its time is up. The request timer limits only its arrival, and the stream timer the whole exchange.
  func timerFired(_ token: TimerToken) {
    let exchange = exchange
    guard exchange.managed === self else { return }
    let hasWholeRequest = exchange.body.hasEnded || exchange.head.wantsUpgrade || exchange.client?.requestIsComplete == true
    if token == requestTimer {
      if hasWholeRequest { return }
      exchange.reply(
        ProxyReply(LocalReply(status: 408, body: "request timeout", flags: [], details: "request_overall_timeout")))
    } else if !exchange.makeWayForReply() {
      exchange.info.flags.insert(.durationTimeout)
      exchange.info.details = "max_duration_timeout"
      exchange.cutLateResponse()
    } else {
      let text = "downstream duration timeout"
      exchange.reply(
        ProxyReply(LocalReply(status: hasWholeRequest ? 504 : 408, body: text, flags: [], details: "max_duration_timeout")))
    }
    exchange.client?.flush()
  }

  /// Closes the connection after this request if it has reached its connection manager's limits.
  private func limitConnection(by manager: ConnectionManager) {
    let duration = manager.patches.connectionDuration
    let requests = manager.patches.requestsPerConnection
    guard duration > .zero || requests > 0, !exchange.caller.port.isMeshInbound else { return }
    let use = exchange.caller.use ?? ConnectionUse(since: exchange.now)
    exchange.caller.use = use
    use.requests += 1
    let isUsedUp: Bool = requests > 0 && use.requests >= requests
    if isUsedUp || (duration > .zero && exchange.now - use.since >= duration) {
      exchange.head.endConnection()
      if let connection = (exchange.client as? HTTP2Downstream)?.connection {
        exchange.worker.loop.schedule(after: .zero) { connection.drain() }
      }
    }
  }

  func end() {
    for timer in [requestTimer, streamTimer] where timer != .none { exchange.worker.loop.cancel(timer) }
    compression?.close()
    gatewayResponse?.end()
    buffer.cancel()
  }
}

/// Tracks a connection's usage, if its connection manager limits it.
final class ConnectionUse {
  /// When the connection's first request began.
  let since: Instant
  var requests = 0

  init(since: Instant) { self.since = since }
}

// The response and the log lines of a request at patched listeners.
extension ManagedRequest {
  /// The last changes of a final response's head. Returns the page that replaces its body, and chooses `compression`.
  func prepareResponse(_ response: inout ResponseHead) -> PageFilter? {
    for (manager, target) in passed {
      nameServer(in: &response.headers, by: manager, isCallee: target != nil && exchange.peers.inbound == nil)
      if let via = manager.patches.via { response.headers.append(element: via, to: Names.via) }
      if manager.patches.returnsRequestID { exchange.tellRequestID(&response.headers) }
    }
    let page = gatewayResponse?.replace(&response)
    let offered = (callee?.filters.compressors ?? []) + ownFilters.compressors + (gatewayResponse?.compressors ?? [])
    if !offered.isEmpty {
      compression = CompressionFilter(
        for: &response, among: offered, accepted: accepted, answering: exchange.head.method,
        budget: exchange.worker.shared.overload.encoders, counts: &exchange.worker.policyCounts.responses)
    }
    if exchange.manager.patches.capitalisesResponses, !exchange.caller.isHTTP2 { response.headers.capitaliseNames() }
    return page
  }

  /// Sets the `server` header as `server_header_transformation` and `server_name` ask.
  private func nameServer(in headers: inout HeaderBlock, by manager: ConnectionManager, isCallee: Bool) {
    let name = Array((manager.defaults.headers.server ?? "istio-envoy").utf8)
    // Remove the `server` header that the upstream node added, since the patch is meant to suppress it.
    if manager.patches.serverHeader != nil, exchange.attempt.isMesh, headers.text(.server) == "istio-envoy" {
      headers.remove(.server)
    }
    switch manager.patches.serverHeader {
    case .passThrough: break
    case .appendIfAbsent: if !headers.contains(.server) { headers.set(Names.server, name) }
    case nil:
      guard isCallee, manager.patches.serverName != nil, exchange.manager.defaults.headers.keepsServer else { return }
      headers.set(Names.server, name)
    }
  }

  // MARK: Local replies

  /// Applies `local_reply_config`. The client-side configuration does not apply to a server-side rejection.
  func map(_ reply: inout ProxyReply) {
    let admission = exchange.inboundAdmission
    let isCalleesReply = isRefusedByCallee || (exchange.peers.inbound == nil && admission?.isDenied == true)
    let candidates = isCalleesReply ? [callee?.manager] : [exchange.manager, callee?.manager]
    guard reply.answer.details != "cors_preflight",
      let manager = candidates.compactMap({ $0 }).first(where: {
        !$0.patches.replyMappers.isEmpty || $0.patches.replyFormat != nil
      })
    else { return }
    let call = ExchangeAttributes(exchange)
    let mapper = manager.patches.replyMappers.first { $0.condition.holds(for: exchange.head, call) }
    let original = reply.body ?? Array(reply.answer.body.utf8)
    var body = mapper?.body ?? original
    let originalType: [UInt8]? = reply.contentType
    if let mapper { reply.apply(mapper.headers, ExchangeValues(exchange: exchange, readers: .client)) }
    if let status = mapper?.status {
      reply.answer.status = status
      exchange.info.status = status
    }
    let format = mapper?.format ?? manager.patches.replyFormat
    // As in Envoy, a content type among the mapper's headers wins over that of the format.
    let typeOfMapper: [UInt8]? = reply.contentType == originalType ? nil : reply.contentType
    let type: [UInt8] = typeOfMapper ?? format.map { Array($0.contentType.utf8) } ?? Names.plainText
    if let format { body = format.render(body: body, sentAs: sentType(insteadOf: type, in: reply), call) }
    // For gRPC the body becomes the `grpc-message` header, so drop a trailing newline.
    if exchange.isGRPC, body.last == ASCII.newline { body.removeLast() }
    reply.body = body
    guard !body.isEmpty, format != nil || body != original else { return }
    reply.fields.removeAll { $0.name.known == .contentType }
    reply.fields.append((Names.contentType, type))
  }

  /// The content type that the client gets, since the route may change it once more.
  private func sentType(insteadOf type: [UInt8], in reply: ProxyReply) -> String {
    var headers = HeaderBlock()
    headers.add(Names.contentType, type)
    if reply.takesRouteChanges { exchange.applyResponseChanges(&headers) }
    return headers.contains(.contentType) ? String(decoding: headers.joined(.contentType), as: UTF8.self) : "text/plain"
  }

  // MARK: Logs

  /// Writes to the logs of `access_log`, to each of them once.
  func log(_ record: AccessLogRecord, by logs: ScopedLogs) {
    let call = ExchangeAttributes(exchange)
    var done: [Int] = []
    // Skip workloads that registered after the request began, because their logs belong to a newer serving state.
    for (manager, target) in passed where target?.isNew != true {
      for (index, entry) in zip(manager.firstLog..., manager.patches.logs) where logs.added.indices.contains(index) {
        let output = logs.added[index].output
        guard !done.contains(output), entry.condition?.holds(for: exchange.head, call) ?? true else { continue }
        done.append(output)
        let local = exchange.peers.sourceLocal ?? exchange.peers.inbound?.localWorkload ?? exchange.caller.port.localWorkload
        exchange.worker.accessLogs.write(record, exchange, to: output, of: logs, for: local, in: exchange.state)
      }
    }
  }
}

extension ProxyReply {
  fileprivate var contentType: [UInt8]? { fields.last { $0.name.known == .contentType }?.value }

  fileprivate mutating func apply(_ changes: [HeaderChange], _ values: ExchangeValues) {
    var headers = HeaderBlock()
    for field in fields { headers.add(field.name, field.value) }
    headers.apply(changes, values)
    fields = headers.fields.filter { !$0.isRemoved }.compactMap { field in
      HeaderName(bytes: headers.copy(field.name)).map { ($0, headers.copy(field.value)) }
    }
  }
}
