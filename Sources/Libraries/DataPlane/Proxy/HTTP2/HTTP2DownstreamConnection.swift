import HTTP2
import HTTPCodec
import Networking
import Primitives
import Telemetry
import Traffic

/// One HTTP/2 connection from a client, or from another node: every stream is a request with an exchange of its own.
final class HTTP2DownstreamConnection: ClientConnection, TimerHandler {
  let worker: Worker
  let caller: DownstreamConnectionInfo
  let session: HTTP2Session
  private var manager: ConnectionManager
  private var carrier: HTTP2Carrier?
  /// Requests whose streams are open.
  private var requests: [HTTP2Downstream] = []
  /// Finished request objects, kept for reuse.
  private var spare: [HTTP2Downstream] = []
  private var timer = TimerToken.none
  private var timerAt = Instant.distantFuture
  private var idleSince: Instant
  private(set) var heardAt: Instant
  /// Set for a connection from another node of this site.
  private var callerWatch: CallerWatch?
  /// `callerWatch` has stopped for lack of requests, and the next request restarts it.
  private var isWatchResting: Bool = false

  init(from caller: DownstreamConnectionInfo, worker: Worker) {
    self.worker = worker
    self.caller = caller
    caller.isHTTP2 = true
    manager = worker.state.manager(of: caller)
    let options = worker.state.requestOptions(at: caller.port, by: manager)
    session = HTTP2Session(.server, limits: Self.limits(for: caller, by: manager), options: options)
    idleSince = worker.loop.now
    heardAt = idleSince
  }

  private static func limits(for caller: DownstreamConnectionInfo, by manager: ConnectionManager) -> HTTP2Limits {
    var limits = manager.http2Limits(isMesh: caller.port.isMeshInbound)
    if caller.peer?.isForeign == true {
      limits.streamWindow = ProxyLimits.streamWindowOfSite
      limits.limitsFlight = true
    }
    return limits
  }

  /// Takes over a connection on which the client speaks HTTP/2; `received` are its first bytes, the preface included.
  func open(_ stream: consuming ByteStream, received: UnsafeBufferPointer<UInt8>) {
    session.events = self
    let carrier = HTTP2Carrier(stream, session, for: self, isMesh: caller.port.isMeshInbound, worker: worker)
    self.carrier = carrier
    carrier.whenClosed = { [self] in
      self.carrier = nil
      worker.remove(self)
    }
    do throws(SystemError) {
      try carrier.open()
    } catch {
      return close()
    }
    worker.counters.http2Connections += 1
    schedule(manager.idleTimeout)
    carrier.receive(received)
    carrier.ready(.readable)
    if caller.port.isDraining || worker.connections.isDraining { drain() }
  }

  func report(to census: inout Census) {
    let streams: [Holding] = requests.compactMap { $0.holding(in: census) }
    for stream in streams { census.add(stream, of: caller) }
    // A connection from another node is never ended, since a request may be in transit on it. Nor is one that services share.
    guard let carrier, !carrier.isClosed, !caller.port.isMeshInbound, streams.count == requests.count,
      streams.allSatisfy({ $0.holder == streams[0].holder })
    else { return }
    if streams.isEmpty, spare.isEmpty { return census.addSilent(caller, on: nil, since: idleSince, end: close) }
    let unsent: Int = census.unsentBytes(on: carrier.descriptor)
    let waited: Duration = census.now - idleSince
    let holder: Holder = streams.first?.holder ?? spare.last?.exchange.calledHolder ?? .waitingClients
    if streams.isEmpty, unsent <= ProxyLimits.outputLowWater {
      return census.add(Holding(holder: holder, use: .idle, standstill: waited, end: close), of: caller)
    }
    // It counts no descriptor, so that a shortage of those ends single streams.
    var whole = Holding(
      holder: holder, use: .call, standstill: streams.map(\.standstill).min() ?? waited, age: waited, files: 0,
      queuedBytes: unsent, isAnswered: unsent == 0 && streams.allSatisfy(\.isAnswered)
    ) { [self] in
      for stream in streams { stream.end() }
      if unsent > 0 { reset() } else { close() }
    }
    if unsent > 0, let sending = Socket.sending(on: carrier.descriptor) { whole.standstill = sending.timeSinceLastData }
    census.add(whole, of: caller)
  }

  var requestsUnderWay: Int { requests.count }
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange] { requests.filter { isWanted($0.exchange) }.map(\.exchange) }

  func process() { flush() }
  func flush() { lend(&carrier) { $0?.flush() } }

  func adopt(_ state: ServingState) {
    manager = state.manager(of: caller)
    session.use(state.requestOptions(at: caller.port, by: manager))
    // A session keeps the limits that it began with, so the client has to connect anew.
    if session.limits != Self.limits(for: caller, by: manager) { drain() }
    manager = state.managers?.manager(ofLastCallBy: caller) ?? manager
    for request in requests { request.exchange.adoptIfIdle(state) }
    for request in spare { request.exchange.adoptIfIdle(state) }
    // The target workload has left this node, so tell the caller now rather than failing its next request.
    if let peer = caller.peer, !peer.serverName.isEmpty, !state.serves(serverName: peer.serverName) { drain() }
  }

  func drain() {
    session.shutDown()
    watchDrain()
    flush()
  }

  /// Times out the drain, because an idle client that is not reading never acknowledges the first GOAWAY.
  private func watchDrain() {
    if caller.port.isDraining, requests.isEmpty, carrier?.isClosed == false { look(within: ProxyLimits.drainIdle) }
  }

  func close() {
    guard let carrier else { return }
    let wasOpen = !carrier.isClosed
    carrier.close()
    if wasOpen { ended() }
  }

  private func ended() {
    callerWatch.take()?.stop()
    session.connectionLost()
    if caller.login != 0 { worker.connector.retireConnections(ofLogin: caller.login) }
    timer.cancel(on: worker.loop)
    for request in spare { request.exchange.client = nil }
    spare = []
  }

  // MARK: A silent caller

  /// An open exchange that shows what is called. Any will do, since a connection between nodes leads to one port of one workload.
  var anyExchange: Exchange? { requests.first?.exchange }

  func followPeer() { callerWatch?.followPeer() }
  func watchAtNextRequest() { isWatchResting = true }

  func ping() {
    session.ping(0)
    flush()
  }

  /// Ends the connection to a caller that is lost. The kernel drops what it could not deliver.
  func reset() {
    guard let carrier, !carrier.isClosed else { return }
    carrier.reset()
    ended()
  }

  // MARK: Requests

  private func request(for stream: HTTP2Stream) -> HTTP2Downstream {
    if exchange(&isWatchResting, with: false) { callerWatch?.start() }
    let request = spare.popLast() ?? HTTP2Downstream(on: self)
    request.slot = requests.count
    requests.append(request)
    stream.owner = request
    return request
  }

  /// Called when a request's stream ends, so that the object can be reused.
  func streamEnded(_ request: HTTP2Downstream) {
    guard requests.indices.contains(request.slot), requests[request.slot] === request else { return }
    let last = requests.removeLast()
    if last !== request {
      last.slot = request.slot
      requests[request.slot] = last
    }
    if requests.isEmpty {
      idleSince = worker.loop.now
      // Re-arm the timer for the idle timeout, since it may be set for a much later stream timeout.
      if manager.isPatched, !isWatchingIdleConnection, carrier?.isClosed == false {
        isWatchingIdleConnection = true
        schedule(manager.idleTimeout)
      }
      if session.isDraining { watchDrain() }
    }
    if spare.count < ProxyLimits.spareStreams, carrier?.isClosed == false {
      spare.append(request)
    } else {
      request.exchange.client = nil
    }
  }

  // MARK: Time

  func watchForIdleStreams() {
    guard timer == .none || isWatchingIdleConnection else { return }
    isWatchingIdleConnection = false
    look(within: streamLimit(of: manager))
  }

  /// Makes sure that the timer fires within `limit`.
  func look(within limit: Duration) {
    if timer == .none || worker.loop.now + limit < timerAt { schedule(limit) }
  }

  func takeTimeouts(of manager: ConnectionManager) {
    self.manager = manager
    look(within: streamLimit(of: manager))
  }

  private func streamLimit(of manager: ConnectionManager) -> Duration {
    manager.streamIdleTimeout ?? worker.state.options.stalledTimeout
  }

  /// One timer serves two purposes. True while it is set for the connection's idle timeout, false while for the
  /// streams' timeouts.
  private var isWatchingIdleConnection = true

  private func schedule(_ delay: Duration) {
    if timer != .none { worker.loop.cancel(timer) }
    timer = worker.loop.schedule(after: delay, self)
    timerAt = worker.loop.now + delay
  }

  /// Ends the streams that have stood still for too long, or the connection if it is idle, and sets the timer
  /// for the next deadline.
  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    if requests.isEmpty { return endIfIdle() }
    let now = worker.loop.now
    var next = streamLimit(of: manager)
    for request in requests {
      if request.isAnsweredEarly {
        next = min(next, ProxyLimits.lingerPause)
        if request.hasSwallowedEnough(at: now) { request.abort(.noError) }
        // The stream timeout applies only while the response is still being sent.
        let isStillSendingResponse: Bool = request.stream?.isSwallowing == false
        guard isStillSendingResponse else { continue }
      }
      let rest = request.movedAt + (request.exchange.bodyLimit ?? streamLimit(of: request.exchange.manager)) - now
      if rest <= .zero { giveUp(request) } else { next = min(next, rest) }
    }
    isWatchingIdleConnection = false
    schedule(max(next, ProxyLimits.idleCheckMin))
    flush()
  }

  private func giveUp(_ request: HTTP2Downstream) {
    if request.exchange.phase.isIdle {
      // The response is complete, but the client is not reading it.
      request.abort()
    } else if request.exchange.manager.streamIdleTimeout != nil || request.isFull || request.exchange.bodyLimit != nil {
      request.exchange.streamIdle()
    }
  }

  private func endIfIdle() {
    var rest = idleSince + manager.idleTimeout - worker.loop.now
    if caller.port.isDraining {
      // The first GOAWAY may be queued behind a download, so the client may still send requests until all is delivered.
      rest =
        carrier?.isDelivered == true ? idleSince + ProxyLimits.drainIdle - worker.loop.now : min(rest, ProxyLimits.drainIdle)
    }
    if rest <= .zero { session.finishShutdown() }
    isWatchingIdleConnection = true
    schedule(max(rest, ProxyLimits.idleCheckMin))
    flush()
  }
}

// MARK: What the session tells

extension HTTP2DownstreamConnection: HTTP2Events {
  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    request(for: stream).begin(stream, ends: ends)
  }

  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {
    request(for: stream).refuse(stream, error)
  }

  private func request(of stream: HTTP2Stream) -> HTTP2Downstream? {
    stream.owner.map { unsafeDowncast($0, to: HTTP2Downstream.self) }
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    request(of: stream)?.receive(bytes)
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    request(of: stream)?.requestEnded(trailers: hasTrailers ? stream.trailers : nil)
  }

  func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session) {
    guard let request = request(of: stream) else { return }
    request.closed(end)
    streamEnded(request)
  }

  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) { request(of: stream)?.canWrite() }

  func settingsReceived(on session: HTTP2Session) {
    caller.isOfOneClient = session.peerHasOneClient
    guard caller.port.isMeshInbound, let carrier, let patience = Patience(toldIn: session) else { return }
    if callerWatch == nil {
      callerWatch = CallerWatch(of: self, on: carrier.descriptor, patience)
      callerWatch?.start()
    }
    callerWatch?.take(patience)
  }

  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
}

extension HTTP2DownstreamConnection: HTTP2CarrierOwner {
  func carrierReceived(_ carrier: HTTP2Carrier) { heardAt = worker.loop.now }

  func carrier(_ carrier: HTTP2Carrier, lost reason: HTTP2CarrierEnd) { ended() }

  func carrier(_ carrier: HTTP2Carrier, failed error: HTTP2Error) {
    worker.counters.http2Errors += 1
    let reason: RefusedCall.Reason = error.reason == .protocolViolation ? .protocolError : .flood
    worker.refusals.count(reason, "HTTP/2: \(error)", from: caller, in: worker.state)
  }
}
