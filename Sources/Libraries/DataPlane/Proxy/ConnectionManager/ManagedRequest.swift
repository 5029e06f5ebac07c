import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One request at listeners that EnvoyFilters have patched. Other requests have none.
///
/// A call between two workloads of this node passes two managers: that of the exchange, and that of the workload that it enters.
final class ManagedRequest: TimerHandler {
  unowned let exchange: Exchange
  /// The manager of the workload that the present attempt has entered.
  var callee: (manager: ConnectionManager, target: InboundTarget, filters: RouteFilters)?
  let accepted: AcceptEncoding
  var compression: CompressionFilter?
  /// Only at a listener with BackendTrafficPolicies.
  let gatewayResponse: GatewayResponse?
  let buffer: RequestBuffer
  private var hasBegunAttempt = false
  private var requestTimer = TimerToken.none
  private var streamTimer = TimerToken.none
  /// The callee's manager has refused the request.
  private(set) var isRefusedByCallee = false

  init(_ exchange: Exchange) {
    self.exchange = exchange
    buffer = RequestBuffer(of: exchange)
    gatewayResponse = GatewayResponse(of: exchange)
    accepted = AcceptEncoding(Names.acceptEncoding.map { exchange.head.headers.joined($0) } ?? [])
  }

  /// In the order in which the response passes them.
  var passed: [(manager: ConnectionManager, target: InboundTarget?)] {
    (callee.map { [($0.manager, $0.target)] } ?? []) + [(exchange.manager, exchange.peers.inbound)]
  }

  /// Those of the exchange's manager, on the route that the request has now.
  var ownFilters: RouteFilters {
    let worker = exchange.worker
    let state = exchange.state
    let isTLS = exchange.caller.isTLS
    guard let target = exchange.peers.inbound else {
      return worker.servedRoutes.route(of: exchange, on: exchange.routing.plan.route)?.builtins ?? RouteFilters()
    }
    return worker.servedRoutes.route(to: target, isTLS: isTLS, in: state)?.builtins ?? RouteFilters()
  }

  /// The longest body that the listeners' buffers or the `buffer` filter let a filter hold; 0 where nothing is written.
  func bufferBytes(_ direction: FilterDirection) -> Int {
    let ofListeners = passed.compactMap(\.manager.patches.bufferBytes)
    let ofFilters = direction == .request ? [callee?.filters.bodyLimit, ownFilters.bodyLimit] : []
    return (ofListeners + ofFilters.compactMap { $0.map { Int(clamping: $0) } }).max() ?? 0
  }

  // MARK: The request

  /// Chooses the manager of an identified request and applies it. False when the request has been answered.
  static func begin(_ exchange: Exchange, by table: ManagerTable) -> Bool {
    if let target = exchange.peers.inbound {
      exchange.manager = table.manager(at: target, isTLS: exchange.caller.isTLS)
    } else if !exchange.isGateway, let local = exchange.peers.sourceLocal {
      let port = exchange.routeContext.port
      exchange.manager = table.manager(from: local, toPort: port)
      if exchange.caller.destination == nil, exchange.caller.lastCalledPort != port {
        exchange.caller.lastCalledPort = port
        exchange.client?.takeTimeouts(of: exchange.manager)
      }
    }
    let manager = exchange.manager
    if manager.isPatched { exchange.managed = ManagedRequest(exchange) }
    let rules = HeadRules(manager: manager, isSecondHop: exchange.caller.port.isMeshInbound)
    if let refusal = rules.apply(to: &exchange.head, isGRPC: exchange.isGRPC) {
      exchange.reply(refusal)
      return false
    }
    exchange.managed?.begin(by: rules)
    return true
  }

  private func begin(by rules: HeadRules) {
    let manager = rules.manager
    if exchange.head.authority.isEmpty, let host = manager.patches.defaultHost { exchange.head.setAuthority(host) }
    // At an outbound port, the authority's port chooses the route: it goes when the route is known.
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

  /// Applies the manager of a workload that a caller of this node has reached. False when the request has been answered, or waits.
  static func enter(_ target: InboundTarget, _ exchange: Exchange, by addressed: AddressedCall?) -> Bool {
    let state = target.isNew ? exchange.worker.state : exchange.state
    let manager = state.manager(at: target)
    guard manager.isPatched else { return true }
    let filters = exchange.worker.servedRoutes.route(to: target, isTLS: true, in: state)?.builtins ?? RouteFilters()
    let request = exchange.managed ?? ManagedRequest(exchange)
    exchange.managed = request
    request.callee = (manager, target, filters)
    request.hasBegunAttempt = true
    request.isRefusedByCallee = true
    let rules = HeadRules(manager: manager, isSecondHop: true)
    if exchange.original.head == nil { exchange.original.head = Exchange.KeptHead(exchange.head) }
    if let refusal = rules.apply(to: &exchange.head, isGRPC: exchange.isGRPC) {
      exchange.reply(refusal)
      return false
    }
    rules.stripPort(from: &exchange.head, at: target.port)
    request.tellClient(exchange.peers.sourceLocal.map { exchange.snapshot.localWorkloads[$0].address }, by: manager)
    request.hideAcceptEncoding(for: filters)
    request.armTimers(of: manager)
    let goOn = { [unowned exchange] in if exchange.admit(to: target, by: addressed) { exchange.admitted(at: .workload(target)) }
    }
    // The indices of a new workload hold only until the worker's next state.
    let isAdmitted = request.buffer.admit(upTo: filters.bodyLimit, then: target.isNew ? nil : goOn)
    request.isRefusedByCallee = false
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

  /// `use_remote_address` at a workload: it stands at the edge, as a gateway does.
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

  func timerFired(_ token: TimerToken) {
    let exchange = exchange
    guard exchange.managed === self else { return }
    let isWhole = exchange.body.hasEnded || exchange.head.wantsUpgrade || exchange.client?.requestIsComplete == true
    if token == requestTimer {
      if isWhole { return }
      exchange.reply(
        ProxyReply(LocalReply(status: 408, body: "request timeout", flags: [], details: "request_overall_timeout")))
    } else if !exchange.makeWayForReply() {
      exchange.info.flags.insert(.durationTimeout)
      exchange.info.details = "max_duration_timeout"
      exchange.cutLateResponse()
    } else {
      let text = "downstream duration timeout"
      exchange.reply(
        ProxyReply(LocalReply(status: isWhole ? 504 : 408, body: text, flags: [], details: "max_duration_timeout")))
    }
    exchange.client?.flush()
  }

  /// Makes this request the last of a connection that has served long enough.
  private func limitConnection(by manager: ConnectionManager) {
    let duration = manager.patches.connectionDuration
    let requests = manager.patches.requestsPerConnection
    guard duration > .zero || requests > 0, !exchange.caller.port.isMeshInbound else { return }
    let use = exchange.caller.use ?? ConnectionUse(since: exchange.now)
    exchange.caller.use = use
    use.requests += 1
    if requests > 0 && use.requests >= requests || duration > .zero && exchange.now - use.since >= duration {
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

/// How long a connection has served, where its manager limits that.
final class ConnectionUse {
  /// Its first request.
  let since: Instant
  var requests = 0

  init(since: Instant) { self.since = since }
}
