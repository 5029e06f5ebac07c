import Glibc
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// One accepted opaque connection and the one made for it, in order: identify, authorise, route, pick, connect, relay, record.
///
/// Nothing of the client's bytes leaves before the connection is allowed and its other end is there, so connecting may be
/// tried at several endpoints. Where no server name is needed the other end is called at once: a server that speaks first
/// is never waited for.
final class TCPForwarding: ClientConnection, TCPEndObserver, TCPConnectObserver, TCPRelayObserver, TimerHandler {
  enum Phase: Equatable {
    case peeking
    /// A client of HTTP speaks first: no server is called before it has.
    case awaiting
    case connecting
    /// The server is connected, and neither side has sent anything that shows the protocol.
    case listening
    case relaying, closed
  }

  let caller: DownstreamConnectionInfo
  let worker: Worker
  let state: ServingState
  let client: any TCPEnd
  var routeInput: TCPRouteInput
  var phase = Phase.connecting

  // Until it is known what the client speaks (see TCPForwarding+ProtocolDetection.swift).
  var isListening = false
  /// The client's first bytes; they go to the server in front of the rest.
  var heard: [UInt8] = []
  /// The server's first bytes.
  var answered: [UInt8] = []
  /// No server can be reached. A client that turns out to speak HTTP gets a response that says so.
  var pendingRefusal: Refusal?
  /// A denial that counts only if no request follows, which would count by itself.
  var uncountedDenial: RefusedCall.Reason?
  /// The connection carries requests, which are counted as such.
  var carriesHTTP = false

  // Where it goes.
  private(set) var plan: TCPPlan?
  private(set) var endpoint: Endpoint?
  private(set) var clusterState: ClusterState?
  private var ticket: HostTicket?
  /// The endpoint has been told of a connection that it was not told the end of.
  private var isStarted = false
  private var isCounted = false
  /// Set while it is at a workload of this node.
  var inboundAdmission: InboundAdmission?
  var pipeline: AdmissionPipeline?
  /// Set where it leaves the mesh for a service that has policies.
  var egress: EgressAdmission?
  /// The last workload's reason for refusing it.
  var refusal: Refusal?
  /// A policy at another node has refused it.
  private(set) var wasDenied: Bool = false
  private var tried: [UInt64] = []
  private(set) var attempts = 0
  var server: (any TCPEnd)?
  var relay: TCPRelay?

  // For metrics and logs.
  let startMilliseconds = wallClockMilliseconds()
  let began: Instant
  var flags: ResponseFlags = []
  var termination = ""
  /// Why the latest attempt, or the connection, has failed, where that is more than the flags say.
  var cause: CallCause?
  /// The endpoint of the latest attempt that has failed, until another one begins.
  private(set) var failedEndpoint: Endpoint?
  private(set) var transportFailure = ""
  private(set) var lastFailure: ProxyError.ConnectFailure?
  /// The answer to a refused CONNECT.
  var answer: TunnelRefusal?
  private(set) var upstreamAddressText = ""
  private(set) var upstreamLocalText = ""
  var reportedUp: UInt64 = 0
  var reportedDown: UInt64 = 0
  var wasOpened = false

  // Time.
  var timer = TimerToken.none
  var reportTimer = TimerToken.none
  var durationTimer = TimerToken.none
  var detectionTimer = TimerToken.none
  var waitTimer: TimerToken = .none
  var lastMoved: Instant

  init(_ client: any TCPEnd, from caller: DownstreamConnectionInfo, for routeInput: TCPRouteInput, worker: Worker) {
    self.client = client
    self.caller = caller
    self.routeInput = routeInput
    self.worker = worker
    state = worker.state
    began = worker.loop.now
    lastMoved = began
  }

  var snapshot: MeshSnapshot { state.snapshot }
  var now: Instant { worker.loop.now }

  /// Begins. The worker holds the connection until `close`.
  func open() {
    worker.add(self)
    passGateway()
  }

  func start() {
    guard routeInput.way == .mesh, routeInput.request.address.isEmpty, !routeInput.isForServerName, let table,
      EntryLookup.needsAddresses(routeInput.request, in: table)
    else { return peekOrBegin() }
    EntryResolver(worker: worker, table: table).resolve(routeInput.request) { [self] address in
      guard phase != .closed else { return }
      if let address { routeInput.request = TCPRequest(to: address, port: routeInput.request.port) }
      peekOrBegin()
    }
  }

  private func peekOrBegin() {
    if routeInput.way == .mesh, !caller.callsWorkload, routeInput.request.serverName == nil, let table,
      routeInput.isForServerName || TCPRouter.needsServerName(routeInput.request, in: table)
    {
      phase = .peeking
      if !routeInput.isForServerName, TCPRouter.passesUnnamed(routeInput.request, in: table) {
        detectionTimer = worker.loop.schedule(
          after: snapshot.settings.protocolDetectionTimeout ?? ProxyLimits.optionalHello, self)
      } else {
        timer = worker.loop.schedule(after: state.options.handshakeTimeout, self)
      }
      client.observer = self
      return beginPeeking()
    }
    begin()
  }

  func endReady(_ end: any TCPEnd) {
    switch phase {
    case .peeking: peek()
    case .awaiting: listen()
    case .connecting where isListening: listen()
    case .listening: if end === client { listen() } else { hearServer() }
    case .connecting, .relaying, .closed: break
    }
  }

  // MARK: Route

  var table: TCPRouteTable? {
    guard let local = routeInput.sourceLocal, snapshot.localWorkloads.indices.contains(local) else { return nil }
    let index = routeInput.table ?? snapshot.localWorkloads[local].outbound
    return snapshot.tcp.indices.contains(index) ? snapshot.tcp[index] : nil
  }

  func route() {
    switch routeInput.way {
    case .inbound: return beginAttempt()
    case .decided(let decided): plan = decided
    case .mesh where caller.callsWorkload:
      plan = table?.ownCluster(for: routeInput.request).map { .forward($0, nil) }
    case .mesh:
      guard let local = routeInput.sourceLocal, let table, snapshot.localWorkloads.indices.contains(local) else {
        return refuse(.noRoute)
      }
      let index = routeInput.table ?? snapshot.localWorkloads[local].outbound
      let fallback = snapshot.outbound.indices.contains(index) ? snapshot.outbound[index].fallback : .notFound
      plan = TCPRouter.route(routeInput.request, in: table, fallback: fallback, random: &worker.random)
      // The address of a service without workloads is no server outside the mesh.
      if case .passthrough = plan, let host = snapshot.names.unclaimedHost(at: routeInput.request.address) {
        routeInput.request.host = Array(host.utf8)
        plan = .noRoute
      }
      if plan?.isForStranger == true, unexportedService != nil { plan = .noRoute }
    }
    switch plan {
    case .forward(let cluster, _), .passthrough(let cluster):
      guard snapshot.clusters.indices.contains(cluster) else { return refuse(.noCluster) }
      beginAttempt()
    case .noCluster: refuse(.noCluster)
    case .blackHole: refuse(.blackHole)
    case .noRoute, nil: refuse(.noRoute)
    }
  }

  /// The cluster it goes to; nil inbound.
  var cluster: Cluster? { clusterIndex.map { snapshot.clusters[$0] } }

  var clusterIndex: ClusterIndex? {
    switch plan {
    case .forward(let index, _), .passthrough(let index): index
    default: nil
    }
  }

  // MARK: Pick and connect

  /// After a wait for an endpoint, as if nothing had been tried.
  func beginAgain() {
    attempts = 0
    tried = []
    beginAttempt()
  }

  private func beginAttempt() {
    attempts += 1
    if case .inbound(let target) = routeInput.way {
      if enter(target), let inboundAdmission { connect(EndpointAddress(inboundAdmission, for: caller, in: state)) }
      return
    }
    if let latest = clusterIndex.flatMap({ worker.clusterState($0, of: state) }), latest !== clusterState {
      uncount()
      clusterState = latest
    }
    guard let cluster, let clusterIndex, let clusterState else { return refuse(.noCluster) }
    if cluster.discovery == .originalDestination { return connectOutside() }
    if routeInput.isAutoPassthrough, attempts == 1 { tried = AutoPassthrough.unreachableEndpoints(of: cluster) }
    guard caller.followReplacement(in: cluster, of: snapshot, from: routeInput.sourceLocal, isRequest: false) else {
      return refuse(.noEndpoint)
    }
    let request = PickRequest(forConnectionOf: caller, to: cluster, tried: tried)
    guard case .endpoint(let chosen) = clusterState.balancer.pick(request, now: now, random: &worker.random),
      caller.accepts(chosen, of: cluster), !tried.contains(chosen.key),
      var found = worker.clusterManager.endpoint(of: chosen, in: clusterIndex, of: snapshot)
    else { return waitForEndpoint() ? () : refuse(attempts == 1 ? .noEndpoint : refusal ?? .connectFailed) }
    guard count(clusterState, cluster) else { return refuse(.overflow) }
    if found.isForOtherPorts { found = found.at(routeInput.request.port, isTunnel: true) }
    if failedEndpoint != nil, cause != .refusedByMesh { ConnectionEntry(forwarding: self).count(.retriedAttempt) }
    failedEndpoint = nil
    endpoint = found
    ticket = chosen
    clusterState.balancer.started(chosen)
    isStarted = true
    tried.append(chosen.key)
    if routeInput.isAutoPassthrough {
      guard let mesh = found.mesh else { return connectFailed(.unreachable) }
      return connect(EndpointAddress(mesh.address, mesh.port))
    }
    guard found.isLocal else { return connectOutside() }
    guard let target = state.target(of: found, for: cluster.service, latest: worker.state) else {
      return connectFailed(.refused)
    }
    if enter(target) { connectToApplication() }
  }

  /// Takes one of the cluster's connections; counted once for all tries.
  func count(_ clusterState: ClusterState, _ cluster: Cluster) -> Bool {
    guard !isCounted else { return true }
    isCounted = clusterState.load.openConnection(cluster.connectionPool, isFirst: false)
    return isCounted
  }

  func connect(_ target: EndpointAddress) {
    worker.counters.upstreamConnects += 1
    limitConnecting()
    if let address = SocketAddress(endpoint: target.host, port: target.port) { return connect(target, to: address) }
    let attempt = attempts
    let bound = LoopBound(self, on: worker.loop)
    let keepsLast = cluster?.discovery == .logicalDNS
    let known = worker.resolver.addresses(of: target.host, now: now, keepingLast: keepsLast) { addresses in
      bound.loop.post {
        let forwarding = bound.value
        guard forwarding.phase == .connecting, forwarding.attempts == attempt, forwarding.server == nil else { return }
        forwarding.resolved(addresses, target)
      }
    }
    if let known { resolved(known, target) }
  }

  func limitConnecting() {
    timer = worker.loop.schedule(after: limit(\.connectTimeout) ?? snapshot.settings.connectTimeout, self)
  }

  private func resolved(_ addresses: [IPAddress], _ target: EndpointAddress) {
    guard !addresses.isEmpty else { return connectFailed(.dns) }
    let index = cluster?.discovery == .logicalDNS ? 0 : max(0, attempts - 1) % addresses.count
    connect(target, to: .ip(addresses[index], port: target.port))
  }

  private func connect(_ target: EndpointAddress, to address: SocketAddress) {
    if cluster?.discovery == .originalDestination {
      guard !worker.reachesNoServer(at: address, from: caller.port) else { return connectFailed(.unreachable) }
    }
    if cluster != nil, endpoint?.isLocal != true, !routeInput.isAutoPassthrough,
      let application = worker.hostAddresses.application(at: address, in: state, now: worker.loop.now)
    {
      return pass(into: application, by: target, to: address)
    }
    if state.fence.refuses(address, of: cluster?.service, endpoint) { return connectFailed(LocalEndpointFence.refusal) }
    if isNoneOfTheMesh, (client as? HeldEnd)?.letPass() == true { return finish() }
    callEnd(target, to: address)
  }

  func callEnd(_ target: EndpointAddress, to address: SocketAddress) {
    refusal = nil
    // The same port would get the same bytes and choose the same route, until no descriptor is left.
    if caller.port.isGateway, address == caller.localAddress { return connectFailed(.unreachable) }
    do throws(ProxyError.ConnectFailure) {
      let end = try worker.connector.connectEnd(target, to: address, state, for: self)
      upstreamAddressText = end.addressText
      server = end
    } catch {
      connectFailed(error)
    }
  }

  func connectFailed(_ failure: ProxyError.ConnectFailure) {
    guard phase == .connecting else { return }
    cancel(&timer)
    let isAwaited = failure == .timedOut && worker.state.awaitsNode(of: endpoint)
    if isAwaited || (server as? UpstreamTunnel)?.wasCutOff == true { tried.removeLast(min(1, tried.count)) }
    // The endpoint is well, and must stay in service for the other callers of this node.
    let result: HostResult = (server as? UpstreamTunnel)?.wasDenied == true ? .response(status: 403) : .connectFailed
    if result != .connectFailed { wasDenied = true }
    let isToNode = endpoint?.mesh != nil && endpoint?.isLocal == false
    cause = (server as? UpstreamTunnel)?.cause ?? refusal?.cause ?? failure.cause(isToNode: isToNode)
    server?.close(abortively: true)
    server = nil
    worker.counters.upstreamConnectFailures += 1
    lastFailure = failure
    if case .tls(_, let reason) = failure { transportFailure = reason }
    if failure == .dns { flags.insert(.dnsResolutionFailed) }
    if failure.isLocal { release() } else { settle(result, isFailed: true) }
    if ticket != nil, attempts < ProxyLimits.connectAttempts {
      countFailedAttemptAtWorkload()
      leaveWorkload()
      ticket = nil
      failedEndpoint = endpoint.take()
      return beginAttempt()
    }
    if !waitForEndpoint() { refuse(refusal ?? .connectFailed) }
  }

  var hasOtherEndpoint: Bool {
    caller.pinnedEndpoint == nil && worker.hasEndpoint(besides: endpoint, in: clusterIndex, of: state)
  }

  func wouldRetry(after failure: UpstreamFailure) -> Bool { phase == .connecting && attempts < ProxyLimits.connectAttempts }

  private func settle(_ result: HostResult, isFailed: Bool) {
    guard let ticket, let clusterState else { return }
    clusterState.balancer.report(result, ticket, now: now)
    if let side = endpoint?.side { cluster?.release?.count(side, isFailed ? .failure : .success) }
    if isFailed { release() }
  }

  /// Gives back what the current try holds, and its connection.
  func leaveAttempt() {
    cancel(&timer)
    stopWaitingForEndpoint()
    server?.close(abortively: true)
    server = nil
    release()
    leaveWorkload()
    ticket = nil
    endpoint = nil
    uncountedDenial = nil
    uncount()
  }

  /// Gives back the connection that `count` has taken.
  private func uncount() {
    guard isCounted, let clusterState else { return }
    isCounted = false
    clusterState.load.closedConnection()
    worker.connectionQueues.wakeNext(of: clusterState.load)
  }

  /// UDP has no handshake: only the answer to a datagram shows that nothing listens.
  func flowFailed() {
    if let ticket { clusterState?.balancer.report(.connectFailed, ticket, now: now) }
  }

  func release() {
    guard isStarted, let ticket else { return }
    isStarted = false
    clusterState?.balancer.finished(ticket)
  }

  // MARK: Relay

  func connected(_ end: any TCPEnd) {
    guard phase == .connecting else { return }
    cancel(&timer)
    cause = nil
    worker.counters.shookHandsUpstream(resumed: (end as? SocketEnd)?.isResumed)
    settle(.response(status: 200), isFailed: false)
    if state !== worker.state, let reason = reasonToEnd(in: worker.state) {
      termination = reason
      return refuse(.denied)
    }
    upstreamLocalText = !state.isLogging ? "" : end.localAddressText
    lastMoved = now
    armIdleTimer()
    if isListening { listenToBoth(end) } else { startRelay(to: end) }
  }

  // MARK: A connection of the worker

  func process() {}
  /// A workload that leaves is waited for; once it is gone, so are its connections. Those that are no longer allowed end at once.
  func adopt(_ new: ServingState) {
    routeInput.flow?.adopt(new)
    guard phase != .connecting, let reason = reasonToEnd(in: new) else { return }
    termination = reason
    close()
  }

  /// An opaque connection cannot be told to come back elsewhere: it goes on until its ends are done.
  func drain() { routeInput.flow?.linger() }
  var isFlow: Bool { routeInput.flow != nil }

  func close() {
    guard phase != .closed else { return }
    if let relay { relay.stop(abortively: true) } else { client.close(abortively: true) }
    server?.close(abortively: true)
    finish()
  }

  func finish() {
    guard phase != .closed else { return }
    phase = .closed
    isListening = false
    cancel(&detectionTimer)
    stopWaitingForEndpoint()
    for token in [timer, reportTimer, durationTimer] where token != .none { worker.loop.cancel(token) }
    release()
    uncount()
    if !carriesHTTP {
      if !wasOpened { count(opened: 1) }
      report()
      count(closed: 1)
      writeLog()
    }
    leaveWorkload()
    client.close(abortively: false)
    server?.close(abortively: false)
    worker.remove(self)
    routeInput.flow?.forwardingEnded()
  }
}
