import HTTP2
import HTTPCodec
import Networking
import Primitives

/// How a connection came to its end, for the requests it carried.
struct HTTP2UpstreamEnd {
  var reason: UpstreamFailure.Reason
  /// When bytes were last received from the peer.
  var lastReceived: Instant
  /// Whether the peer failed to respond to a liveness check.
  var isSilent: Bool = false
}

/// One attempt, as a stream on an HTTP/2 connection to an endpoint. The object is reused for later streams.
final class HTTP2Upstream: Upstream, TurnHandler {
  private let connection: HTTP2UpstreamConnection
  private let session: HTTP2Session
  private var stream: HTTP2Stream?
  /// Set while a request is in flight, and cleared at its end to break the retain cycle.
  private(set) var observer: (any UpstreamObserver)?
  /// An upgrade request waits here until the peer's SETTINGS show whether it supports extended CONNECT.
  private var waitingHead: Exchange.KeptHead?
  private var openedAt = Instant.zero
  private var requestIsWhole = false
  /// After a CONNECT or a 101, each direction closes independently.
  private var isTunnel = false
  private var tunnelAnswerHasEnded = false
  /// The request asks for a tunnel or another protocol, and has no answer yet.
  private var asksForTunnel = false
  /// The tunnel or upgrade was accepted. From now on the client expects data from the peer only after sending some.
  private(set) var isEstablishedTunnel = false

  /// The session asked to stop writing until it says `canWrite`.
  private var isFull = false
  private var isCongested = false

  // Whether the response is paused because the client reads more slowly than it arrives.
  private var isPaused = false
  /// The body bytes that have arrived during the pause. `hasEnded` and `trailers` hold back the response's end in the same way.
  private var held = BufferedBody()
  private var hasEnded = false
  private var trailers: HeaderBlock?
  /// A failure that waits until the client has taken the held bytes.
  private var heldFailure: UpstreamFailure?

  /// A failure that `fail(soon:)` has put off until the end of the turn.
  private var failure: UpstreamFailure?
  private var meter = BulkMeter()
  /// Changes whenever this object is reserved or released, which reveals that a callback has ended the attempt.
  private var use: UInt64 = 0

  init(on connection: HTTP2UpstreamConnection) {
    self.connection = connection
    session = connection.session
  }

  var addressText: String { connection.addressText }
  var localAddressText: String { connection.localAddressText }
  var isHTTP2: Bool { true }
  var isNodeLate: Bool { connection.isPeerLate }
  var tls: TLSSession? { connection.tls }
  /// A stream can be opened now; otherwise the observer is told when it can.
  var isReady: Bool { connection.isReady }

  func reserve(for observer: any UpstreamObserver) {
    self.observer = observer
    use &+= 1
    requestIsWhole = false
    isTunnel = false
    tunnelAnswerHasEnded = false
    isFull = false
    isCongested = false
    isPaused = false
    hasEnded = false
    trailers = nil
    meter = BulkMeter()
  }

  /// Sends the further events of the attempt to another observer.
  func report(to observer: any UpstreamObserver) { self.observer = observer }

  func upgrade(for call: any MovableCall) -> any TCPEnd {
    let tunnel = UpstreamTunnel(upgraded: self, for: call)
    observer = tunnel
    isTunnel = true
    return tunnel
  }

  @inline(__always) private func moved(_ count: Int) {
    if meter.count(count, at: connection.worker.loop.now) { connection.noteBulk() }
  }

  // MARK: The request

  func begin(_ head: inout RequestHead, for observer: any UpstreamObserver) {
    if self.observer !== observer { self.observer = observer }
    if head.wantsUpgrade, !session.peerAllowsExtendedConnect {
      guard connection.waitForSettings(self) else { return fail(soon: .noExtendedConnect) }
      waitingHead = Exchange.KeptHead(head)
      return
    }
    open(head)
  }

  private func open(_ head: borrowing RequestHead) {
    openedAt = connection.worker.loop.now
    let ends = head.framing == .none && !head.wantsUpgrade && head.method != .connect
    guard head.fitsHPACK, let stream = session.request(head, ends: ends, owner: self) else {
      let isFit = head.fitsHPACK && session.canSend(head.headers)
      return fail(soon: UpstreamFailure(isFit ? .notProcessed : .malformed(.unfitForHPACK), isSent: false))
    }
    self.stream = stream
    requestIsWhole = ends
    isTunnel = head.method == .connect || (head.wantsUpgrade && observer is UpstreamTunnel)
    asksForTunnel = isTunnel || head.wantsUpgrade
    connection.streamOpened()
  }

  /// Called when the peer's SETTINGS have arrived.
  func settingsArrived() {
    guard let head = waitingHead?.head else { return }
    waitingHead = nil
    guard session.peerAllowsExtendedConnect else { return fail(.noExtendedConnect) }
    open(head)
    connection.flush()
  }

  func write(_ body: UnsafeBufferPointer<UInt8>) {
    if lend(ifSet: &stream, to: { session.write($0, body) }) == false { isFull = true }
    moved(body.count)
    if isEstablishedTunnel { connection.tunnelWrote() }
  }

  /// See `TCPEnd.write(from:)`.
  func write(from socket: any TCPEnd) -> IOResult? {
    guard let stream, let (read, mayGoOn) = session.write(stream, from: socket) else { return nil }
    if !mayGoOn { isFull = true }
    guard case .bytes(let count) = read else { return read }
    moved(count)
    if isEstablishedTunnel { connection.tunnelWrote() }
    return read
  }

  /// Whether the request may move if the peer is silent. That holds for an unanswered tunnel, or an unanswered safe request without a body.
  var canBeSentAgain: Bool { asksForTunnel || stream?.awaitsResponseToSafeHead == true }

  func end(trailers: HeaderBlock?) {
    if (trailers?.decodedBytes ?? 0) > ProxyLimits.sharedTrailerBytes, !connection.isMesh, let stream = stream.take() {
      session.reset(stream, .cancel)
      return fail(soon: UpstreamFailure(.malformed(MessageError(.trailersTooLarge, status: 502))))
    }
    requestIsWhole = true
    lend(ifSet: &stream) { session.end($0, trailers: trailers) }
    if tunnelAnswerHasEnded { release() }
  }

  var pendingOutput: Int { isFull ? ProxyLimits.outputHighWater : stream?.pending ?? 0 }
  func waitForRoom() { isCongested = true }
  func flush() { connection.flush() }

  func canWrite() {
    isFull = false
    guard isCongested else { return }
    isCongested = false
    observer?.upstreamCanTakeMore()
  }

  // MARK: The response

  func responded(_ stream: HTTP2Stream, ends: Bool) {
    guard let observer, self.stream === stream else { return }
    connection.touch(observer)
    if stream.response.isInterim { return observer.upstreamInterim(&stream.response) }
    if asksForTunnel {
      asksForTunnel = false
      isEstablishedTunnel = true
      connection.tunnelEstablished()
    }
    observer.upstreamResponded(&stream.response)
    if ends, self.stream === stream { finish(trailers: nil) }
  }

  func received(_ bytes: UnsafeBufferPointer<UInt8>, of stream: HTTP2Stream) {
    guard let observer, self.stream === stream else { return }
    moved(bytes.count)
    if isPaused {
      held.append(bytes)
    } else {
      connection.touch(observer)
      session.consumed(stream, bytes.count)
      observer.upstreamBody(bytes)
    }
  }

  func ended(_ stream: HTTP2Stream, trailers: HeaderBlock?) {
    guard observer != nil, self.stream === stream else { return }
    if isPaused {
      hasEnded = true
      self.trailers = trailers
    } else {
      finish(trailers: trailers)
    }
  }

  var heldBytes: Int { held.count }

  func pause() { isPaused = true }

  func resume() {
    guard isPaused, let observer else { return }
    isPaused = false
    let originalUse = use
    while use == originalUse, !isPaused, let bytes = held.takePart() {
      if let stream {
        session.consumed(stream, bytes.count)
        connection.flush()
      }
      bytes.withUnsafeBufferPointer { observer.upstreamBody($0) }
      observer.flushClient()
    }
    // The client may have paused again or disconnected in the meantime.
    guard use == originalUse, !isPaused, hasEnded || heldFailure != nil else { return }
    if let heldFailure { fail(heldFailure) } else { finish(trailers: trailers) }
    observer.flushClient()
  }

  // MARK: Ends

  /// Completes the response and closes the stream, discarding the rest of the request body.
  private func finish(trailers: HeaderBlock?) {
    guard let observer else { return }
    connection.touch(observer)
    if isTunnel, !requestIsWhole {
      tunnelAnswerHasEnded = true
      return observer.upstreamEnded(trailers: nil)
    }
    if !requestIsWhole, let stream { session.reset(stream, .cancel) }
    release()
    observer.upstreamEnded(trailers: trailers)
  }

  /// The stream ended without a complete response.
  func closed(_ end: HTTP2StreamEnd, of stream: HTTP2Stream, connectionEnd: HTTP2UpstreamEnd?) {
    guard self.stream === stream else { return }
    // Held bytes of a complete response go out first.
    if hasEnded, !isTunnel || requestIsWhole {
      self.stream = nil
      return
    }
    let originalUse = use
    // A tunnel gets all held bytes now, however often it pauses.
    while isTunnel, isPaused, use == originalUse { resume() }
    guard use == originalUse else { return }
    var failure = UpstreamFailure(.reset, isSent: !end.isNotProcessed)
    failure.cause = end.cause
    if let refusal = end.refusal {
      failure.reason = .malformed(refusal)
    } else if end.isNotProcessed {
      failure.reason = .notProcessed
    }
    // A failure to connect overrides all else. Any other end of the connection gives the reason only if the stream has none.
    if let connectionEnd {
      if case .connect = connectionEnd.reason {
        failure = UpstreamFailure(connectionEnd.reason, isSent: false)
      } else {
        if !end.isNotProcessed, end.refusal == nil { failure.reason = connectionEnd.reason }
        describe(connectionEnd, in: &failure)
      }
    }
    guard !held.isEmpty else { return fail(failure) }
    self.stream = nil
    heldFailure = failure
  }

  var hasOtherEndpoint: Bool { observer?.hasOtherEndpoint == true }

  /// Tells the observer that the peer is silent.
  func isLate(_ silence: Silence, heardAt: Instant) {
    var silence = silence
    silence.isSent = stream != nil
    silence.isStale = heardAt < openedAt
    guard let observer, failure == nil else { return }
    connection.touch(observer)
    observer.upstreamIsLate(silence)
  }

  /// Fails a request for a tunnel that has had no answer, as if its connection had ended.
  func giveUpOnTunnel(_ end: HTTP2UpstreamEnd) {
    guard asksForTunnel, let stream else { return }
    session.reset(stream, .cancel)
    var failure = UpstreamFailure(end.reason)
    describe(end, in: &failure)
    fail(failure)
  }

  private func describe(_ end: HTTP2UpstreamEnd, in failure: inout UpstreamFailure) {
    failure.isStale = end.lastReceived < openedAt
    failure.isSilent = end.isSilent
    // Report a missed PING only for peers outside the mesh. An unresponsive node is reported as lost instead.
    if end.isSilent, !connection.isMesh { failure.cause = .missedPing }
    failure.isBetweenSites = connection.route != nil
    failure.isNodeLost = connection.isMesh && connection.route == nil
  }

  func fail(_ failure: UpstreamFailure) {
    guard let observer else { return }
    connection.touch(observer)
    release()
    observer.upstreamFailed(failure)
  }

  /// Defers the failure, because the exchange still uses the request after `begin` returns.
  private func fail(soon failure: UpstreamFailure) {
    self.failure = failure
    connection.worker.loop.atEndOfTurn(self)
  }

  func turnEnded() {
    guard let failure else { return }
    self.failure = nil
    let observer = observer
    fail(failure)
    observer?.flushClient()
  }

  func cancel() {
    guard observer != nil else { return }
    if let stream {
      if isEstablishedTunnel { session.cut(stream, .cancel) } else { session.reset(stream, .cancel) }
      connection.flush()
    } else {
      connection.stopWaiting(self)
    }
    release()
  }

  /// Makes this object available for another attempt.
  private func release() {
    observer = nil
    use &+= 1
    stream = nil
    waitingHead = nil
    failure = nil
    heldFailure = nil
    held.removeAll()
    hasEnded = false
    connection.streamReleased(self)
    isEstablishedTunnel = false
  }
}
