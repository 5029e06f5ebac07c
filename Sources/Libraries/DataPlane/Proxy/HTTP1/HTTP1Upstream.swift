import Glibc
import HTTPCodec
import Networking
import Primitives
import Traffic

/// One HTTP/1.1 connection to an endpoint: connects, carries one request at a time, and goes back to its pool when clean.
final class HTTP1Upstream: Upstream, EventHandler, TimerHandler, TurnHandler, StepHandler {
  private enum Phase { case connecting, handshake, idle, busy, closed }

  private let worker: Worker
  let key: UpstreamKey
  private(set) var stream: ByteStream
  private var phase: Phase
  private var registration: Registration?
  /// Set while a request is in flight, and cleared at its end to break the retain cycle.
  private var observer: (any UpstreamObserver)?
  private var timer = TimerToken.none

  private var output = OutputBuffer()
  private var input: ReadBuffer?
  private var parser = TolerantResponseParser()
  private var head = ResponseHead()
  private var decoder: BodyDecoder?
  private var method = HTTPMethod.get
  /// The request's body goes in chunks.
  private var isChunked = false
  /// Whether the exchange is waiting to be told that the output buffer has room.
  private var isCongested = false
  private var isFlushDeferred = false
  private var interims = InterimBudget()
  private var canRead = true
  private var peerClosed = false
  private var isReading = false
  private var isPaused = false
  private var requestIsWhole = false

  /// A byte of this request was handed to the kernel, and the server may have read it.
  private var hasSent = false
  /// A byte of a response came.
  private var hasReceived = false
  private(set) var idleSince = Instant.zero
  /// The idle list in the pool that this connection came from and returns to.
  var shelf: UpstreamPool.Shelf?
  /// How long the connection was idle before its current request.
  private var idledFor = Duration.zero
  private var requestsCarried = 0
  let terms: UpstreamConnectionLimits
  /// From this time on, the connection is not reused.
  private var endsBy: Instant
  let address: SocketAddress
  private(set) lazy var addressText: String = address.description
  private(set) lazy var localAddressText: String = localAddressOf(stream.descriptor)?.description ?? ""
  var isHTTP2: Bool { false }
  var isNodeLate: Bool { false }
  var tls: TLSSession? { stream.tls }

  /// A PROXY header, which goes before all else.
  var preface: [UInt8] = []

  /// Made by `UpstreamConnector.openUpstream`, which counts it.
  init(
    _ stream: consuming ByteStream, to address: SocketAddress, key: UpstreamKey, terms: UpstreamConnectionLimits, worker: Worker
  ) {
    self.terms = terms
    endsBy = terms.maxDuration.map { worker.loop.now + $0 } ?? .distantFuture
    self.stream = stream
    self.address = address
    self.key = key
    self.worker = worker
    phase = .connecting
  }

  /// Watches the connecting socket; the observer hears whether it succeeded.
  func open(for observer: any UpstreamObserver, within timeout: Duration) throws(ProxyError.ConnectFailure) {
    self.observer = observer
    do throws(SystemError) {
      registration = try worker.loop.register(stream.descriptor, self)
    } catch {
      throw .unreachable
    }
    timer = worker.loop.schedule(after: timeout, self)
  }

  // MARK: Carrying a request

  var pendingOutput: Int { output.pending }

  func begin(_ request: inout RequestHead, for observer: any UpstreamObserver) {
    self.observer = observer
    method = request.method
    isChunked = request.framing == .chunked
    idledFor = requestsCarried > 0 ? worker.loop.now - idleSince : .zero
    requestsCarried += 1
    hasSent = false
    hasReceived = false
    requestIsWhole = false
    decoder = nil
    interims = InterimBudget()
    isPaused = false
    isCongested = false
    phase = .busy
    request.write(into: &output.bytes, chunked: isChunked)
  }

  func write(_ body: UnsafeBufferPointer<UInt8>) {
    if output.appendBody(body, chunked: isChunked, to: stream) { hasSent = true }
  }

  func end(trailers: HeaderBlock?) {
    if isChunked { ChunkedEncoder.writeEnd(trailers: trailers, into: &output.bytes) }
    requestIsWhole = true
  }

  var heldBytes: Int { 0 }

  func waitForRoom() { isCongested = true }

  /// Complete requests are batched until the end of the event loop iteration. Back-to-back writes wake their receivers once, and
  /// keep kernel and proxy code from evicting each other from the CPU caches.
  func flush() {
    if isFlushDeferred { return }
    guard requestIsWhole, !output.isEmpty else { return writeNow() }
    isFlushDeferred = true
    worker.loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isFlushDeferred = false
    writeNow()
  }

  private func writeNow() {
    guard phase == .busy, !output.isEmpty else { return }
    let before = output.pending
    let result = output.flush(to: stream)
    if output.pending < before { hasSent = true }
    switch result {
    case .bytes, .wouldBlock: break
    case .endOfStream, .failed:
      // A response may have been sent before the connection broke, for example 413 while the body was still flowing.
      canRead = true
      output.removeAll()
      readNow(mayYield: false)
      // Do not fail while paused for a slow client, which must still receive the rest of the response.
      if phase == .busy, !isPaused { fail(.reset) }
      return
    }
    if isCongested, output.pending <= ProxyLimits.outputLowWater {
      isCongested = false
      observer?.upstreamCanTakeMore()
    }
  }

  func pause() { isPaused = true }

  func resume() {
    guard isPaused else { return }
    isPaused = false
    readNow()
  }

  func cancel() {
    observer = nil
    close()
  }

  /// The connection keeps its place in the circuit breakers until the relay closes it.
  func upgrade(for call: any MovableCall) -> any TCPEnd {
    if let registration = registration.take() { worker.loop.deregister(registration) }
    let early = input.map { Array($0.bytes) } ?? []
    let end = SocketEnd(stream.handOver(), early: early, address: address, loop: worker.loop)
    end.greeting = output.takeAll()
    end.whenClosed = { [worker, key, terms] in worker.connector.upstreamClosed(key, terms) }
    observer = nil
    letGo()
    return end
  }

  /// Whether the peer closed or spoke while the connection lay idle, as far as the kernel knows now.
  @inline(never) func isStale() -> Bool {
    var byte: UInt8 = 0
    // Read through TLS, because the pending bytes may be records without application data, such as session tickets.
    if stream.isTLS { return withUnsafeMutableBytes(of: &byte) { stream.read(into: $0) } != .wouldBlock }
    let count = recv(stream.descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT))
    return count >= 0 || (errno != EAGAIN && errno != EINTR)
  }

  func noteIdleClose() {
    worker.upstreams.learnClose(key, after: worker.loop.now - idleSince, responses: requestsCarried, at: worker.loop.now)
  }

  // MARK: Events

  func ready(_ readiness: Readiness) {
    if readiness.contains(.readable) { canRead = true }
    if !readiness.isDisjoint(with: [.peerClosed, .hangup, .error]) { peerClosed = true }
    switch phase {
    case .connecting:
      guard !readiness.isDisjoint(with: [.writable, .error, .hangup]) else { return }
      finishConnect()
    case .handshake: continueHandshake()
    case .idle:
      // A readable idle connection has either closed or sent unsolicited bytes (RFC 9112).
      if readiness.contains(.readable), isStale() {
        noteIdleClose()
        worker.upstreams.remove(self)
        close()
      }
    case .busy:
      if readiness.contains(.writable) { writeNow() }
      if canRead { readNow() }
    case .closed: break
    }
  }

  func timerFired(_ token: TimerToken) {
    guard token == timer else { return }
    timer = .none
    switch phase {
    case .connecting, .handshake: fail(.connect(.timedOut))
    case .idle:
      // Requests extend the idle deadline without resetting the timer, so re-arm it if the deadline has moved.
      guard worker.loop.now >= idleUntil else { return startIdleTimer() }
      worker.upstreams.remove(self)
      close()
    case .busy, .closed: break
    }
  }

  private func finishConnect() {
    if let failure = stream.finishConnect(sending: preface) { return fail(.connect(failure)) }
    phase = .handshake
    continueHandshake()
  }

  func resumeStep() {
    if phase == .handshake { continueHandshake() } else if phase == .busy { readNow() }
  }

  private func continueHandshake() {
    guard !stream.isTLS || worker.loop.mayStep(self, in: key.hashValue) else { return }
    switch stream.handshake() {
    case .wouldBlock: return
    case .failed(let reason): fail(.connect(ProxyError.ConnectFailure(reason)))
    case .done:
      worker.counters.shookHandsUpstream(resumed: stream.isResumed)
      connected()
    }
  }

  private func connected() {
    timer.cancel(on: worker.loop)
    phase = .idle
    canRead = true
    let observer = observer.take()
    if let observer { observer.upstreamConnected(self) } else { close() }
  }

  // MARK: Reading

  private func readNow(mayYield: Bool = true) {
    guard !isReading else { return }
    isReading = true
    var wasPaused: Bool
    repeat {
      readUntilPaused(mayYield: mayYield)
      wasPaused = isPaused
      observer?.flushClient()
      // If the client took everything at once, continue in this loop rather than recursing.
    } while wasPaused && !isPaused && phase == .busy
    isReading = false
    if input?.isEmpty == true { releaseInput() }
  }

  private func releaseInput() {
    if let buffer = input.take() { worker.buffers.give(forResponses: buffer) }
  }

  private func readUntilPaused(mayYield: Bool) {
    while phase == .busy, !isPaused {
      if let input, !input.isEmpty {
        guard use(input) else { return }
        continue
      }
      guard canRead else { return }
      // A body that comes faster than it is compressed or sent never empties the socket, so further reads take turns.
      if input != nil, mayYield, !worker.loop.mayStep(self, in: key.hashValue) { return }
      let buffer = input ?? worker.buffers.takeForResponses()
      input = buffer
      guard fill(buffer) else { return }
    }
  }

  /// Reads once; false when nothing came or the connection ended.
  private func fill(_ buffer: ReadBuffer) -> Bool {
    switch buffer.fill(from: stream) {
    case .bytes:
      hasReceived = true
      if !peerClosed, buffer.hasDrained(stream) { canRead = false }
      return true
    case .wouldBlock:
      canRead = false
      return false
    case .endOfStream:
      ended()
      return false
    case .failed:
      // With TLS 1.3, the server's refusal of our certificate arrives after the handshake. The server has then read no request.
      if let refusal = stream.certificateRefusal, !hasReceived, requestsCarried == 1 {
        hasSent = false
        fail(.connect(ProxyError.ConnectFailure(refusal)))
      } else {
        fail(.reset)
      }
      return false
    }
  }

  /// Handles the server's FIN, which completes a body that lasts until the close, and fails any other response.
  private func ended() {
    guard phase == .busy, var body = decoder else { return fail(.closed) }
    do throws(MessageError) {
      try body.finish()
      decoder = body
      finish(trailers: nil, reusable: false)
    } catch {
      fail(.closed)
    }
  }

  /// Uses buffered bytes; false when more are needed first or nothing is left to do.
  private func use(_ input: ReadBuffer) -> Bool {
    do throws(MessageError) {
      return decoder == nil ? try useHead(input) : try useBody(input)
    } catch {
      fail(.malformed(error))
      return false
    }
  }

  private var isLenient: Bool { observer?.toleratesLegacyResponses ?? false }

  private func useHead(_ input: ReadBuffer) throws(MessageError) -> Bool {
    let bytes = input.bytes
    let used = try parser.parse(bytes.span, answering: method, into: &head, isLenient: isLenient)
    guard let used else { return needMore(input) }
    input.consume(used)
    if head.isInterim {
      try interims.take(at: worker.loop.now)
      observer?.upstreamInterim(&head)
      return true
    }
    decoder = BodyDecoder(head.framing)
    if head.framing == .chunked, isLenient { decoder?.isLenient = true }
    observer?.upstreamResponded(&head)
    guard phase == .busy else { return false }
    if decoder?.isComplete == true {
      // If the response omits its body, the server might still send one, which would be read as another client's response. So the
      // connection is closed, unless it uses TLS: that server is not a workload, and reconnecting is costly.
      finish(trailers: nil, reusable: !head.omitsBody || tls != nil)
      return false
    }
    return true
  }

  private func useBody(_ input: ReadBuffer) throws(MessageError) -> Bool {
    let bytes = input.bytes
    var position = 0
    // Move the decoder out while using it, to avoid a copy-on-write of its line buffer.
    guard var decoder = decoder.take() else { return false }
    loop: while true {
      switch try decoder.next(bytes.span, from: &position) {
      case .data(let range): observer?.upstreamBody(UnsafeBufferPointer(rebasing: bytes[range]))
      case .needMore: break loop
      case .end:
        input.consume(position)
        let trailers = decoder.trailers
        self.decoder = consume decoder
        finish(trailers: trailers, reusable: true)
        return false
      }
      guard phase == .busy else { return false }
    }
    self.decoder = consume decoder
    input.consume(position)
    return true
  }

  private func needMore(_ input: ReadBuffer) -> Bool {
    guard canRead else { return false }
    return fill(input)
  }

  // MARK: Ends

  /// The response is complete. Only a connection on which nothing is left over may carry another request.
  private func finish(trailers: HeaderBlock?, reusable: Bool) {
    let isClean =
      reusable && head.keepsAlive && !peerClosed && requestsCarried < terms.requestsMax && requestIsWhole && output.isEmpty
      && input?.isEmpty ?? true && key.allowsReuse && worker.loop.now < endsBy
    let observer = observer.take()
    if isClean {
      phase = .idle
      idleSince = worker.loop.now
      releaseInput()
      output.rest()
      worker.upstreams.give(self)
    } else {
      close()
    }
    observer?.upstreamEnded(trailers: trailers)
    observer?.flushClient()
  }

  private func fail(_ reason: UpstreamFailure.Reason) {
    let observer = observer.take()
    let isBusy = phase == .busy
    // A reused connection that fails before any response was probably closed by the server while it lay idle.
    let isStale = isBusy && requestsCarried > 1 && !hasReceived
    if isStale { worker.upstreams.learnClose(key, after: idledFor, responses: requestsCarried - 1, at: worker.loop.now) }
    if reason == .connect(.refused) { worker.upstreams.serverStopped(key) }
    close()
    observer?.upstreamFailed(UpstreamFailure(reason, isSent: isBusy && hasSent, isStale: isStale))
    observer?.flushClient()
  }

  /// Starts the clock after which an idle connection is closed.
  func startIdleTimer() {
    guard timer == .none else { return }
    timer = worker.loop.schedule(at: idleUntil, self)
  }

  private var idleUntil: Instant { min(idleSince + terms.idleTimeout, endsBy) }

  func stopIdleTimer() {
    timer.cancel(on: worker.loop)
  }

  /// Prevents the connection from being reused for further requests.
  func retire() {
    endsBy = worker.loop.now
    guard phase == .idle else { return }
    worker.upstreams.remove(self)
    close()
  }

  func close() {
    guard phase != .closed else { return }
    if let registration = registration.take() { worker.loop.deregister(registration, isClosing: true) }
    stream.close()
    letGo()
    worker.connector.upstreamClosed(key, terms)
  }

  private func letGo() {
    phase = .closed
    stopIdleTimer()
    releaseInput()
    worker.upstreams.all[ObjectIdentifier(self)] = nil
  }
}
