import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// One thread of the data plane, with its listeners, connections, pools, load balancers and counters.
///
/// Only this worker's thread uses its properties, apart from the immutable `state` and the objects in `shared`. An ordinary
/// request takes no lock; see ARCHITECTURE.md, Threads, for exceptions.
///
/// What an ordinary request touches is a struct stored inline or a class in a constant, since neither costs a retain. A mutating
/// method of such a struct must not call code that uses the same property: unoptimised builds trap on the overlapping access.
///
/// Never hold a weak reference to a worker. A weak reference gives the object a side table, and every later retain and release
/// then takes the slow path. Timers may hold a worker strongly, because the event loop drops its timers when it stops.
final class Worker: TurnHandler {
  let loop: EventLoop
  private(set) var state: ServingState
  let shared: SharedByWorkers
  private(set) var group: WorkerGroup
  private var turnEndWork = TurnEndWork()
  var buffers = WorkerBuffers()
  var random: SeededGenerator
  private var clock = HTTPDate()

  // Clients
  let listeners = WorkerListeners()
  let dns = WorkerDNS()
  private(set) var connections = ClientConnections()
  private(set) lazy var shedder = LoadShedder(of: self)
  let idleSweep: IdleSweep

  // Admission and filters
  var admission: AdmissionState
  let inboundRequest = InboundRequest()
  var servedRoutes = ServedRoutes()
  private(set) lazy var filters = WorkerFilters(of: self)

  // Upstreams
  let clusterManager = ClusterManager()
  let upstreams = UpstreamPool()
  var http2Upstreams = HTTP2UpstreamPool()
  var connectionQueues = ConnectionQueues()
  var ownCalls = OwnCallBudget()
  var hostAddresses = HostAddresses()

  // Observation
  var counters = ProxyCounters()
  var telemetry: RequestTelemetry
  var policyCounts = PolicyCounts()
  var kept = KeptRequests()
  private(set) lazy var accessLogs = AccessLogs(of: self)
  private(set) lazy var audit = AuditTrail(of: self)
  private(set) lazy var exports = Exports(of: self)

  var calls: CallRecorder { CallRecorder(worker: self) }
  var refusals: RefusalRecorder { RefusalRecorder(worker: self) }
  var spans: SpanFactory { SpanFactory(worker: self) }
  var connector: UpstreamConnector { UpstreamConnector(worker: self) }
  var serviceCalls: ServiceCalls { ServiceCalls(worker: self) }
  var udp: UDPFlows { listeners.udp(of: self) }
  var loginCaches: WorkerLogins { admission.logins(of: self) }
  var rateLimiter: RateLimiter { admission.rateLimiter(of: self) }

  /// - Parameter onMissingKey: is called when a JWKS lacks a token's key.
  init(
    loop: EventLoop, index: Int, state: ServingState, shared: SharedByWorkers, seed: UInt64,
    onMissingKey: @escaping @Sendable (TokenRule.KeySource) -> Void
  ) {
    self.loop = loop
    self.state = state
    self.shared = shared
    group = WorkerGroup(ownIndex: index)
    idleSweep = IdleSweep(on: loop)
    admission = AdmissionState(tokens: TokenVerifier(onMissingKey: onMissingKey))
    random = SeededGenerator(seed: seed)
    telemetry = RequestTelemetry(seed: random.next())
  }

  func meet(_ workers: [LoopBound<Worker>]) {
    group.meet(workers)
    upstreams.capacity = state.options.overload.idleUpstreams(workers: workers.count)
  }

  // MARK: State

  /// Serves `state` from now on. Requests in flight finish on the state they began with.
  func install(_ new: ServingState) {
    accessLogs.prepare(for: new)
    exports.prepare(for: new)
    let old = state
    let oldNodes = state.knownNodes
    state = new
    let clustersWithNewLimits = clusterManager.install(new.snapshot, new.loads)
    connector.retireConnections(of: clustersWithNewLimits, after: old)
    connectionQueues.removeEmpty()
    telemetry.install(new)
    policyCounts.install(new)
    filters.install(new)
    kept.forgetUsual()
    listeners.resolve(in: new)
    // Connections can outlive the listener that accepted them.
    for connection in connections.all where connection.caller.port.isDraining { connection.caller.port.resolve(in: new) }
    connections.adopt(new)
    if !connections.isEmpty, new.policyNumber != old.policyNumber || new.snapshot.revision != old.snapshot.revision {
      // Check again later: requests that were skipped because a response seemed imminent should have it by then.
      loop.schedule(after: ProxyLimits.answerSoon) { [self] in connections.adopt(state) }
    }
    if let nodes = new.knownNodes, nodes != oldNodes { endConnections(ofAllBut: nodes) }
    let moved = new.endings.movedAddresses(since: old.endings)
    if !moved.isEmpty { endConnections(toMoved: moved) }
    if old.foreign != nil { ForeignAdmission.recheck(on: self, after: old) }
    guard new.unreachedPeers != old.unreachedPeers else { return }
    for connection in http2Upstreams.all { connection.followPeer() }
    for connection in Array(connections.all) where connection.caller.port.isMeshInbound {
      (connection as? HTTP2DownstreamConnection)?.followPeer()
    }
  }

  /// The current state of the cluster that has this index in `own`. A call that waited may hold an older state, whose indices differ.
  /// Each attempt looks the cluster up again, since the old balancer of a recreated cluster gets no endpoint updates.
  @inline(__always) func clusterState(_ cluster: ClusterIndex, of own: ServingState) -> UpstreamClusterState? {
    guard let index = own === state ? cluster : clusterManager.index(of: cluster, in: own.snapshot) else { return nil }
    return clusterManager[index]
  }

  func hasEndpoint(besides endpoint: Endpoint?, in cluster: ClusterIndex?, of own: ServingState) -> Bool {
    cluster.flatMap { clusterState($0, of: own) }?.balancer.hasHealthyEndpoint(besides: endpoint, at: loop.now) == true
  }

  // MARK: Listeners

  /// Listens at `address`; returns it with the port the kernel chose.
  func open(
    _ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer
  ) throws(SystemError) -> SocketAddress {
    guard case .names(let workload) = listener.kind else {
      return try listeners.open(listener, at: address, balance: balance, on: self)
    }
    try dns.open(listener, for: workload, at: address, on: self)
    return address
  }

  func close(_ listener: ProxyListener) {
    dns.close(listener)
    guard let port = listeners.close(listener) else { return }
    connections.drain(at: port)
    if connections.isDraining || state.endings.spares(listener) { return }
    // Close the remaining connections of a removed listener after a while (Istio, `drainDuration`).
    let limit: Duration = state.snapshot.settings.proxy.drain ?? ProxyLimits.drainOfListener
    loop.schedule(after: limit) { [self] in connections.close { $0.port === port } }
  }

  /// No new connections; idle ones end now, busy ones after their request.
  func drain() {
    connections.beginDraining()
    for listener in listeners.all + dns.listeners { close(listener) }
  }

  /// Ends everything at once.
  func shutDown() {
    drain()
    group.leave()
    connections.close { _ in true }
    for connection in upstreams.removeAll() { connection.close() }
    for connection in http2Upstreams.removeAll() { connection.shutDown() }
    dns.closeConnections()
    upstreams.closeCarriers()
    filters.shutDown()
    turnEnded()
  }

  func addDate(to headers: inout HeaderBlock) {
    if !headers.contains(.date), let line = clock.now { headers.add(line) }
  }

  // MARK: Connections

  func accepted(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    let local = port.isOnAnyAddress ? socket.localAddress ?? port.address : port.address
    // Clients of an outbound port act with its workload's identity, so only programs on this host may use it.
    if port.lendsIdentity, !port.isCapturedOutbound, !Self.isOfThisHost(peer, connectedTo: local) {
      counters.connectionsRefused += 1
      return
    }
    if port.users != nil, !listeners.userCheck.admits(socket, from: peer, connectedTo: local, on: port, in: state) {
      counters.connectionsRefused += 1
      return
    }
    counters.connectionsAccepted += 1
    port.keepAlive?.apply(to: socket.descriptor)
    if port.isPlainHTTP {
      let caller = DownstreamConnectionInfo(peer, connectedTo: local, isTLS: false, on: port)
      serveHTTP(ByteStream(socket), from: caller)
    } else if port.isCapturedOutbound {
      CapturedOutbound(worker: self).serve(socket, from: peer, on: port)
    } else if port.isCapturedInbound {
      CapturedInbound(worker: self).serve(socket, from: peer, on: port)
    } else {
      let connection = AcceptedConnection(socket, from: peer, connectedTo: local, on: port, worker: self)
      add(connection)
      connection.open()
    }
  }

  /// Serves a connection as HTTP. The version comes from ALPN, or else from the first bytes.
  ///
  /// - Parameter received: the bytes already read from the stream. They must fit into one read buffer.
  func serveHTTP(
    _ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, received: [UInt8] = [], isFiltered: Bool = false
  ) {
    if state.filters != nil, !isFiltered, let filters = SelectedFilters(forHTTPOf: caller, in: state) {
      return FilteredHTTPConnection(stream, from: caller, received: received, filters, self).open()
    }
    // Use ALPN only if nothing has been read yet. Otherwise the received bytes determine the protocol.
    if received.isEmpty, stream.applicationProtocol == "h2" {
      let connection = HTTP2DownstreamConnection(from: caller, worker: self)
      add(connection)
      return connection.open(stream, received: UnsafeBufferPointer(start: nil, count: 0))
    }
    let connection = HTTP1Downstream(stream, from: caller, worker: self)
    add(connection)
    connection.open(received: received)
  }

  /// Serves a connection that is opaque TCP, or whose protocol must be detected from its first bytes.
  ///
  /// - Parameter received: the bytes already read from the stream.
  func forward(
    _ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, for routeInput: TCPRouteInput, received: [UInt8] = []
  ) {
    let end = SocketEnd(stream, early: received, address: caller.address, loop: loop)
    let forwarding = TCPForwarding(end, from: caller, for: routeInput, worker: self)
    do throws(SystemError) {
      try end.open()
    } catch {
      return end.close(abortively: true)
    }
    forwarding.open()
  }

  /// Whether a peer is a program of this host: it has a loopback address, or the one it connected to, or a Unix socket.
  static func isOfThisHost(_ peer: SocketAddress, connectedTo local: SocketAddress?) -> Bool {
    guard let address = peer.ip else { return true }
    return address.isLoopback || address == local?.ip
  }

  func add(_ connection: any ClientConnection) {
    if connections.add(connection, within: shared.overload) { shedder.noteCrowding(from: connection.countedSource) }
  }

  func remove(_ connection: any ClientConnection) { connections.remove(connection, within: shared.overload) }

  func noteHandshakeFailure(_ reason: String) { counters.lastHandshakeFailure = reason }

  // MARK: The end of the turn

  /// Goes on with a request that waited for a connection.
  func tryNextTurn(_ exchange: Exchange) {
    turnEndWork.add(woken: exchange)
    askForTurnEnd()
  }

  /// Lets others run before a client's next pipelined requests.
  func resumeNextTurn(_ connection: any ClientConnection) {
    turnEndWork.add(resumed: connection)
    askForTurnEnd()
  }

  func askForTurnEnd() {
    if turnEndWork.schedule() { loop.atEndOfTurn(self) }
  }

  func turnEnded() {
    turnEndWork.begin()
    accessLogs.flush()
    audit.flush()
    // Resume the woken requests before new ones, which would otherwise take the connections they waited for.
    for (exchange, serial) in turnEndWork.takeWoken() where exchange.queuePosition.isWoken && exchange.serial == serial {
      exchange.endWaiting()
      exchange.client?.flush()
    }
    for connection in turnEndWork.takeResumed() { connection.process() }
  }
}
