import HTTP2
import HTTPCodec
import Networking
import Primitives

/// One request of an HTTP/2 client: a stream, with the exchange that serves it. Used for stream after stream.
final class HTTP2Downstream: Downstream {
  let connection: HTTP2DownstreamConnection
  private let session: HTTP2Session
  let exchange: Exchange
  /// Nil once the stream is over.
  private(set) var stream: HTTP2Stream?
  /// This request's index in the connection's `requests`.
  var slot = 0

  // The request's body: bytes that have arrived and were not taken.
  private var waiting = BufferedBody()
  /// The body bytes being delivered right now. They are buffered only if the exchange cannot consume them.
  private var arriving = UnsafeBufferPointer<UInt8>(start: nil, count: 0)
  private var hasEnded = false
  private(set) var requestTrailers: HeaderBlock?

  /// The session asked to stop writing until it says `canWrite`.
  private(set) var isFull = false
  /// The time of the stream's last activity.
  private(set) var movedAt = Instant.zero

  init(on connection: HTTP2DownstreamConnection) {
    self.connection = connection
    session = connection.session
    exchange = Exchange(for: connection.caller, worker: connection.worker)
    exchange.client = self
  }

  // MARK: What arrives

  func begin(_ stream: HTTP2Stream, ends: Bool) {
    take(stream, ends: ends)
    swap(&exchange.head, &stream.request)
    exchange.begin(at: connection.worker.loop.now)
    exchange.pumpRequestBody()
  }

  func refuse(_ stream: HTTP2Stream, _ error: MessageError) {
    take(stream, ends: false)
    exchange.refuse(error, answering: stream.request.method, since: connection.worker.loop.now)
  }

  private func take(_ stream: HTTP2Stream, ends: Bool) {
    self.stream = stream
    hasEnded = ends
    requestTrailers = nil
    isFull = false
    movedAt = connection.worker.loop.now
  }

  func receive(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let stream else { return }
    // Bytes after a final answer are dropped.
    guard !exchange.phase.isIdle else { return session.consumed(stream, bytes.count) }
    if waiting.isEmpty {
      arriving = bytes
      exchange.pumpRequestBody()
      let rest = arriving
      arriving = UnsafeBufferPointer(start: nil, count: 0)
      waiting.append(rest)
    } else {
      waiting.append(bytes)
    }
  }

  func requestEnded(trailers: HeaderBlock?) {
    hasEnded = true
    requestTrailers = trailers
    if !exchange.phase.isIdle { exchange.pumpRequestBody() }
  }

  func canWrite() {
    isFull = false
    exchange.clientCanTakeMore()
  }

  /// Called when the stream closes. If the exchange has not finished, the client has cancelled.
  func closed(_ end: HTTP2StreamEnd) {
    exchange.tunnel?.takeAllThatCame(hasEnded: hasEnded)
    release()
    exchange.clientGone(end.cause)
  }

  private func release() {
    stream = nil
    waiting.removeAll()
  }

  // MARK: What the exchange uses

  func nextBodyEvent() throws(MessageError) -> BodyEvent {
    guard let stream else { return .needMore }
    if !arriving.isEmpty {
      let bytes = arriving
      arriving = UnsafeBufferPointer(start: nil, count: 0)
      exchange.requestBody(bytes)
      consumed(stream, bytes.count)
      return .data
    }
    if let bytes = waiting.takePart() {
      movedAt = connection.worker.loop.now
      bytes.withUnsafeBufferPointer { exchange.requestBody($0) }
      consumed(stream, bytes.count)
      return .data
    }
    return hasEnded ? .end : .needMore
  }

  func takeArrivingBody() -> UnsafeRawBufferPointer? {
    guard !arriving.isEmpty, let stream else { return nil }
    consumed(stream, arriving.count)
    return UnsafeRawBufferPointer(Swift.exchange(&arriving, with: .init(start: nil, count: 0)))
  }

  /// Returns flow-control credit to the client for the bytes that the exchange has consumed.
  private func consumed(_ stream: HTTP2Stream, _ count: Int) {
    session.consumed(stream, count)
    connection.flush()
  }

  var requestIsComplete: Bool { hasEnded && waiting.isEmpty && arriving.isEmpty }

  func interim(_ head: borrowing ResponseHead) {
    if let stream { session.interim(stream, head) }
  }

  func respond(_ head: borrowing ResponseHead, closing: Bool) -> Int {
    guard stream != nil else { return 0 }
    let ends = head.status != 101 && (head.framing == .none || head.framing == .length(0))
    lend(ifSet: &stream) { session.respond($0, head, ends: ends) }
    return head.headers.decodedBytes
  }

  func write(_ body: UnsafeBufferPointer<UInt8>) {
    if lend(ifSet: &stream, to: { session.write($0, body) }) == false { isFull = true }
  }

  /// See `TCPEnd.write(from:)`.
  func write(from socket: any TCPEnd) -> IOResult? {
    guard let stream, let (read, mayGoOn) = session.write(stream, from: socket) else { return nil }
    if !mayGoOn { isFull = true }
    return read
  }

  func end(trailers: HeaderBlock?) {
    lend(ifSet: &stream) { session.end($0, trailers: trailers) }
  }

  var pendingOutput: Int { isFull && stream != nil ? ProxyLimits.outputHighWater : stream?.pending ?? 0 }

  func flush() { connection.flush() }

  func giveSocket() -> SocketEnd? { nil }

  func touch() {
    movedAt = connection.worker.loop.now
    connection.watchForIdleStreams()
  }

  func awaitBody(within limit: Duration) {
    movedAt = connection.worker.loop.now
    connection.look(within: limit)
  }

  func takeTimeouts(of manager: ConnectionManager) { connection.takeTimeouts(of: manager) }

  /// Flushes the response. If the request is incomplete, the session discards the rest of it, for a limited time.
  func exchangeEnded(keepAlive: Bool) {
    if !hasEnded {
      movedAt = connection.worker.loop.now
      connection.look(within: ProxyLimits.lingerPause)
    }
    flush()
  }

  /// The exchange is over, and the client has yet to end its request.
  var isAnsweredEarly: Bool { exchange.phase.isIdle && !hasEnded }

  /// Whether to stop discarding the request body after the response: the client has paused or sent for too long, as for HTTP/1.
  func hasSwallowedEnough(at now: Instant) -> Bool {
    guard let stream, stream.isSwallowing else { return false }
    return now - stream.movedAt >= ProxyLimits.lingerPause || now - movedAt >= ProxyLimits.lingerTime
  }

  /// Nil for a tunnel, which its relay reports.
  func holding(in census: Census) -> Holding? {
    guard let stream, exchange.tunnel == nil else { return nil }
    var holding = exchange.holding(in: census) { [self] in
      guard self.stream === stream else { return }
      exchange.shed()
      // A request that was answered early would keep its stream for the rest of its body.
      if self.stream === stream, !waiting.isEmpty { drop() }
    }
    holding.queuedBytes += pendingOutput + waiting.count
    holding.standstill = census.now - max(movedAt, stream.movedAt)
    return holding
  }

  var heldBytes: Int { waiting.count }

  func drop() {
    guard let stream else { return }
    release()
    session.reset(stream, .enhanceYourCalm)
    connection.streamEnded(self)
    flush()
  }

  func drainConnection() { connection.drain() }

  func abort(_ code: HTTP2Code) {
    guard let stream else { return }
    release()
    session.cut(stream, code)
    connection.streamEnded(self)
    flush()
  }
}
