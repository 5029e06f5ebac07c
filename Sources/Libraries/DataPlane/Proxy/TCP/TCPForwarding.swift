import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Forwards one accepted TCP connection to an upstream connection. The steps are: identify, authorise, route, pick, connect,
/// relay, record.
///
/// No byte from the client is forwarded until the connection is authorised and the upstream is connected, so several endpoints
/// can safely be tried. Unless the route depends on the TLS server name or the port is declared as HTTP, the upstream is
/// connected without waiting for the client's bytes. Protocols in which the server speaks first are therefore not delayed.
final class TCPForwarding: ClientConnection, TCPEndObserver, TCPConnectObserver, TCPRelayObserver, TimerHandler {
  enum Phase: Equatable {
    case peeking
    /// Waiting for the client's first bytes before connecting, since an HTTP client sends first.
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

  // True until the client's protocol is known (see TCPForwarding+ProtocolDetection.swift).
  var isListening = false
  /// Set if the connection goes to a local workload's port that may speak HTTP, so that requests are detected for that workload only.
  var listensFor: InboundTarget?
  /// The client's first bytes; they go to the server in front of the rest.
  var heard: [UInt8] = []
  /// The server's first bytes.
  var answered: [UInt8] = []
  /// No server can be reached. A client that turns out to speak HTTP gets a response that says so.
  var pendingRefusal: Refusal?
  /// A connection denial that is counted only if no HTTP request follows, since a request would be counted itself.
  var uncountedDenial: RefusedCall.Reason?
  /// The connection carries requests, which are counted as such.
  var carriesHTTP = false

  // The routing result.
  private(set) var plan: TCPPlan?
  private var lease = EndpointLease()
  /// The admission state, set while the connection goes to a local workload.
  var inboundAdmission: InboundAdmission?
  var pipeline: AdmissionPipeline?
  /// The egress admission, if the connection leaves the mesh for a service that has policies.
  var egress: EgressAdmission?
  /// Why the most recently tried workload rejected the connection.
  var refusal: Refusal?
  /// A policy at another node has refused it.
  private var wasDenied = false
  private(set) var attempts = 0
  /// The attempts that have left a silent node, which `attempts` does not count.
  private var moves: Int = 0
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

  var timer = TimerToken.none
  private var reportTimer = TimerToken.none
  private var durationTimer = TimerToken.none
  var detectionTimer = TimerToken.none
  private var waitTimer = TimerToken.none
  private var lastMoved: Instant
  private(set) var answerWait = AnswerWait()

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
  var endpoint: Endpoint? { lease.endpoint }
  var now: Instant { worker.loop.now }

  /// Starts forwarding. The worker retains the connection until `close`.
  func open() {
    worker.add(self)
    passGateway()
  }

  /// Goes on after the gateway's policies. A host name is first resolved if only its address can match a ServiceEntry.
  func start() {
    guard routeInput.way == .mesh, routeInput.request.address.isEmpty, !routeInput.isForServerName, let table,
      EntryLookup.needsAddresses(routeInput.request, in: table, domain: snapshot.settings.domain)
    else { return peekOrBegin() }
    EntryResolver(worker: worker, table: table).resolve(routeInput.request) { [self] address in
      guard phase != .closed else { return }
      if let address { routeInput.request = TCPRequest(to: address, port: routeInput.request.port) }
      peekOrBegin()
    }
  }

  /// Waits for the ClientHello if the route depends on the server name. If the connection can be routed without one, the wait
  /// is short and routing follows it. Otherwise the connection ends after the handshake timeout.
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

  // MARK: Server name

  // Where rules go by the server name of TLS, the client's first bytes are looked at before the connection has a route.

  /// A CONNECT client sends nothing until it gets the response.
  private func beginPeeking() {
    guard greet() else { return close() }
    peek()
  }

  /// Looks at the ClientHello, which stays where it is: the server gets it untouched.
  func peek() {
    switch client.peekHello() {
    case .needMore: return
    case .complete(let hello):
      if routeInput.isForServerName { routeInput.request.host = hello.serverName }
      endPeeking(serverName: hello.serverName)
    case .notTLS: endPeeking(serverName: [])
    case .malformed, nil:
      flags.insert(.downstreamProtocolError)
      termination = "malformed_client_hello"
      close()
    }
  }

  private func endPeeking(serverName: [UInt8]) {
    routeInput.request.serverName = serverName
    timer.cancel(on: worker.loop)
    detectionTimer.cancel(on: worker.loop)
    phase = .connecting
    client.observer = nil
    // ServiceEntries for TLS and for HTTP may share a port.
    if serverName.isEmpty && caller.routesByAuthority { begin() } else { route() }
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

  /// The upstream cluster; nil for an inbound connection.
  var cluster: Cluster? { clusterIndex.map { snapshot.clusters[$0] } }

  var clusterIndex: ClusterIndex? {
    switch plan {
    case .forward(let index, _), .passthrough(let index): index
    default: nil
    }
  }

  // MARK: Pick and connect

  /// Restarts after waiting for an endpoint, forgetting earlier attempts.
  private func beginAgain() {
    stopWaitingForEndpoint()
    attempts = 0
    lease.allowAllEndpoints()
    beginAttempt()
  }

  /// Picks an endpoint that has not been tried, and connects to it. An inbound connection and one to its original destination
  /// need no pick. If no endpoint is left, the connection waits for one or is refused.
  private func beginAttempt() {
    if worker.shared.overload.isShort, !worker.shedder.admits(callFor: holder, of: caller) { return refuse(.overload) }
    attempts += 1
    if case .inbound(let target) = routeInput.way {
      if enter(target) { connectToApplication() }
      return
    }
    if let clusterIndex { lease.bind(to: clusterIndex, of: state, on: worker) }
    guard let cluster, let clusterIndex, lease.cluster != nil else { return refuse(.noCluster) }
    if cluster.discovery == .originalDestination { return connectOutside() }
    if routeInput.isAutoPassthrough, attempts == 1 {
      lease.allowAllEndpoints(except: AutoPassthrough.unreachableEndpoints(of: cluster))
    }
    guard caller.followReplacement(in: cluster, of: snapshot, from: routeInput.sourceLocal, isRequest: false) else {
      return refuse(.noEndpoint)
    }
    let request = PickRequest(forConnectionOf: caller, to: cluster, tried: lease.tried)
    let picked = lease.pick(request, in: clusterIndex, of: snapshot, on: worker) {
      caller.accepts($0, of: cluster) && !request.tried.contains($0.key)
    }
    guard var found = picked else {
      if !waitForEndpoint() { refuse(attempts == 1 ? .noEndpoint : (refusal ?? .connectFailed)) }
      return
    }
    guard countConnection(to: cluster) else { return refuse(.overflow) }
    if found.isForOtherPorts { found = found.at(routeInput.request.port, isTunnel: true) }
    if failedEndpoint != nil, cause != .refusedByMesh { ConnectionEntry(forwarding: self).count(.retriedAttempt) }
    failedEndpoint = nil
    lease.beginAttempt(at: found)
    if routeInput.isAutoPassthrough {
      guard let mesh = found.mesh else { return connectFailed(.unreachable) }
      return connect(EndpointAddress(mesh.address, mesh.port))
    }
    guard found.isLocal else { return connectOutside() }
    guard let target = state.target(of: found, for: cluster.service, latest: worker.state) else {
      return connectFailed(.refused)
    }
    if !isListening, mayCarryRequests(to: target) { listensFor = target }
    if enter(target) { connectToApplication() }
  }

  func countConnection(to cluster: Cluster) -> Bool { lease.acquire(.connection, within: cluster.connectionPool, at: now) }

  /// Returns false if the connection has to be refused now.
  private func waitForEndpoint() -> Bool {
    guard refusal == nil, !wasDenied, !isFlow, caller.pinnedEndpoint == nil, let clusterIndex,
      let pause = lease.beginWait(in: clusterIndex, of: snapshot, on: worker, waited: now - began)
    else { return false }
    leaveAttempt()
    waitTimer = worker.loop.schedule(after: pause, self)
    return true
  }

  private func stopWaitingForEndpoint() {
    guard waitTimer != .none else { return }
    waitTimer.cancel(on: worker.loop)
    lease.endWait()
  }

  func connect(_ target: EndpointAddress) {
    worker.counters.upstreamConnects += 1
    limitConnecting()
    if let address = SocketAddress(endpoint: target.host, port: target.port) { return connect(target, to: address) }
    let attempt = attempts
    let bound = LoopBound(self, on: worker.loop)
    let keepsLast = cluster?.discovery == .logicalDNS
    let known = worker.shared.resolver.addresses(of: target.host, now: now, keepingLast: keepsLast) { addresses in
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
      guard !worker.listeners.reachesNoServer(at: address, from: caller.port) else { return connectFailed(.unreachable) }
    }
    if cluster != nil, endpoint?.isLocal != true, !routeInput.isAutoPassthrough,
      let application = worker.hostAddresses.application(at: address, in: state, now: worker.loop.now)
    {
      return pass(into: application, by: target, to: address)
    }
    if state.fence.refuses(address, of: cluster?.service, endpoint) { return connectFailed(LocalEndpointFence.refusal) }
    if isNoneOfTheMesh, (client as? DeferredAccept)?.letPass() == true { return finish() }
    callEnd(target, to: address)
  }

  func callEnd(_ target: EndpointAddress, to address: SocketAddress) {
    refusal = nil
    // A gateway that connected to its own port would loop until it ran out of descriptors.
    if caller.port.isGateway, address == caller.localAddress { return connectFailed(.unreachable) }
    do throws(ProxyError.ConnectFailure) {
      let end = try worker.connector.connectEnd(target, to: address, state, for: self)
      upstreamAddressText = end.addressText
      server = end
    } catch {
      guard error == .outOfFiles, !isFlow, worker.shedder.awaitsFiles(forCallSince: began) else { return connectFailed(error) }
      listensFor = nil
      leaveAttempt()
      waitTimer = worker.loop.schedule(after: OverloadLimits.connectRetry, self)
    }
  }

  /// Records the failed attempt and tries the next endpoint. After the last attempt, the connection waits or is refused.
  func connectFailed(_ failure: ProxyError.ConnectFailure) {
    guard phase == .connecting else { return }
    timer.cancel(on: worker.loop)
    listensFor = nil
    let reach = worker.state.reach(ofNodeOf: endpoint)
    let isNodeSilent: Bool = reach == .silent || (reach == .reached && lease.isSuspected)
    // The same endpoint may work next time if its node is only silent, or has cut the tunnel off, as in a reload.
    let timedOutInSilence: Bool = failure == .timedOut && isNodeSilent
    if timedOutInSilence || (server as? UpstreamTunnel)?.wasCutOff == true { lease.allowLastEndpointAgain() }
    // A policy denial is not an endpoint failure, and must not eject it for this node's other callers.
    let result: HostResult = (server as? UpstreamTunnel)?.wasDenied == true ? .response(status: 403) : .connectFailed
    if result != .connectFailed { wasDenied = true }
    cause = (server as? UpstreamTunnel)?.cause ?? refusal?.cause ?? failure.cause(isToNode: endpoint?.isAtOtherNode == true)
    if cause == .nodeUnreachable { lease.suspectNode() }
    server?.close(abortively: true)
    server = nil
    worker.counters.upstreamConnectFailures += 1
    lastFailure = failure
    if case .tls(_, let reason) = failure { transportFailure = reason }
    if failure == .dns { flags.insert(.dnsResolutionFailed) }
    if !failure.isLocal { settle(result, isFailed: true) }
    lease.endAttempt()
    if endpoint != nil, attempts < ProxyLimits.connectAttempts {
      countFailedAttemptAtWorkload()
      leaveWorkload()
      failedEndpoint = endpoint
      lease.forgetEndpoint()
      return beginAttempt()
    }
    if !waitForEndpoint() { refuse(refusal ?? .connectFailed) }
  }

  var hasOtherEndpoint: Bool {
    caller.pinnedEndpoint == nil && worker.hasEndpoint(besides: endpoint, in: clusterIndex, of: state)
  }

  /// No byte of the client has left, so the connection can be made elsewhere.
  func upstreamIsLate(_ silence: Silence) {
    guard phase == .connecting else { return }
    let hasOther = hasOtherEndpoint
    var input = RetryInput(policy: nil, outcome: .suspected, method: .connect)
    input.isSent = false
    input.movesDone = moves
    guard lease.decide(in: silence, input, hasOtherEndpoint: hasOther, on: worker) != nil else { return }
    moves += 1
    attempts -= 1
    cause = .nodeUnreachable
    timer.cancel(on: worker.loop)
    server.take()?.close(abortively: true)
    lease.endAttempt()
    lease.allowAllEndpoints(exceptLast: hasOther)
    failedEndpoint = endpoint
    lease.forgetEndpoint()
    beginAttempt()
  }

  private func settle(_ result: HostResult, isFailed: Bool) {
    lease.report(result, at: now)
    if let side = endpoint?.side { cluster?.release?.count(side, isFailed ? .failure : .success) }
  }

  /// Releases the current attempt's resources and its connection.
  func leaveAttempt() {
    timer.cancel(on: worker.loop)
    stopWaitingForEndpoint()
    server?.close(abortively: true)
    server = nil
    leaveWorkload()
    lease.forgetEndpoint()
    uncountedDenial = nil
    lease.release(on: worker)
  }

  // MARK: Relay

  func connected(_ end: any TCPEnd) {
    guard phase == .connecting else { return }
    timer.cancel(on: worker.loop)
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
    if isListening || listensFor != nil { listenToBoth(end) } else { startRelay(to: end) }
  }

  func startRelay(to end: any TCPEnd) {
    phase = .relaying
    count(opened: 1)
    wasOpened = true
    if let limit = limit(\.maxConnectionDuration) {
      durationTimer = worker.loop.schedule(after: limit, self)
    }
    client.accept()
    client.resetOnCrash()
    end.resetOnCrash()
    let filters = worker.state.filters == nil ? nil : ConnectionFilters(self, to: end)
    let relay = TCPRelay(client: filters?.client ?? client, server: filters?.server ?? end, worker: worker, observer: self)
    self.relay = relay
    let heard = heard, answered = answered
    if !heard.isEmpty { answerWait.moved(bytesFromServer: UInt64(answered.count), at: now) }
    self.heard = []
    self.answered = []
    // A socket has sent its PROXY header already, before any TLS. In a tunnel it is the first data for the application.
    relay.start(preamble: end is SocketEnd ? [] : proxyHeader, heard: heard, answered: answered)
  }

  /// The PROXY header, for a server that asks for it (DestinationRule `proxyProtocol`), or for a mesh port.
  var proxyHeader: [UInt8] {
    if routeInput.isAutoPassthrough, let mesh = endpoint?.mesh { return AutoPassthrough.header(for: mesh) }
    return cluster?.proxyProtocol.map { caller.proxyHeader($0) } ?? []
  }

  func relayMoved(bytesFromServer: UInt64) {
    answerWait.moved(bytesFromServer: bytesFromServer, at: now)
    lastMoved = now
    if reportTimer == .none { reportTimer = worker.loop.schedule(after: reportInterval, self) }
  }

  func relayEnded(_ ending: TCPRelay.Ending) {
    switch ending {
    case .finished: break
    case .clientFailed: flags.insert(.downstreamConnectionTermination)
    case .serverFailed: noteServerFailure()
    }
    if !isFlow, !flags.contains(.upstreamRemoteReset) { noteSilentServer() }
    finish()
  }

  var isAwaitingAnswer: Bool { Double(answerWait.length(at: now)) >= CallOutcome.abandonedAfterMilliseconds * 1e6 }

  /// Records an unresponsive server, allowing for servers that close idle connections and for one-way messages.
  private func noteSilentServer() {
    let hasWaited = now - lastMoved >= .milliseconds(CallOutcome.abandonedAfterMilliseconds)
    guard relay?.hasServerEndedFirst == true else {
      if isAwaitingAnswer { cause = .callerLeft }
      return
    }
    // A server may close a connection on which nothing was sent for a while. Any other close without an answer is a failure.
    let wasIdle: Bool = bytesFromClient == 0 && hasWaited
    guard bytesFromServer == 0, !wasIdle else { return }
    cause = .closed
    countLateFailure()
  }

  /// Records a reset from the server's side. A server that has answered has not failed, since many end every session with a reset, as
  /// PostgreSQL does with TLS.
  func noteServerFailure() {
    let ofTunnel = (server as? UpstreamTunnel)?.cause
    guard bytesFromServer == 0 || isFlow || ofTunnel == .nodeLost || ofTunnel == .endedByNode else { return }
    flags.insert(.upstreamRemoteReset)
    // UDP has no handshake: only the answer to a datagram shows that nothing listens.
    if isFlow { lease.report(.connectFailed, at: now) }
    if ofTunnel == .nodeLost { cause = .nodeLost }
    countLateFailure()
  }

  /// Counts a failure after the connection opened. The connection itself was counted then, since it may last for days.
  private func countLateFailure() {
    if let side = endpoint?.side { cluster?.release?.count(side, .failure) }
  }

  // MARK: A connection of the worker

  func process() {}
  /// Connections to a draining workload last until it is gone. Connections that are no longer allowed end at once.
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
    detectionTimer.cancel(on: worker.loop)
    stopWaitingForEndpoint()
    for token in [timer, reportTimer, durationTimer] where token != .none { worker.loop.cancel(token) }
    lease.release(on: worker)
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

// The time limits of an opaque connection.
extension TCPForwarding {
  func timerFired(_ token: TimerToken) {
    switch token {
    case reportTimer:
      reportTimer = .none
      if !carriesHTTP { report() }
    case detectionTimer:
      detectionTimer = .none
      if phase == .peeking { endPeeking(serverName: []) } else { detectionTimedOut() }
    case waitTimer: beginAgain()
    case durationTimer:
      durationTimer = .none
      flags.insert(.durationTimeout)
      termination = "max_connection_duration"
      close()
    case timer:
      timer = .none
      switch phase {
      case .peeking:
        termination = "client_hello_timeout"
        close()
      case .awaiting:
        termination = "no_request"
        close()
      case .connecting: if let pendingRefusal { refuse(pendingRefusal) } else { connectFailed(.timedOut) }
      case .listening, .relaying: checkIdle()
      case .closed: break
      }
    default: break
    }
  }

  private var idleLimit: Duration? {
    let limit = patchedIdleLimit ?? limit(\.tcpIdleTimeout) ?? .zero
    return limit > .zero ? limit : nil
  }

  /// `idle_timeout` of a patch of `tcp_proxy`, at the client's listener or at the workload's.
  private var patchedIdleLimit: Duration? {
    guard let managers = state.managers else { return nil }
    var passed = [inboundAdmission.flatMap { $0.target.isNew ? nil : managers.manager(at: $0.target, isTLS: true) }]
    if caller.port.isGateway {
      passed.append(managers.manager(of: caller, in: state))
    } else if let local = routeInput.sourceLocal {
      passed.append(managers.manager(from: local, toPort: routeInput.request.port))
    }
    let written = passed.compactMap { $0?.patches.tcpIdleTimeout }
    return written.filter { $0 > .zero }.min() ?? written.first
  }

  /// The cluster's setting or that of the application of this node, whichever is shorter. Zero means no limit,
  /// so the other wins.
  func limit(_ setting: (ConnectionPoolPolicy) -> Duration?) -> Duration? {
    let written = [cluster?.connectionPool, inboundAdmission?.limits?.pool].compactMap { $0.flatMap(setting) }
    return written.filter { $0 > .zero }.min() ?? written.first
  }

  private func armIdleTimer() {
    if !isFlow { timer = worker.loop.schedule(at: lastMoved + (idleLimit ?? ProxyLimits.idleBeforeKeepAlive), self) }
  }

  /// Checks the idle timeout. Without one, enables TCP keepalive now, which spares short connections the system calls.
  private func checkIdle() {
    guard now - lastMoved >= (idleLimit ?? ProxyLimits.idleBeforeKeepAlive) else { return armIdleTimer() }
    guard idleLimit != nil else {
      client.startKeepAlive()
      server?.startKeepAlive()
      return
    }
    termination = "idle_timeout"
    cause = .idleTimeout
    close()
  }
}

// What a connection holds, and how it pays during a shortage.
extension TCPForwarding {
  /// A connection that is for no service goes on the account of the workload or gateway that makes it.
  private var holder: Holder {
    var index: ClusterIndex? = clusterIndex
    switch routeInput.way {
    case .inbound(let target): return .service(snapshot.party(ofLocal: target.localWorkload, service: target.service))
    case .decided(.forward(let decided, _)): index = decided
    default: break
    }
    let service: Int? = index.flatMap { snapshot.clusters.indices.contains($0) ? snapshot.clusters[$0].service : nil }
    return .service(snapshot.party(ofLocal: routeInput.sourceLocal ?? -1, service: service))
  }

  /// Another node brings the connections of many clients.
  var countedSource: IPAddress? { caller.port.isMeshInbound ? nil : caller.address.ip }

  func report(to census: inout Census) {
    if phase == .peeking || phase == .awaiting, client is SocketEnd {
      return census.addSilent(caller, on: client.plainDescriptor, since: began, end: close)
    }
    let hasOwnServerSocket: Bool = server != nil && !(server is UpstreamTunnel)
    var holding = Holding(
      holder: holder, use: .call, standstill: now - lastMoved, age: now - began, connections: isFlow ? 0 : 1,
      files: (client is SocketEnd ? 1 : 0) + (hasOwnServerSocket ? 1 : 0)
    ) { [self] in
      guard phase != .closed else { return }
      flags.insert(.overloadManager)
      termination = OverloadLimits.droppedDetails
      (client as? TunnelEnd)?.drop()
      close()
    }
    relay?.add(to: &holding, in: census)
    census.add(holding, of: caller)
  }
}
