import CLinux
import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// An accepted connection whose protocol is not known yet. It reads a required PROXY header, inspects the ClientHello if TLS may
/// pass through, performs the handshake, and hands the connection to its protocol's handler.
final class AcceptedConnection: ClientConnection, EventHandler, TimerHandler, StepHandler {
  private enum Phase { case proxyHeader, hello, handshake, reflecting, done }

  private(set) var caller: DownstreamConnectionInfo
  private let worker: Worker
  private let port: ListeningPort
  /// When the client connected, moved on by the time for which its handshake has waited for the node.
  private var clientsTimeBegan: Instant
  private var awaitsStepSince: Instant?
  private let state: ServingState
  private var phase = Phase.handshake
  /// The plain socket, until TLS begins and `stream` takes it over.
  private var socket: Socket?
  private var stream: ByteStream?
  private var registration: Registration?
  private var timer = TimerToken.none
  private var hasClientEnded: Bool = false
  /// At the mesh port: the server name of the endpoint that a gateway (`AutoPassthrough`) or a border has chosen.
  private var chosenEndpoint: [UInt8]?
  /// The trust domain of the site from which a border has brought the connection.
  private var siteDomain: [UInt8]?

  init(
    _ socket: consuming Socket, from peer: SocketAddress, connectedTo local: SocketAddress, on port: ListeningPort,
    worker: Worker
  ) {
    self.socket = consume socket
    self.worker = worker
    self.port = port
    clientsTimeBegan = worker.loop.now
    state = worker.state
    caller = DownstreamConnectionInfo(peer, connectedTo: local, isTLS: false, on: port)
  }

  /// The gateway servers of this port; nil for any other kind of port.
  private var servers: GatewayPort? {
    guard case .gateway(let number, let bind) = port.listener.kind else { return nil }
    return state.tls.gateways[GatewayBinding(port: number, bind: bind)]
  }

  func open() {
    guard let descriptor = socket?.descriptor else { return }
    if servers?.expectsProxyProtocol == true || port.isMeshInbound {
      phase = .proxyHeader
      process()
    } else {
      afterProxyHeader()
    }
    // At a plain TCP port, the connection already has its next owner.
    guard phase != .done else { return }
    timer = worker.loop.schedule(after: state.options.handshakeTimeout, self)
    registration = try? worker.loop.register(descriptor, self)
    if registration == nil { close() }
  }

  func ready(_ readiness: Readiness) {
    if readiness.contains(.peerClosed) { hasClientEnded = true }
    process()
  }

  func resumeStep() { process() }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    if phase == .reflecting { return close() }
    fail("no handshake within \(state.options.handshakeTimeout)")
  }

  func process() {
    switch phase {
    case .proxyHeader: readProxyHeader()
    case .hello: readHello()
    case .handshake: shakeHands()
    case .reflecting, .done: break
    }
  }

  // MARK: PROXY header

  private func readProxyHeader() {
    guard let descriptor = socket?.descriptor else { return }
    // A byte count, or a negated `errno`.
    var peekResult = 0
    let bytes = [UInt8](unsafeUninitializedCapacity: ProxyProtocol.headerBytesMax) { buffer, count in
      peekResult = cl_peek(descriptor, buffer.baseAddress, buffer.count)
      count = max(0, peekResult)
    }
    guard peekResult > 0 else {
      if peekResult == -Int(EAGAIN) { return }
      // On the mesh port, a connection that closes without data is another node's reachability probe, not an error.
      if port.isMeshInbound { return close() }
      return fail("the client ended before its PROXY header")
    }
    let isOptional = port.isMeshInbound || servers?.admitsWithoutProxyHeader == true
    switch ProxyProtocol.read(bytes.span) {
    case .needMore: return
    case .malformed where isOptional && !ProxyProtocol.hasSignature(bytes.span): afterProxyHeader()
    case .malformed: fail("no valid PROXY header")
    case .complete(let header, let count):
      guard take(count, from: descriptor) else { return fail("the PROXY header cannot be read") }
      if port.isMeshInbound {
        // The PROXY header is unauthenticated, so it may select no more than SNI could, and its addresses are ignored.
        return serve(MeshPortPurpose(authority: ProxyProtocol.authority(namedBy: bytes[..<count]) ?? []))
      }
      if let (source, destination) = header.ends, let from = SocketAddress(source), let to = SocketAddress(destination) {
        // From here on the connection counts against the client's address, and no longer against the load balancer's.
        worker.remove(self)
        caller = DownstreamConnectionInfo(from, connectedTo: to, isTLS: false, on: port)
        worker.add(self)
      }
      afterProxyHeader()
    }
  }

  private func serve(_ purpose: MeshPortPurpose) {
    switch purpose {
    case .workload(let name): chosenEndpoint = name
    case .workloadForSite(let name, let domain):
      chosenEndpoint = name
      siteDomain = domain
    case .reflection: return reflect()
    case .border:
      guard let crossing = state.foreign?.crossing else { return close() }
      end()
      if let socket = socket.take() { crossing.serveNode(socket.release()) }
      return
    }
    beginTLS(chosenEndpoint.flatMap(state.tls.inbound(named:)), missing: "the PROXY header names no workload here")
  }

  /// Sends the client its observed address, and connects to the mesh port there to show whether it leads back to the client.
  private func reflect() {
    guard let descriptor = socket?.descriptor, let ip = caller.address.ip?.unmapped, let number = caller.localAddress.port
    else {
      return close()
    }
    phase = .reflecting
    _ = Array("\(ip)\n".utf8).withUnsafeBytes { Socket.write(descriptor, $0) }
    stream = try? ByteStream(worker.shedder.budgeted(Socket.connect(to: .ip(ip, port: number))))
  }

  /// Consumes exactly the bytes that were peeked.
  private func take(_ count: Int, from descriptor: Int32) -> Bool {
    var bytes = [UInt8](repeating: 0, count: count)
    return bytes.withUnsafeMutableBytes { Socket.read(descriptor, into: $0) } == .bytes(count)
  }

  private func afterProxyHeader() {
    switch port.listener.kind {
    case .meshInbound:
      beginTLS(
        state.tls.inbound, missing: "no workload of this node has a certificate yet",
        unnamed: state.tls.unnamedInbound(at: caller.localAddress.ip))
    case .forward(_, let host, let number): forward(host, number)
    case .outbound: serveHTTP()
    case .captured, .capturedInbound, .names, .udpGateway: close()
    case .sidecar: serveSidecarListener()
    case .gateway:
      guard let servers else { return close() }
      if !servers.isTLS { return servePlain(servers) }
      guard servers.hasPassthrough || state.challenges?.needsClientHello == true else {
        return beginTLS(servers.context, missing: "no server has a certificate")
      }
      phase = .hello
      readHello()
    }
  }

  private func servePlain(_ servers: GatewayPort) {
    guard let first = servers.listeners.first, state.snapshot.gateways.indices.contains(first) else { return close() }
    guard case .tcp(let routes) = state.snapshot.gateways[first].role else { return serveHTTP() }
    let address = caller.localAddress.ip?.unmapped.bytes ?? []
    serve(TCPRouter.route(routes, address: address, random: &worker.random), serverName: nil)
  }

  /// Serves a connection on a listener that a Sidecar defines. If the listener has TLS, this runs again after the handshake.
  private func serveSidecarListener() {
    guard let own = port.own else { return close() }
    switch own.role {
    case .proxy, .http: serveHTTP()
    case .tcp(_, let host): forward(host, own.port)
    case .tls: forward("", own.port)
    case .inbound(let speaks, _, let tls):
      if port.demandsMutualTLS {
        worker.refusals.count(.mutualTLSRequired, "closed at port \(own.port)", from: caller, in: state)
        return fail("a PeerAuthentication demands mutual TLS on port \(own.port)")
      }
      let needsHandshake: Bool = tls != nil && stream == nil
      if needsHandshake {
        return beginTLS(
          state.tls.gatewayContexts.workloads[port.listener.kind], missing: "the Sidecar's `tls` has no certificate")
      }
      if speaks.isHTTP, speaks != .auto { return serveHTTP() }
      guard let target = state.ownTarget(of: port) else { return close() }
      forward(
        TCPRouteInput(way: .inbound(target), request: TCPRequest(host: [], port: own.port), source: nil, sourceLocal: nil))
    }
  }

  // MARK: TLS

  private func readHello() {
    guard let descriptor = socket?.descriptor, let servers else { return }
    switch TLSInspector.read(descriptor) {
    case .needMore: return
    case .complete(let hello):
      if let context = state.challenges?.context(for: hello, at: port, in: state.snapshot) {
        return beginTLS(context, missing: "the connection has ended")
      }
      guard servers.hasPassthrough else { return beginTLS(servers.context, missing: "no server has a certificate") }
      guard let (index, cluster) = AutoPassthrough.route(hello, at: servers, in: state.snapshot) else {
        return chooseServer(hello.serverName, servers)
      }
      enter(server: index)
      serve(.forward(cluster, nil), serverName: hello.serverName, isAutoPassthrough: true)
    case .notTLS, .malformed, nil: fail("no valid ClientHello")
    }
  }

  private func chooseServer(_ name: [UInt8], _ servers: GatewayPort) {
    guard let index = servers.listener(for: name, in: state.snapshot) else { return fail("no server for the name asked for") }
    switch state.snapshot.gateways[index].role {
    case .passthrough(let routes):
      enter(server: index)
      let address = caller.localAddress.ip?.unmapped.bytes ?? []
      serve(TCPRouter.route(routes, serverName: name, address: address, random: &worker.random), serverName: name)
    case .autoPassthrough:
      enter(server: index)
      serve(.noRoute, serverName: name)
    default: beginTLS(servers.context, missing: "no server has a certificate")
    }
  }

  /// Serves the connection with a gateway server that does not terminate TLS.
  private func enter(server index: Int) {
    caller = DownstreamConnectionInfo(
      caller.address, connectedTo: caller.localAddress, isTLS: false, on: port, server: state.snapshot.gateways[index].server)
  }

  private func beginTLS(_ context: TLSContext?, missing reason: String, unnamed: TLSContext? = nil) {
    guard let context, let socket = socket.take() else { return fail(reason) }
    phase = .handshake
    do throws(TLSError) {
      stream = try ByteStream(socket, context, unnamed: unnamed)
    } catch {
      return fail(error.description)
    }
    shakeHands()
  }

  private func shakeHands() {
    guard let hasBegun = stream?.tls?.hasBegun else { return }
    guard worker.loop.mayStep(self, in: port.lane(for: hasBegun ? .begunHandshakes : .newHandshakes)) else {
      // A client that has ended before it got an answer cannot finish the handshake, so spare the work.
      if hasClientEnded, !hasBegun { return fail("the client ended before its handshake began") }
      awaitsStepSince = awaitsStepSince ?? worker.loop.now
      return
    }
    if let since = awaitsStepSince.take() { clientsTimeBegan = clientsTimeBegan + (worker.loop.now - since) }
    guard let result = stream?.handshake() else { return }
    switch result {
    case .wouldBlock: return
    // A load balancer's health probe closes without sending anything.
    case .failed(let error):
      if case .tls(let fault, _) = ProxyError.ConnectFailure(error), fault != .other { countHandshake(failedBy: fault.cause) }
      fail(error.description)
    case .done:
      countHandshake(failedBy: nil)
      worker.counters.shookHands(resumed: stream?.isResumed)
      serveTLS()
    }
  }

  /// Counts a gateway's handshake, as a success if `cause` is nil. For the mesh port, the caller's node counts it instead.
  private func countHandshake(failedBy cause: CallCause?) {
    guard port.isGateway, state.snapshot.localWorkloads.indices.contains(port.localWorkload) else { return }
    let hop = Hop(
      reporter: .destination, isSecure: false, destination: state.snapshot.localWorkloads[port.localWorkload].workload)
    let flow = worker.telemetry.flow(hop, state)
    let number = caller.localAddress.port ?? 0
    let result = CallResult(.handshake, cause: cause)
    worker.telemetry.ledger.count(flow, result, nanoseconds: 0, at: worker.loop.now, wayKey: UInt64(number)) {
      var way = CallPath()
      way.route = "port \(number)"
      return way
    }
  }

  // MARK: Destination

  /// Notes what the handshake has proved about the client, and hands the connection to the handler for its kind of port.
  private func serveTLS() {
    guard port.isMeshInbound || stream?.tls?.isPeerForeign != true else {
      return fail("other trust domains may call exported services only")
    }
    if port.isOwn {
      let secured = DownstreamConnectionInfo(caller.address, connectedTo: caller.localAddress, isTLS: true, on: port)
      secured.tls = stream?.tls
      secured.certificate = stream?.clientCertificate
      caller = secured
      return serveSidecarListener()
    }
    guard case .gateway = port.listener.kind else { return serveMesh() }
    // An ACME challenge (TLS-ALPN-01) is complete with the handshake.
    if state.challenges?.isOwn(stream?.tlsContext) == true { return close() }
    guard let context = stream?.tlsContext, let index = state.tls.listenerByContext[ObjectIdentifier(context)],
      state.snapshot.gateways.indices.contains(index)
    else { return fail("no server for the name asked for") }
    let listener = state.snapshot.gateways[index]
    let secured = DownstreamConnectionInfo(
      caller.address, connectedTo: caller.localAddress, isTLS: true, on: port, server: listener.server)
    secured.tls = stream?.tls
    secured.certificate = stream?.clientCertificate
    if secured.certificate != nil { secured.gatewayClient = stream?.meshPeer.map { PeerIdentity($0.identity) } }
    if state.manager(of: secured).defaults.headers.certificateDetails.chain {
      secured.certificateIssuers = stream?.clientIssuers ?? []
    }
    caller = secured
    if case .tls(_, let routes) = listener.role {
      let address = caller.localAddress.ip?.unmapped.bytes ?? []
      return serve(TCPRouter.route(routes, address: address, random: &worker.random), serverName: stream?.serverName)
    }
    serveHTTP()
  }

  /// Serves a connection to the mesh port, whose peer must have shown a workload's identity.
  private func serveMesh() {
    guard var peer = stream?.meshPeer else { return fail("the peer showed no workload's identity") }
    if let siteDomain, !peer.isForeign || !peer.identity.trustDomain.utf8.elementsEqual(siteDomain) {
      return fail("the peer is not of the site that it has come from")
    }
    if peer.isForeign, stream?.tls.flatMap({ worker.state.foreign?.admit($0) }) != true { return fail("its site was removed") }
    if let chosenEndpoint { peer = peer.asking(for: chosenEndpoint) }
    caller = DownstreamConnectionInfo(caller.address, connectedTo: caller.localAddress, isTLS: true, on: port)
    caller.peer = peer
    caller.tls = stream?.tls
    // The kernel's timeout also ends a connection whose TCP window stays closed. So use it only with HTTP/2, where a slow reader
    // does not close that window.
    if stream?.applicationProtocol == "h2", let descriptor = stream?.descriptor { PeerKeepAlive.usual.apply(to: descriptor) }
    let isFromPassthroughGateway: Bool = chosenEndpoint != nil && siteDomain == nil
    let isOpaque: Bool = isFromPassthroughGateway || stream?.applicationProtocol == MeshProtocol.tcp
    guard isOpaque else { return serveHTTP() }
    if peer.isForeign, let refusal = ForeignAdmission.refusal(of: caller, in: worker.state) { return fail(refusal.words) }
    guard let target = state.inboundTarget(serverName: peer.serverName) else { return close() }
    forward(
      TCPRouteInput(way: .inbound(target), request: TCPRequest(host: [], port: target.port), source: nil, sourceLocal: nil))
  }

  private func forward(_ host: String, _ number: UInt16) {
    guard state.snapshot.localWorkloads.indices.contains(port.localWorkload) else { return close() }
    let address = IPAddress(host)?.unmapped.bytes ?? []
    let request = TCPRequest(host: Array(host.utf8), port: number, address: address)
    var routeInput = TCPRouteInput(
      way: .mesh, request: request, source: state.snapshot.localWorkloads[port.localWorkload].workload,
      sourceLocal: port.localWorkload)
    routeInput.table = port.own?.table
    if case .tls = port.own?.role { routeInput.isForServerName = true }
    forward(routeInput)
  }

  /// Forwards a gateway's TCP connection according to its routing result.
  private func serve(_ plan: TCPPlan, serverName: [UInt8]?, isAutoPassthrough: Bool = false) {
    guard state.snapshot.localWorkloads.indices.contains(port.localWorkload) else { return close() }
    let local = port.localWorkload
    let number = caller.localAddress.port ?? 0
    forward(
      TCPRouteInput(
        way: .decided(plan), request: TCPRequest(host: [], port: number, serverName: serverName),
        source: state.snapshot.localWorkloads[local].workload, sourceLocal: local, isAutoPassthrough: isAutoPassthrough))
  }

  private func forward(_ routeInput: TCPRouteInput) {
    guard let stream = release() else { return close() }
    worker.forward(stream, from: caller, for: routeInput)
  }

  private func serveHTTP() {
    guard let stream = release() else { return close() }
    worker.serveHTTP(stream, from: caller)
  }

  /// Hands the connection to a new owner, and finishes this object.
  private func release() -> ByteStream? {
    if let plain = socket.take() {
      end()
      return ByteStream(plain)
    }
    let given = stream.take()
    end()
    return given
  }

  // MARK: The end

  private func fail(_ reason: String) {
    worker.counters.handshakeFailures += 1
    worker.noteHandshakeFailure(reason)
    close()
  }

  private func end() {
    guard phase != .done else { return }
    phase = .done
    if timer != .none { worker.loop.cancel(timer) }
    if let registration = registration.take() { worker.loop.deregister(registration) }
    worker.remove(self)
  }

  func report(to census: inout Census) {
    guard awaitsStepSince == nil else {
      return census.add(Holding(holder: .waitingClients, use: .silent, standstill: .zero, end: close), of: caller)
    }
    census.addSilent(caller, on: socket?.descriptor ?? stream?.descriptor, since: clientsTimeBegan, end: close)
  }

  func adopt(_ state: ServingState) {}
  /// Draining does nothing, because a connection accepted before the port closed is still served.
  func drain() {}

  func close() {
    guard phase != .done else { return }
    end()
    stream?.close(orderly: false)
    stream = nil
    socket = nil
  }
}

extension SocketAddress {
  /// Converts a source or destination address from a PROXY header.
  fileprivate init?(_ end: ProxyProtocol.End) {
    guard let address = IPAddress(bytes: end.address) else { return nil }
    self = .ip(address, port: end.port)
  }
}
