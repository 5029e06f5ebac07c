import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// Detects the protocol inside a TCP connection (Istio, protocol selection).
//
// On a port that is declared as HTTP, the proxy waits for the client's first bytes, so that a request is routed before any
// server is contacted. On an undeclared port, waiting would stall protocols in which the server speaks first. So the proxy
// connects at once, and the first bytes from either side decide.
//
// On both kinds of port, the connection is served as HTTP if the client begins with an HTTP request. If the client sends
// anything else, including TLS, or the server speaks first, the bytes are relayed unchanged. A server's HTTP/2 preface does not
// count as speaking first.
//
// Known limit: if a client sends only the start of an HTTP request line and then waits for a reply, the server does not get
// those bytes, unless `protocolDetectionTimeout` is set and expires.
extension TCPForwarding {
  /// The declared protocol of the port.
  private var declaration: PortProtocol {
    switch routeInput.way {
    case .inbound(let target): target.declared
    case .mesh: table.flatMap { TCPRouter.declaration(routeInput.request, in: $0) } ?? (caller.routesByAuthority ? .auto : .tcp)
    case .decided: .tcp
    }
  }

  /// Calls the server, or detects the client's protocol first where the route depends on it.
  func begin() {
    let declaration = declaration
    if declaration == .auto {
      listenFirst()
    } else if declaration.isHTTP {
      phase = .awaiting
      timer = worker.loop.schedule(after: state.options.headerTimeout, self)
      // A CONNECT client sends nothing until it gets the response.
      guard greet() else { return close() }
      return listenFirst()
    }
    if phase == .connecting { route() }
  }

  /// Answers the CONNECT, before a byte of the connection has come; false when that cannot be written.
  func greet() -> Bool {
    client.accept()
    let greeting = client.greeting
    guard greeting.isEmpty || greeting.withUnsafeBytes({ client.write($0) }) == .bytes(greeting.count) else { return false }
    client.greetingIsOut()
    client.flush()
    return true
  }

  private func listenFirst() {
    isListening = true
    client.observer = self
    if let limit = snapshot.settings.protocolDetectionTimeout {
      detectionTimer = worker.loop.schedule(after: limit, self)
    }
    if !heard.isEmpty { inspectFirstBytes() }
    listen()
  }

  func stopListening() {
    isListening = false
    listensFor = nil
    detectionTimer.cancel(on: worker.loop)
    client.observer = nil
  }

  // MARK: Listening

  /// Reads the client's first bytes until they reveal the protocol.
  func listen() {
    let room = UnsafeMutableRawBufferPointer(rebasing: worker.buffers.relayScratch[..<HTTPInspector.requestLineBytesMax])
    while isListening {
      switch client.read(into: room) {
      case .bytes(let count):
        heard.append(contentsOf: room[..<count])
        inspectFirstBytes()
      case .wouldBlock: return
      case .endOfStream: clientEnded(abruptly: false)
      case .failed: clientEnded(abruptly: true)
      }
    }
  }

  /// The client has ended before its protocol was known.
  private func clientEnded(abruptly: Bool) {
    // The calling node aborts its tunnel when it detects HTTP. The requests then arrive separately, and are counted then.
    let isTakenBack = abruptly && heard.isEmpty && caller.port.isMeshInbound
    guard phase == .awaiting || isTakenBack else {
      // The relay will read the EOF again and forward it to the server.
      return relayUnread()
    }
    carriesHTTP = true
    if abruptly { return close() }
    _ = client.endWriting()
    finish()
  }

  private func inspectFirstBytes() {
    let heard = heard
    switch HTTPInspector(heard.span) {
    case .undecided: break
    case .http1, .http2: if let listensFor { carryRequests(to: listensFor) } else { becomeHTTP() }
    case .opaque: relayUnread()
    case .tls: inspectClientHello()
    }
  }

  /// SNI routes take precedence over the port's routes.
  private func inspectClientHello() {
    guard routeInput.way.isMesh, listensFor == nil, !caller.callsWorkload,
      let rules = table?.port(routeInput.request.port)?.serverNames,
      !rules.isEmpty
    else {
      return relayUnread()
    }
    let heard = heard
    switch ClientHello.read(heard.span) {
    case .needMore: break
    case .notTLS, .malformed: relayUnread()
    case .complete(let hello):
      routeInput.request.serverName = hello.serverName
      guard rules.contains(where: { $0.pattern.admits(hello.serverName) }), plan != nil else { return relayUnread() }
      // The connection was routed before its server name was known, and a rule matches that name. So route it again.
      isListening = false
      leaveAttempt()
      pendingRefusal = nil
      phase = .connecting
      route()
    }
  }

  /// The protocol is not HTTP: the bytes so far go to the server with all that follows.
  private func relayUnread() {
    stopListening()
    if let pendingRefusal { return refuse(pendingRefusal) }
    if phase == .awaiting {
      timer.cancel(on: worker.loop)
      phase = .connecting
      return route()
    }
    if phase == .listening, let server { startRelay(to: server) }
  }

  /// Neither side has sent enough: the connection is opaque from here on (Istio, `protocolDetectionTimeout`).
  func detectionTimedOut() {
    guard isListening else { return }
    relayUnread()
  }

  /// Called once the server is connected. A client that was waiting for that sends its first bytes only now.
  func listenToBoth(_ end: any TCPEnd) {
    phase = .listening
    guard greet() else { return close() }
    end.observer = self
    if isListening { listen() } else { listenFirst() }
    if isListening { hearServer() }
  }

  /// A server that sends first is not HTTP/1.1. An HTTP/2 server may send first, but its client does not wait for that.
  func hearServer() {
    guard isListening, answered.isEmpty, let server else { return }
    let room = worker.buffers.relayScratch
    switch server.read(into: room) {
    case .wouldBlock: return
    case .bytes(let count):
      answered = Array(room[..<count])
      if HTTP2Preface.isOfServer(answered) { return }
    case .endOfStream: break
    // A socket reports a reset only once, so the relay would later see an orderly EOF.
    case .failed:
      noteServerFailure()
      return close()
    }
    relayUnread()
  }

  /// Whether to delay a denial until the client's first bytes arrive, so that an HTTP request can get a 403.
  var mayGetRequestAfterDenial: Bool {
    isListening && pendingRefusal == nil && phase == .connecting && server == nil && !client.awaitsAnswer
  }

  /// Puts off a refusal if a silent client may yet send an HTTP request, and returns whether it has done so.
  ///
  /// An HTTP client should get a response instead of a closed connection. If the policies may allow some requests, or if they
  /// deny a port that is declared as HTTP, the client gets the whole header timeout for its first bytes. After any other refusal
  /// it gets a short time, and only if it is not waiting for an answer itself.
  func mayStillSpeakHTTP(_ refusal: Refusal) -> Bool {
    guard pendingRefusal == nil, phase == .connecting, refusal != .denied || server == nil else { return false }
    let isDeniedAtHTTPPort = refusal == .denied && listensFor?.declared.isDeclaredHTTP == true
    if refusal == .deniedUnlessHTTP || isDeniedAtHTTPPort, isListening || listensFor != nil {
      pendingRefusal = refusal
      timer = worker.loop.schedule(after: state.options.headerTimeout, self)
      // A CONNECT client sends nothing until it gets the response.
      if !greet() {
        close()
      } else if !isListening {
        listenFirst()
      }
      return true
    }
    guard isListening, !client.awaitsAnswer else { return false }
    pendingRefusal = refusal
    timer = worker.loop.schedule(after: ProxyLimits.firstBytesAfterFailure, self)
    return true
  }

  // MARK: HTTP

  /// Switches the connection to HTTP, so that each request gets its own route, policies and metrics.
  private func becomeHTTP() {
    isListening = false
    carriesHTTP = true
    client.observer = nil
    leaveAttempt()
    guard greet() else { return close() }
    let caller = innerCaller
    guard let socket = client as? SocketEnd else { return bridge(to: caller) }
    let received = heard + socket.early
    let stream = socket.handOver()
    finish()
    worker.serveHTTP(stream, from: caller, received: received)
  }

  /// The caller of the requests inside: the one that has opened the connection, with its destination.
  private var innerCaller: DownstreamConnectionInfo {
    let inner = DownstreamConnectionInfo(caller.address, connectedTo: caller.localAddress, isTLS: caller.isTLS, on: caller.port)
    inner.peer = caller.peer
    inner.tls = caller.tls
    if case .inbound(let target) = routeInput.way {
      inner.peer = caller.peer?.asking(for: state.inboundName(of: target))
    } else {
      inner.destination = DownstreamConnectionInfo.Destination(host: routeInput.request.host, port: routeInput.request.port)
    }
    inner.isInner = true
    inner.pinnedEndpoint = caller.pinnedEndpoint
    inner.callsWorkload = caller.callsWorkload
    inner.routesByAuthority = caller.routesByAuthority
    inner.ownAddress = caller.ownAddress
    inner.portOwner = caller.portOwner
    inner.sourceKey = routeInput.source.map { Array(snapshot.workloads[$0].key.utf8) }
    return inner
  }

  /// Serves HTTP that is tunnelled in an HTTP/2 stream, by bridging the stream to the HTTP server with a socket pair.
  private func bridge(to caller: DownstreamConnectionInfo) {
    guard let near = connectToHTTPServer(as: caller) else { return close() }
    phase = .relaying
    server = near
    let relay = TCPRelay(client: client, server: near, worker: worker, observer: self)
    self.relay = relay
    relay.start(preamble: heard)
    heard = []
  }

  /// One end of a socket pair, at whose other end this worker serves HTTP.
  func connectToHTTPServer(as caller: DownstreamConnectionInfo) -> SocketEnd? {
    guard let pair = try? Socket.pair() else { return nil }
    let near = SocketEnd(ByteStream(Socket(adopting: pair.0)), address: caller.address, loop: worker.loop)
    let far = Socket(adopting: pair.1)
    do throws(SystemError) {
      try near.open()
    } catch {
      near.close(abortively: true)
      return nil
    }
    worker.serveHTTP(ByteStream(far), from: caller)
    return near
  }
}

extension TCPRouteInput.Way {
  fileprivate var isMesh: Bool { self == .mesh }
}
