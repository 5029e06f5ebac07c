import Glibc
import HTTPCodec
import Networking
import Primitives

/// One HTTP/1 connection from a client: reads requests in order, hands each to its exchange, writes what the exchange answers.
///
/// Confined to its worker's thread. At most one request is under way; pipelined bytes wait in the read buffer.
final class HTTP1Downstream: ClientConnection, EventHandler, TimerHandler, TurnHandler {
  enum Phase {
    case handshake
    /// Waiting for, or reading, a request head.
    case head
    /// A request is under way.
    case exchange
    /// Bytes go both ways untouched.
    case tunnel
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
  /// Its place in the `IdleSweep`, while it has an exchange.
  var sweepSlot: Int?
  var decoder = BodyDecoder(.none)
  private(set) var input: ReadBuffer?
  var output = OutputBuffer()
  var writer = ResponseWriter()

  private(set) var canRead = true
  private var isProcessing = false
  private var mustProcessAgain = false
  var peer = Peer.open
  var peerClosed: Bool { peer != .open }
  /// Requests wait until the client has taken earlier answers.
  private var isCongested = false
  /// The client takes no more of the present answer for now.
  var isStalled = false
  /// The first bytes may be HTTP/2's preface: on a connection without TLS, or whose handshake agreed on nothing.
  private var mayBeHTTP2 = true
  private var lingersUntil = Instant.distantFuture
  /// Since when no request has been under way.
  var waitsSince: Instant
  private var isFlushDeferred = false
  var wasAborted = false
  private var timer = TimerToken.none
  /// The moment at which the present phase is given up; checked when the timer fires, so that progress costs nothing.
  private(set) var deadline = Instant.distantFuture
  private var timerAt = Instant.distantFuture
  private var headBegan = Instant.zero

  init(_ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, worker: Worker) {
    self.worker = worker
    self.caller = caller
    phase = stream.isHandshaking ? .handshake : .head
    self.stream = stream
    manager = worker.state.manager(of: caller)
    parser = RequestParser(options: worker.state.requestOptions(at: caller.port, by: manager))
    waitsSince = worker.loop.now
  }

  /// - Parameter received: bytes that were read from the connection already.
  func open(received: [UInt8] = []) {
    worker.idleSweep.connectionAccepted()
    if !received.isEmpty {
      let buffer = worker.readBuffers.take()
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
    setDeadline(phase == .handshake ? worker.state.options.handshakeTimeout : firstBytes)
    // Registering brings an event that says whether a read is worth it. TLS may hold bytes that the kernel knows nothing of.
    canRead = stream.isTLS || input != nil || worker.isDraining
    process()
  }

  // MARK: Events

  func ready(_ readiness: Readiness) {
    // The client has reset the connection, and may have sent its unread request elsewhere since.
    if readiness.contains(.error), phase == .head { return close() }
    if readiness.contains(.readable) { canRead = true }
    if readiness.contains(.hangup) { peer = .gone } else if readiness.contains(.peerClosed), !peerClosed { peer = .halfClosed }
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

  private func expire() {
    switch phase {
    case .head where caller.mayBeOpaque: giveWayToDetection()
    case .head where input?.isEmpty == false:
      worker.counters.headerTimeouts += 1
      phase = .exchange
      writer = ResponseWriter()
      (exchange ?? makeExchange()).refuse(status: 408, details: "request_header_timeout", since: headBegan)
      process()
    case .exchange:
      isStalled = false
      exchange?.streamIdle()
      process()
    default: close()
    }
  }

  /// Gives the present phase `duration` from now. The timer moves only when the new deadline is earlier than it.
  func setDeadline(_ duration: Duration?) {
    deadline = duration.map { worker.loop.now + $0 } ?? .distantFuture
    if deadline < timerAt { arm() }
  }

  private func arm() {
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
    timerAt = deadline
    guard deadline != .distantFuture else { return }
    timer = worker.loop.schedule(at: deadline, self)
  }

  // MARK: Progress

  /// Does all there is to do now. Called again from within, it only notes that there may be more.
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
      case .handshake:
        guard continueHandshake() else { return }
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
      case .tunnel:
        exchange?.pumpRequestBody()
        return
      case .closing, .lingering:
        swallow()
        return
      case .closed: return
      }
    }
  }

  /// True when the handshake is over and the connection can go on.
  private func continueHandshake() -> Bool {
    switch stream.handshake() {
    case .wouldBlock: return false
    case .failed(let reason):
      worker.counters.handshakeFailures += 1
      worker.noteHandshakeFailure(reason.description)
      close()
      return false
    case .done:
      guard let peer = stream.meshPeer else {
        worker.counters.handshakeFailures += 1
        close()
        return false
      }
      caller.peer = peer
      caller.tls = stream.tls
      adopt(worker.state)
      phase = .head
      if stream.applicationProtocol == "h2" {
        giveWayToHTTP2()
        return false
      }
      canRead = true
      setDeadline(manager.headTimeout)
      return true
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
    let buffer = input ?? worker.readBuffers.take()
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

  /// Ends being the owner of the socket, which stays open for the next.
  private func letGo() {
    if let registration = registration.take() { worker.loop.deregister(registration) }
    phase = .closed
    leaveWorker()
  }

  private func leaveWorker() {
    if timer != .none { worker.loop.cancel(timer) }
    timer = .none
    exchange?.client = nil
    worker.idleSweep.forget(self)
    worker.remove(self)
  }

  /// False when the first bytes do not show HTTP: protocol detection has the connection then.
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

  /// The client speaks HTTP/2: another owner takes the connection with what has been read.
  private func giveWayToHTTP2() {
    let next = HTTP2DownstreamConnection(from: caller, worker: worker)
    letGo()
    worker.add(next)
    let received = input
    input = nil
    next.open(stream.handOver(), received: received?.bytes ?? UnsafeBufferPointer(start: nil, count: 0))
    if let received { worker.readBuffers.give(received) }
  }

  /// After a CONNECT: what was read behind it goes along, and what was not written yet comes before the answer.
  func giveSocket() -> SocketEnd? {
    letGo()
    let received = input.map { Array($0.bytes) } ?? []
    releaseInput()
    let end = SocketEnd(stream.handOver(), early: received, address: caller.address, loop: worker.loop)
    end.answersConnect = true
    end.greeting = output.takeAll()
    return end
  }

  // MARK: The end

  func beginClosing() {
    phase = .closing
    setDeadline(timeWithoutProgress)
    process()
  }

  /// How long a client may take nothing of what it is sent.
  private var timeWithoutProgress: Duration { manager.streamIdleTimeout ?? worker.state.options.stalledTimeout }

  /// A whole response goes out with the others of this turn, as requests do (`HTTP1Upstream.flush`).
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
    guard phase != .closed, phase != .handshake, !isProcessing else { return }
    let before = output.pending
    switch output.flush(to: stream) {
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
    if phase == .exchange || phase == .tunnel { exchange?.clientCanTakeMore() }
    if isCongested {
      isCongested = false
      process()
    }
  }

  /// An answer that its client does not take is given up after a while, also where nothing else limits a stream.
  private func setStalled(_ stalled: Bool) {
    guard phase == .exchange || phase == .tunnel, manager.streamIdleTimeout == nil else { return }
    isStalled = stalled
    setDeadline(stalled ? worker.state.options.stalledTimeout : nil)
  }

  /// All answers are out. With request bytes unread, closing now would reset the connection and could destroy them.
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

  /// Reads and drops the client's further bytes: left unread, they would make the kernel reset the connection, and the answer
  /// be lost with it (RFC 9112 9.6); and a client that sends all before it reads would never read.
  private func swallow() {
    var reads = 0
    while phase == .closing || phase == .lingering {
      input?.removeAll()
      guard fill() else { break }
      if phase == .lingering { setDeadline(min(ProxyLimits.lingerPause, lingersUntil - worker.loop.now)) }
      reads += 1
      if reads == ProxyLimits.readsPerTurn { return worker.resumeNextTurn(self) }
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

  /// The listener goes. A request that is on its way already is answered as the connection's last; an idle connection is
  /// closed soon.
  func drain() {
    if phase == .head && input?.isEmpty ?? true || phase == .lingering { setDeadline(ProxyLimits.drainIdle) }
  }

  func close() {
    guard phase != .closed else { return }
    let wasExchanging = phase == .exchange || phase == .tunnel
    phase = .closed
    if let registration = registration.take() { worker.loop.deregister(registration, isClosing: true) }
    if isFlushDeferred { _ = output.flush(to: stream) }
    if writer.endsWithConnection, wasExchanging || !output.isEmpty { wasAborted = true }
    if wasAborted { stream.resetOnClose() }
    stream.close(orderly: !wasAborted)
    releaseInput()
    if wasExchanging { exchange?.clientGone() }
    leaveWorker()
  }

  var evictableSince: Instant? {
    if phase == .exchange, let exchange { return !decoder.isComplete && exchange.bodyIsTooSlow ? exchange.info.began : nil }
    let mayGo = phase == .head && caller.port.listener.kind != .meshInbound
    return mayGo || phase == .handshake || phase == .lingering ? waitsSince : nil
  }

  var requestsUnderWay: Int { phase == .exchange || phase == .tunnel ? 1 : 0 }
  var exchanges: [Exchange] { exchange.map { [$0] } ?? [] }

  // MARK: Memory

  var backlogs: [Backlog] {
    guard phase == .exchange || phase == .tunnel, let exchange else { return [] }
    let now = worker.loop.now
    let standstill: Duration
    if output.pending > ProxyLimits.outputLowWater, deadline != .distantFuture {
      // A full socket wakes its writer only after a third has left, so the kernel knows better when the client last read.
      standstill = Socket.sending(on: stream.descriptor)?.timeSinceLastData ?? timeWithoutProgress - (deadline - now)
    } else if exchange.attempt.upstream?.pendingOutput ?? 0 > ProxyLimits.outputLowWater {
      standstill = now - exchange.body.movedAt
    } else {
      return []
    }
    let held = exchange.attempt.upstream?.heldBytes ?? 0
    let backlog = Backlog(standstill: standstill, age: now - exchange.info.began, heldBytes: held) { [self] in
      exchange.dropForMemory()
      wasAborted = true
      close()
    }
    return [backlog]
  }

  private func releaseInput() {
    if let buffer = input.take() { worker.readBuffers.give(buffer) }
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
    exchange.take()?.client = nil
    output = OutputBuffer()
    caller.dropCache()
    return true
  }
}
