import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// One thread of the data plane, with its listeners, connections, pools, load balancers and counters.
///
/// Only this worker's thread uses its properties. Some of them refer to objects that all workers share: the immutable `state`,
/// `resolver`, `sharedLogins`, `peerTable`, `portOwners`, and those marked as shared. An ordinary request takes no lock; see
/// ARCHITECTURE.md, Threads, for exceptions.
///
/// Never hold a weak reference to a worker. A weak reference gives the object a side table, and every later retain and release
/// then takes the slow path. Timers may hold a worker strongly, because the event loop drops its timers when it stops.
final class Worker: TurnHandler {
  let loop: EventLoop
  let index: Int
  private(set) var state: ServingState
  let resolver: Resolver

  private(set) var ports: [ProxyListener: ListeningPort] = [:]
  private var names: [ProxyListener: NameServer] = [:]
  /// Made with the first UDP port or flow.
  private(set) var udpIfUsed: UDPFlows?
  private var synQueues: [ProxyListener: SYNQueueReader] = [:]
  /// Shared by all workers.
  let deferredAccepts: DeferredAccepts
  var nameTables = NameTables()
  let nameForwarder = NameForwarder()
  var nameConnections: [ObjectIdentifier: NameConnection] = [:]
  private var connections: [ObjectIdentifier: any ClientConnection] = [:]
  /// Shared by all workers.
  let overload: OverloadManager
  private(set) lazy var shedder = LoadShedder(of: self)
  private lazy var userCheck = PortUserCheck()
  private var resumed: [any ClientConnection] = []
  private var woken: [(exchange: Exchange, request: UInt64)] = []
  private(set) var isDraining = false

  var readBuffers = ReadBufferPool(bytes: ProxyLimits.readBufferBytes, kept: ProxyLimits.pooledReadBuffers)
  /// The large read buffers for responses, which are forwarded as soon as they are read.
  var bulkBuffers = ReadBufferPool(bytes: ProxyLimits.bulkBufferBytes, kept: ProxyLimits.pooledBulkBuffers)
  var frameBuffers = ReadBufferPool(bytes: ProxyLimits.framesPerRead, kept: 1)
  let idleSweep: IdleSweep
  /// Where opaque bytes pass through, between one read and the writes that follow it.
  let relayScratch = UnsafeMutableRawBufferPointer.allocate(byteCount: ProxyLimits.relayReadBytes, alignment: 16)
  var pipes = SplicePipePool()
  let upstreams = UpstreamPool()
  var http2Upstreams = HTTP2UpstreamPool()
  let clusterManager = ClusterManager()
  var connectionQueues = ConnectionQueues()
  var mirrors = MirrorBudget()
  var telemetry: RequestTelemetry
  var intendedServices = IntendedServices()
  var dryRuns = DryRunTelemetry()
  private(set) lazy var audit = AuditTrail(of: self)
  var kept = KeptRequests()
  var refusalCounts = RefusalCounts()
  var counters = ProxyCounters()
  var responseCounts = ResponseCounts()
  var random: SeededGenerator
  var tokens = TokenVerifier()
  var sharedLogins: SharedLoginState?
  var peerTable: PeerTable?
  var portOwners: RemotePortOwners?
  private(set) var logins: WorkerLogins?
  var loginCaches: WorkerLogins {
    let caches: WorkerLogins = logins ?? WorkerLogins(sharedLogins ?? SharedLoginState())
    logins = caches
    return caches
  }
  var servedRoutes = ServedRoutes()
  let inboundRequest = InboundRequest()
  var hostAddresses = HostAddresses()
  /// The open tunnels for TLS that an application on another node terminates.
  var carriers: [ObjectIdentifier: TLSCarrier] = [:]
  /// Shared by all workers.
  private let budgets: RateLimitBudgets
  private(set) lazy var rateLimiter = RateLimiter(of: self, budgets)
  private(set) lazy var accessLogs = AccessLogs(of: self)
  private var isTurnEndAsked = false
  private var clock = HTTPDate()
  private(set) lazy var serviceCalls = ServiceCalls(of: self)
  private(set) lazy var exports = Exports(of: self)
  private(set) lazy var filters = WorkerFilters(of: self)

  var calls: CallRecorder { CallRecorder(worker: self) }
  var refusals: RefusalRecorder { RefusalRecorder(worker: self) }
  var spans: SpanFactory { SpanFactory(worker: self) }
  var connector: UpstreamConnector { UpstreamConnector(worker: self) }
  var udp: UDPFlows {
    let flows = udpIfUsed ?? UDPFlows(of: self)
    udpIfUsed = flows
    return flows
  }

  init(
    loop: EventLoop, index: Int, state: ServingState, resolver: Resolver, overload: OverloadManager, budgets: RateLimitBudgets,
    deferredAccepts: DeferredAccepts, seed: UInt64
  ) {
    self.deferredAccepts = deferredAccepts
    self.budgets = budgets
    self.loop = loop
    idleSweep = IdleSweep(on: loop)
    self.overload = overload
    self.index = index
    self.state = state
    self.resolver = resolver
    random = SeededGenerator(seed: seed)
    telemetry = RequestTelemetry(seed: random.next())
  }

  deinit { relayScratch.deallocate() }

  /// The workers of this node, by index.
  private var peers: [LoopBound<Worker>] = []
  func meet(_ workers: [LoopBound<Worker>]) {
    peers = workers
    upstreams.capacity = state.options.overload.idleUpstreams(workers: workers.count)
  }
  var workerCount: Int { max(1, peers.count) }
  func peer(_ index: Int) -> LoopBound<Worker>? { peers.indices.contains(index) ? peers[index] : nil }

  // MARK: State

  /// Serves `state` from now on. Requests in flight finish on the state they began with.
  func install(_ new: ServingState) {
    accessLogs.prepare(for: new)
    exports.prepare(for: new)
    let old = state
    let known = state.knownNodes
    state = new
    connector.retireConnections(of: clusterManager.install(new.snapshot, new.loads), after: old)
    connectionQueues.removeEmpty()
    telemetry.install(new)
    dryRuns.install(new)
    filters.install(new)
    kept.forgetUsual()
    for port in ports.values { port.resolve(in: new) }
    // Connections can outlive the listener that accepted them.
    for connection in connections.values where connection.caller.port.isDraining { connection.caller.port.resolve(in: new) }
    if old.portUsers == nil, new.portUsers != nil {
      for connection in Array(connections.values) where userCheck.isForeign(connection.caller, in: new) { connection.close() }
    }
    for connection in connections.values { connection.adopt(new) }
    if !connections.isEmpty, new.policyNumber != old.policyNumber || new.snapshot.revision != old.snapshot.revision {
      // Check again later: requests that were skipped because a response seemed imminent should have it by then.
      loop.schedule(after: ProxyLimits.answerSoon) { [self] in for connection in connections.values { connection.adopt(state) }
      }
    }
    if let nodes = new.knownNodes, nodes != known { endConnections(ofAllBut: nodes) }
    if case let moved = new.endings.movedAddresses(since: old.endings), !moved.isEmpty { endConnections(toMoved: moved) }
    if old.foreign != nil { ForeignAdmission.recheck(on: self, after: old) }
    guard new.unreachedPeers != old.unreachedPeers else { return }
    for connection in http2Upstreams.all { connection.followPeer() }
    for connection in Array(connections.values) where connection.caller.port.isMeshInbound {
      (connection as? HTTP2DownstreamConnection)?.followPeer()
    }
  }

  /// A call that waited may hold an older state, whose cluster indices differ. Each attempt looks the cluster up again, since the
  /// old balancer of a recreated cluster gets no endpoint updates.
  @inline(__always) func clusterState(_ cluster: ClusterIndex, of own: ServingState) -> UpstreamClusterState? {
    guard let index = own === state ? cluster : clusterManager.index(of: cluster, in: own.snapshot) else { return nil }
    return clusterManager[index]
  }

  func hasEndpoint(besides endpoint: Endpoint?, in cluster: ClusterIndex?, of own: ServingState) -> Bool {
    cluster.flatMap { clusterState($0, of: own) }?.balancer.hasHealthyEndpoint(besides: endpoint, at: loop.now) == true
  }

  /// Listens at `address`; returns it with the port the kernel chose.
  func open(
    _ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer
  ) throws(SystemError) -> SocketAddress {
    if case .names(let workload) = listener.kind {
      names[listener] = try NameServer(for: workload, at: address, self)
      return address
    }
    if listener.isUDP {
      let datagrams = try UDPListener(listener, at: address, balance: balance, self)
      udp.listeners[listener] = datagrams
      ports[listener] = datagrams.port
      datagrams.port.resolve(in: state)
      return datagrams.port.address
    }
    let socket = try Listener(on: address, reusePort: true)
    let bound = socket.address
    let port = ListeningPort(socket, at: bound, for: listener, balance: balance, worker: self)
    ports[listener] = port
    port.resolve(in: state)
    try port.open()
    synQueues[listener] = SYNQueueReader(of: port, on: self)
    return port.address
  }

  /// Registers a listener without a socket, so that this worker can receive connections that other workers accept.
  func share(_ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer) {
    guard ports[listener] == nil else { return }
    let port = ListeningPort(nil, at: address, for: listener, balance: balance, worker: self)
    ports[listener] = port
    port.resolve(in: state)
    synQueues[listener] = SYNQueueReader(of: port, on: self)
  }

  func close(_ listener: ProxyListener) {
    synQueues.removeValue(forKey: listener)?.close()
    names.removeValue(forKey: listener)?.close()
    udpIfUsed?.listeners.removeValue(forKey: listener)?.close()
    guard let port = ports.removeValue(forKey: listener) else { return }
    port.drain()
    for connection in connections.values where connection.caller.port === port {
      connection.drain()
    }
    if isDraining || state.endings.spares(listener) { return }
    endConnections(of: port, after: state.snapshot.settings.proxy.drain ?? ProxyLimits.drainOfListener)
  }

  /// Closes the remaining connections of a removed listener after `limit` (Istio, `drainDuration`).
  private func endConnections(of port: ListeningPort, after limit: Duration) {
    loop.schedule(after: limit) { [self] in
      for connection in Array(self.connections.values) where connection.caller.port === port { connection.close() }
    }
  }

  /// No new connections; idle ones end now, busy ones after their request.
  func drain() {
    isDraining = true
    for listener in Array(ports.keys) + Array(names.keys) { close(listener) }
  }

  /// Whether passing a call from `port` through to this address would hang at a virtual address or loop for ever. This node's
  /// gateway is exempt: it has its own routes, so workloads call it like any server.
  func reachesNoServer(at address: SocketAddress, from port: ListeningPort) -> Bool {
    if port.isCapturedOutbound, address.ip?.isVirtual == true { return true }
    if port.isInContainer, let ip = address.ip?.unmapped, ip.isLoopback || ip.isUnspecified,
      PrivateNetwork.Port.all.contains(address.port ?? 0)
    {
      return true
    }
    return ports.values.contains { own in
      own.address.port == address.port && (own.address.ip == address.ip || own.isOnAnyAddress)
        && (port.isGateway || !own.isGateway) && own.isUDP == port.isUDP
    }
  }

  /// The destination of a `run --forward` port. Programs that honour `http_proxy` send requests for that port's address to the
  /// proxy, which must route them to the forwarded service.
  func forwardTarget(at address: IPAddress, port: UInt16) -> DownstreamConnectionInfo.Destination? {
    for open in ports.values where open.address.port == port {
      guard let target = open.listener.kind.forwardTarget(listeningAt: open.address, calledAt: address) else { continue }
      return DownstreamConnectionInfo.Destination(host: target.host, port: target.port)
    }
    return nil
  }

  /// Ends everything at once.
  func shutDown() {
    drain()
    peers = []
    for connection in Array(connections.values) { connection.close() }
    for connection in upstreams.removeAll() { connection.close() }
    for connection in http2Upstreams.removeAll() { connection.shutDown() }
    for connection in Array(nameConnections.values) { connection.close() }
    for carrier in Array(carriers.values) { carrier.close() }
    filters.shutDown()
    turnEnded()
  }

  func addDate(to headers: inout HeaderBlock) {
    if !headers.contains(.date), let line = clock.now { headers.add(line) }
  }

  // MARK: Connections

  func accepted(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard shedder.admits(peer, descriptor: socket.descriptor) else { return }
    let local = port.isOnAnyAddress ? socket.localAddress ?? port.address : port.address
    // Clients of an outbound port act with its workload's identity, so only programs on this host may use it.
    if port.lendsIdentity, !port.isCapturedOutbound, !Self.isOfThisHost(peer, connectedTo: local) {
      counters.connectionsRefused += 1
      return
    }
    if port.users != nil, !userCheck.admits(socket, from: peer, connectedTo: local, on: port, in: state) {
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
  /// - Parameter received: bytes that were read from it already, at most a read buffer's.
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
  /// - Parameter received: bytes that were read from it already.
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
    connections[ObjectIdentifier(connection)] = connection
    connection.caller.port.began()
    // UDP flows have a separate limit: their source can be spoofed, and must not use up a client's connection quota.
    if !connection.isFlow { overload.began(from: connection.caller.address.ip) }
  }

  func remove(_ connection: any ClientConnection) {
    guard connections.removeValue(forKey: ObjectIdentifier(connection)) != nil else { return }
    connection.caller.port.ended()
    if !connection.isFlow { overload.ended(from: connection.caller.address.ip) }
  }

  var clientConnections: some Sequence<any ClientConnection> { connections.values }

  var openConnections: Int { connections.count }

  /// Goes on with a request that waited for a connection.
  func tryNextTurn(_ exchange: Exchange) {
    woken.append((exchange, exchange.serial))
    askForTurnEnd()
  }

  /// Lets others run before a client's next pipelined requests.
  func resumeNextTurn(_ connection: any ClientConnection) {
    resumed.append(connection)
    askForTurnEnd()
  }

  func noteHandshakeFailure(_ reason: String) { counters.lastHandshakeFailure = reason }

  func askForTurnEnd() {
    guard !isTurnEndAsked else { return }
    isTurnEndAsked = true
    loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isTurnEndAsked = false
    accessLogs.flush()
    audit.flush()
    // Resume the woken requests before new ones, which would otherwise take the connections they waited for.
    let exchanges = woken
    woken = []
    for (exchange, request) in exchanges where exchange.queuePosition.isWoken && exchange.serial == request {
      exchange.endWaiting()
      exchange.client?.flush()
    }
    let connections = resumed
    resumed = []
    for connection in connections { connection.process() }
  }
}
