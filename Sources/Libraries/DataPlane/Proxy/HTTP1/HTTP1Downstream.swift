import Glibc
import HTTP2
import HTTPCodec
import Networking
import Primitives

/// One HTTP/1 connection from a client: reads requests in order, hands each to its exchange, writes what the exchange answers.
///
/// Confined to its worker's thread. At most one request is under way; pipelined bytes wait in the read buffer.
final class HTTP1Downstream: ClientConnection, EventHandler, TimerHandler, TurnHandler, StepHandler {
  enum Phase {
    /// Waiting for, or reading, a request head.
    case head
    /// A request is in flight.
    case exchange
    /// Answers are still to be written, then the connection ends.
    case closing
    /// Everything is written; what the client still sends is swallowed, so that a reset does not destroy the answer.
    case lingering
    case closed
  }

  let worker: Worker
  let caller: DownstreamConnectionInfo
  var stream: ByteStream
  var phase: Phase
  private var registration: Registration?
  private var parser: RequestParser
  private(set) var manager: ConnectionManager
  /// Nil before the first request, and after a long pause between two.
  private(set) var exchange: Exchange?
  /// The connection's index in the `IdleSweep`, while it has an exchange.
  var sweepSlot: Int?
  var decoder = BodyDecoder(.none)
  private(set) var input: ReadBuffer?
  var output = OutputBuffer()
  var writer = ResponseWriter()

  /// The socket may have unread bytes. Cleared when a read drains it, and set again by epoll.
  private var canRead = true
  private var isProcessing = false
  private var mustProcessAgain = false
  var peer = Peer.open
  var peerClosed: Bool { peer != .open }
  /// Further requests wait until the client has read the earlier responses.
  private var isCongested = false
  /// The client has stopped reading the current response.
  var isStalled = false
  /// The first bytes may be HTTP/2's preface: on a connection without TLS, or whose handshake agreed on nothing.
  private var mayBeHTTP2 = true
  private var lingersUntil = Instant.distantFuture
  /// When the connection last became idle.
  private var waitsSince: Instant
  private var isFlushDeferred = false
  private var wasAborted = false
  private var timer = TimerToken.none
  /// The deadline of the current phase. It is checked when the timer fires, so extending it needs no timer update.
  private(set) var deadline = Instant.distantFuture
  private var timerAt = Instant.distantFuture
  /// When the first byte of the head that is being read arrived; zero until then.
  private var headBegan = Instant.zero

  init(_ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, worker: Worker) {
    self.worker = worker
    self.caller = caller
    phase = .head
    self.stream = stream
    manager = worker.state.manager(of: caller)
    parser = RequestParser(options: worker.state.requestOptions(at: caller.port, by: manager))
    waitsSince = worker.loop.now
  }

  /// - Parameter received: bytes that were read from the connection already.
  func open(received: [UInt8] = []) {
    worker.idleSweep.connectionAccepted()
    if !received.isEmpty {
      let buffer = worker.buffers.takeForRequests()
      buffer.append(received)
      input = buffer
    }
    do {
      registration = try worker.loop.register(stream.descriptor, self)
    } catch {
      close()
      return
    }
    let firstBytes = caller.mayBeOpaque ? ProxyLimits.firstBytesOfCaptured : manager.firstBytesTimeout
    setDeadline(firstBytes)
    // Normally wait for epoll's first event before reading. TLS may have buffered bytes that epoll cannot report.
    canRead = stream.isTLS || input != nil || worker.connections.isDraining
    process()
  }

  // MARK: Events

  func ready(_ readiness: Readiness) {
    // Drop an unread request after a reset, because the client may already have retried it elsewhere.
    if readiness.contains(.error), phase == .head { return close() }
    if readiness.contains(.readable) { canRead = true }
    if readiness.contains(.hangup) {
      peer = .gone
    } else if readiness.contains(.peerClosed), !peerClosed {
      peer = .halfClosed
    }
    if readiness.contains(.writable) { writeNow() }
    process()
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    timerAt = .distantFuture
    guard phase != .closed else { return }
    if worker.loop.now < deadline { return arm() }
    expire()
  }

  /// Acts on the missed deadline of the current phase.
  private func expire() {
    switch phase {
    case .head where caller.mayBeOpaque: giveWayToDetection()
    case .head where input?.isEmpty == false:
      worker.counters.headerTimeouts += 1
      phase = .exchange
      writer = ResponseWriter()
      (exchange ?? makeExchange()).refuse(status: 408, details: "request_header_timeout", since: headBegan)
      process()
    // The deadline was that of a body which the exchange no longer waits for.
    case .exchange where !isStalled && manager.streamIdleTimeout == nil && exchange?.bodyLimit == nil: setDeadline(nil)
    case .exchange:
      isStalled = false
      exchange?.streamIdle()
      process()
    default: close()
    }
  }

  /// Gives the present phase `duration` from now. The timer moves only when the new deadline is earlier than it.
  private func setDeadline(_ duration: Duration?) {
    deadline = duration.map { worker.loop.now + $0 } ?? .distantFuture
    if deadline < timerAt { arm() }
  }

  private func arm() {
    timer.cancel(on: worker.loop)
    timerAt = deadline
    guard deadline != .distantFuture else { return }
    timer = worker.loop.schedule(at: deadline, self)
  }

  func resumeStep() { if phase != .closed { process() } }

  // MARK: Progress

  /// Does all pending work. A re-entrant call only notes that there may be more.
  func process() {
    guard !isProcessing else {
      mustProcessAgain = true
      return
    }
    isProcessing = true
    var served = 0
    repeat {
      mustProcessAgain = false
      step(&served)
    } while mustProcessAgain && phase != .closed
    isProcessing = false
    flush()
    if input?.isEmpty == true { releaseInput() }
  }

  private func step(_ served: inout Int) {
    while true {
      switch phase {
      case .head:
        isCongested = output.pending >= ProxyLimits.outputHighWater
        guard !isCongested, readHead() else { return }
        served += 1
        if served > ProxyLimits.requestsPerTurn {
          worker.resumeNextTurn(self)
          return
        }
      case .exchange:
        exchange?.pumpRequestBody()
        if phase == .exchange, peerClosed { noticeClientEnd() }
        if phase == .exchange { return }
      case .closing, .lingering:
        swallow()
        return
      case .closed: return
      }
    }
  }

  /// Parses the next head and begins its exchange; false when bytes are missing.
  private func readHead() -> Bool {
    while true {
      if let input, !input.isEmpty {
        if headBegan == .zero {
          headBegan = worker.loop.now
          setDeadline(manager.headTimeout)
        }
        if mayBeHTTP2 {
          if caller.mayBeOpaque, !confirmProtocol(input.bytes) { return false }
          switch HTTP2Preface.match(input.bytes) {
          case .no: mayBeHTTP2 = false
          case .whole:
            giveWayToHTTP2()
            return false
          case .part:
            guard fill() else { return false }
            continue
          }
        }
        let exchange = exchange ?? makeExchange()
        do throws(MessageError) {
          let bytes = input.bytes
          if let used = try parser.parse(bytes.span, from: 0, into: &exchange.head) {
            input.consume(used)
            phase = .exchange
            decoder = BodyDecoder(exchange.head.framing)
            writer = ResponseWriter(answering: exchange.head.version)
            setDeadline(manager.streamIdleTimeout)
            exchange.begin(at: headBegan)
            headBegan = .zero
            return true
          }
          input.makeRoom(forHeadOf: parser.options.limits.headBytes)
        } catch {
          phase = .exchange
          writer = ResponseWriter()
          exchange.refuse(error, since: headBegan)
          headBegan = .zero
          return true
        }
      }
      guard fill() else { return false }
    }
  }

  /// Reads once into the buffer; false when nothing came. The end of the stream closes or marks the connection.
  func fill() -> Bool {
    guard canRead, phase != .closed else { return false }
    let buffer = input ?? worker.buffers.takeForRequests()
    input = buffer
    switch buffer.fill(from: stream) {
    case .bytes:
      if !peerClosed, buffer.hasDrained(stream) { canRead = false }
      return true
    case .wouldBlock:
      canRead = false
      return false
    case .endOfStream, .failed:
      canRead = false
      if !peerClosed { peer = .halfClosed }
      if phase == .head { output.isEmpty ? close() : beginClosing() }
      return false
    }
  }

  /// Gives up ownership of the socket, which stays open for its next owner.
  private func letGo() {
    if let registration = registration.take() { worker.loop.deregister(registration) }
    phase = .closed
    leaveWorker()
  }

  private func leaveWorker() {
    timer.cancel(on: worker.loop)
    exchange?.client = nil
    if caller.login != 0 { worker.connector.retireConnections(ofLogin: caller.login) }
    worker.idleSweep.forget(self)
    worker.remove(self)
  }

  /// Returns false if the first bytes are not HTTP, after handing the connection over to protocol detection.
  private func confirmProtocol(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
    caller.mayBeOpaque = false
    let found = HTTPInspector(bytes.span.extracting(first: HTTPInspector.requestLineBytesMax))
    if found == .http1 || found == .http2 { return true }
    giveWayToDetection()
    return false
  }

  private func giveWayToDetection() {
    let received = input.map { Array($0.bytes) } ?? []
    letGo()
    releaseInput()
    CapturedOutbound(worker: worker).detectProtocol(of: stream.handOver(), from: caller, received: received)
  }

  /// Hands the connection and its buffered bytes over to the HTTP/2 server.
  private func giveWayToHTTP2() {
    let next = HTTP2DownstreamConnection(from: caller, worker: worker)
    letGo()
    worker.add(next)
    let received = input
    input = nil
    next.open(stream.handOver(), received: received?.bytes ?? UnsafeBufferPointer(start: nil, count: 0))
    if let received { worker.buffers.give(forRequests: received) }
  }

  /// Hands over the socket with the bytes that were read past the request, and the output that is not yet written.
  func giveSocket() -> SocketEnd? {
    letGo()
    let received = input.map { Array($0.bytes) } ?? []
    releaseInput()
    let end = SocketEnd(stream.handOver(), early: received, address: caller.address, loop: worker.loop)
    end.greeting = output.takeAll()
    return end
  }

  // MARK: The end

  private func beginClosing() {
    phase = .closing
    setDeadline(timeWithoutProgress)
    process()
  }

  /// How long a client may go without reading any of the response.
  private var timeWithoutProgress: Duration { manager.streamIdleTimeout ?? worker.state.options.stalledTimeout }

  /// Complete responses are batched until the end of the event loop iteration, like requests (`HTTP1Upstream.flush`).
  func flush() {
    guard phase == .head, !output.isEmpty else { return writeNow() }
    if !isFlushDeferred { worker.loop.atEndOfTurn(self) }
    isFlushDeferred = true
  }

  func turnEnded() {
    isFlushDeferred = false
    writeNow()
  }

  /// Writes what is queued, and acts on what that makes possible.
  private func writeNow() {
    guard phase != .closed, !isProcessing else { return }
    let before = output.pending
    switch output.flush(to: stream, isLast: phase == .closing) {
    case .bytes:
      if isStalled { setStalled(false) }
      if phase == .closing { finishClosing() }
    case .wouldBlock where phase == .closing:
      if output.pending < before { setDeadline(timeWithoutProgress) }
    case .wouldBlock:
      if !isStalled || output.pending < before { setStalled(true) }
    case .endOfStream, .failed:
      close()
      return
    }
    guard output.pending <= ProxyLimits.outputLowWater else { return }
    if phase == .exchange { exchange?.clientCanTakeMore() }
    if isCongested {
      isCongested = false
      process()
    }
  }

  /// A response that the client stops reading times out, even if the stream has no other timeout.
  private func setStalled(_ stalled: Bool) {
    guard phase == .exchange, manager.streamIdleTimeout == nil else { return }
    isStalled = stalled
    setDeadline(stalled ? worker.state.options.stalledTimeout : exchange?.bodyLimit)
  }

  /// All responses are written. Closing with unread request bytes would reset the connection and could destroy the responses.
  private func finishClosing() {
    if peerClosed || (decoder.isComplete && input?.isEmpty ?? true && !canRead) {
      close()
      return
    }
    phase = .lingering
    lingersUntil = worker.loop.now + ProxyLimits.lingerTime
    stream.shutdownWrite()
    setDeadline(ProxyLimits.lingerPause)
    swallow()
  }

  /// Reads and drops the client's further bytes. Unread bytes would make the kernel reset the connection, which destroys the response
  /// (RFC 9112 9.6). Also, a client that sends its whole request before it reads would block forever.
  private func swallow() {
    while phase == .closing || phase == .lingering {
      input?.removeAll()
      if canRead, !worker.loop.mayStep(self, in: caller.port.lane(for: .refusedUploads)) { return }
      guard fill() else { break }
      if phase == .lingering { setDeadline(min(ProxyLimits.lingerPause, lingersUntil - worker.loop.now)) }
    }
    if phase == .lingering, peerClosed { close() }
  }

  func adopt(_ state: ServingState) {
    manager = state.manager(of: caller)
    let options = state.requestOptions(at: caller.port, by: manager)
    if options != parser.options { parser = RequestParser(options: options) }
    manager = state.managers?.manager(ofLastCallBy: caller) ?? manager
    exchange?.adoptIfIdle(state)
  }

  func takeTimeouts(of manager: ConnectionManager) {
    self.manager = manager
    touch()
  }

  /// Called when the listener closes. A request already on its way is served as the last one; an idle connection closes soon.
  func drain() {
    let isBetweenRequests: Bool = phase == .head && (input?.isEmpty ?? true)
    if isBetweenRequests || phase == .lingering { setDeadline(ProxyLimits.drainIdle) }
  }

  func close() {
    guard phase != .closed else { return }
    let wasExchanging = phase == .exchange
    phase = .closed
    if let registration = registration.take() { worker.loop.deregister(registration, isClosing: true) }
    if isFlushDeferred { _ = output.flush(to: stream) }
    // If only the close ends the body, an orderly close would make a truncated response look complete. So reset the connection.
    if writer.endsWithConnection, wasExchanging || !output.isEmpty { wasAborted = true }
    if wasAborted { stream.resetOnClose() }
    stream.close(orderly: !wasAborted)
    releaseInput()
    if wasExchanging { exchange?.clientGone() }
    leaveWorker()
  }

  var requestsUnderWay: Int { phase == .exchange ? 1 : 0 }
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange] { exchange.map { isWanted($0) ? [$0] : [] } ?? [] }

  // MARK: Shortages

  func report(to census: inout Census) {
    let unsent: Int = output.pending + census.unsentBytes(on: stream.descriptor)
    let waited: Duration = census.now - waitsSince
    // A response may be complete for the node, and still wait for its client in the buffers.
    let isDelivering: Bool = !output.isEmpty || unsent > ProxyLimits.outputLowWater
    if phase == .exchange || isDelivering {
      let end: () -> Void = { [self] in
        if phase == .exchange { exchange?.shed() }
        if isDelivering { drop() } else { close() }
      }
      let unknown = Holding(holder: .waitingClients, use: .call, standstill: waited, age: waited, files: 0, end: end)
      var holding: Holding = exchange?.holding(in: census, end: end) ?? unknown
      holding.connections = 1
      holding.files += 1
      holding.queuedBytes += unsent + census.unreadBytes(on: stream.descriptor)
      // Ask the kernel when the client last read: a full socket becomes writable only after a third of it has drained.
      if isDelivering, let sending = Socket.sending(on: stream.descriptor) { holding.standstill = sending.timeSinceLastData }
      return census.add(holding, of: caller)
    }
    if phase == .closing || phase == .lingering {
      return census.add(Holding(holder: .waitingClients, use: .spent, standstill: waited, end: close), of: caller)
    }
    // A request of another node may be in transit.
    if phase == .head, caller.port.isMeshInbound { return }
    if headBegan != .zero || mayBeHTTP2 {
      let isFirst: Bool = (exchange?.serial ?? 0) == 0
      return census.addSilent(caller, on: isFirst ? stream.descriptor : nil, since: max(waitsSince, headBegan), end: close)
    }
    let idle = Holding(holder: exchange?.calledHolder ?? .waitingClients, use: .idle, standstill: waited, end: close)
    census.add(idle, of: caller)
  }

  private func releaseInput() {
    if let buffer = input.take() { worker.buffers.give(forRequests: buffer) }
  }

  private func makeExchange() -> Exchange {
    let made = Exchange(for: caller, worker: worker)
    made.client = self
    made.head.headers.reserveUsualCapacity()
    exchange = made
    worker.idleSweep.watch(self)
    return made
  }

  /// Gives back the memory that only a request needs; false when the connection has been busy since that moment.
  func shrink(ifIdleSince moment: Instant) -> Bool {
    guard phase == .head, waitsSince <= moment, !isProcessing, input == nil, output.isEmpty else { return false }
    // A long response may still fill the kernel's buffers, and only the exchange knows whose it is.
    let wasLong: Bool = (exchange?.info.responseBodyBytes ?? 0) > ProxyLimits.outputHighWater
    if wasLong, Socket.unacknowledgedBytes(of: stream.descriptor) > ProxyLimits.outputLowWater { return false }
    exchange.take()?.client = nil
    output = OutputBuffer()
    caller.dropCache()
    return true
  }
}

// The connection as its exchange uses it.
extension HTTP1Downstream: Downstream {
  func nextBodyEvent() throws(MessageError) -> BodyEvent {
    if decoder.isComplete { return .end }
    while true {
      if let input {
        let bytes = input.bytes
        var position = 0
        let event = try decoder.next(bytes.span, from: &position)
        if case .data(let range) = event {
          exchange?.requestBody(UnsafeBufferPointer(rebasing: bytes[range]))
          input.consume(position)
          return .data
        }
        input.consume(position)
        if event == .end { return .end }
        if canRead, !mayReadOn() { return .needMore }
      }
      if fill() { continue }
      // If the upstream has asked for the body, no further event of this socket will come to notice the client's end.
      if peerClosed, !isProcessing { worker.resumeNextTurn(self) }
      return .needMore
    }
  }

  /// A fast upload never empties the socket, so the reads of a long body take turns.
  private func mayReadOn() -> Bool {
    guard let exchange, exchange.info.requestBodyBytes > ProxyLimits.outputHighWater else { return true }
    return worker.loop.mayStep(self, in: caller.port.lane(for: .uploads))
  }

  var requestTrailers: HeaderBlock? { decoder.trailers }
  var requestIsComplete: Bool { decoder.isComplete }

  func interim(_ head: borrowing ResponseHead) {
    if output.pending < ProxyLimits.outputHighWater { writer.write(interim: head, into: &output.bytes) }
  }

  func respond(_ head: borrowing ResponseHead, closing: Bool) -> Int {
    let before = output.bytes.count
    writer.write(head, closing: closing, into: &output.bytes)
    if writer.endsWithConnection { stream.resetOnCrash() }
    return output.bytes.count - before
  }

  func write(_ body: UnsafeBufferPointer<UInt8>) {
    output.appendBody(body, chunked: writer.isChunked, to: stream)
  }

  func end(trailers: HeaderBlock?) {
    if writer.isChunked { ChunkedEncoder.writeEnd(trailers: trailers, into: &output.bytes) }
  }

  var pendingOutput: Int { output.pending }

  func touch() { if !isStalled { setDeadline(manager.streamIdleTimeout) } }

  func awaitBody(within limit: Duration) { if !isStalled { setDeadline(limit) } }

  /// Moves on to the next request, or begins to close the connection.
  func exchangeEnded(keepAlive: Bool) {
    guard phase == .exchange else { return }
    isStalled = false
    // A half-closed client may have pipelined further requests.
    let hasMore = !peerClosed || (peer != .gone && (canRead || input?.isEmpty == false))
    if keepAlive, decoder.isComplete, hasMore, !writer.endsWithConnection {
      if peer == .probed { peer = .halfClosed }
      phase = .head
      waitsSince = worker.loop.now
      setDeadline(caller.port.isDraining ? ProxyLimits.drainIdle : manager.idleTimeout)
      process()
    } else {
      beginClosing()
    }
  }

  func abort(_ code: HTTP2Code) {
    // Flush the partial response, since its framing shows the truncation, but do not extend the client's deadline.
    if phase == .exchange, worker.loop.now < deadline, !writer.endsWithConnection { return exchangeEnded(keepAlive: false) }
    if phase != .closed { _ = output.flush(to: stream) }
    drop()
  }

  func drop() {
    wasAborted = true
    close()
  }
}

// A client that has closed its sending side and waits for the response (RFC 9112 9.6) has sent the same FIN as one that has
// gone. Only a write tells them apart: the kernel of a client that has gone answers it with a reset.
extension HTTP1Downstream {
  enum Peer {
    case open
    /// The client has closed its sending side.
    case halfClosed
    /// The client has half-closed, and has been probed for the request in flight.
    case probed
    /// The connection is reset or has failed.
    case gone
  }

  /// Handles the client's FIN or reset during a request. A client that has half-closed after a complete request may still wait
  /// for the response, so it is probed, once. In all other cases the connection closes, as soon as the body's bytes are read.
  private func noticeClientEnd() {
    guard decoder.isComplete else {
      if !canRead { close() }
      return
    }
    guard peer != .gone, let exchange, exchange.head.method != .connect else { return close() }
    guard peer == .halfClosed else { return }
    peer = .probed
    // A client that half-closes on purpose does so right after its request, so give the response time to come before a probe.
    let waited = worker.loop.now - max(exchange.info.began, exchange.info.requestEnded)
    let delay = waited < ProxyLimits.promptHalfClose ? ProxyLimits.halfCloseProbeDelay : .zero
    worker.loop.schedule(after: delay) { [weak self, weak exchange, request = exchange.serial] in
      if exchange?.serial == request { self?.probeClient() }
    }
  }

  private func probeClient() {
    guard phase == .exchange else { return }
    // TCP keepalive detects a client that disappears later, or one to which no probe byte can be written.
    DefaultKeepAlive.start(onHalfClosed: stream.descriptor)
    writer.writeProbe(into: &output.bytes)
    flush()
  }
}
