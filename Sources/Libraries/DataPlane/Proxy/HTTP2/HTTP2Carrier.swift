import HTTP2
import Networking
import Primitives

/// Does the socket I/O of one HTTP/2 session. Input is processed at once; output is written once per event loop iteration, so
/// that frames of many streams share a write and a TLS record.
final class HTTP2Carrier: EventHandler, TurnHandler, TimerHandler {
  let session: HTTP2Session
  private let worker: Worker
  private var stream: ByteStream
  /// Held until the session is over.
  private var owner: (any HTTP2CarrierOwner)?
  /// Called once the socket is closed, which may be long after the session's end.
  var whenClosed: (() -> Void)?
  private var registration: Registration?
  private var output = OutputBuffer()
  private var backlog: SendBacklog
  private var canRead = true
  private var peerClosed = false
  private var isTurnAsked = false
  /// The session is over. The socket may still linger.
  private(set) var isClosed = false
  private var linger: Linger?
  private var lingerTimer: TimerToken = .none

  /// - Parameter isMesh: whether the connection is between nodes, so that the calls of many clients share it.
  init(_ stream: consuming ByteStream, _ session: HTTP2Session, for owner: any HTTP2CarrierOwner, isMesh: Bool, worker: Worker)
  {
    backlog = isMesh ? SendBacklog() : .unlimited
    if isMesh { stream.tls?.keepBuffers() }
    self.stream = stream
    self.session = session
    self.owner = owner
    self.worker = worker
  }

  /// Registers the socket with the event loop.
  func open() throws(SystemError) {
    registration = try worker.loop.register(stream.descriptor, self)
    flush()
  }

  var tls: TLSSession? { stream.tls }
  var descriptor: Int32 { stream.descriptor }
  var localAddress: SocketAddress? { localAddressOf(stream.descriptor) }

  /// The peer's kernel has all that was written.
  var isDelivered: Bool { output.isEmpty && Socket.unacknowledgedBytes(of: stream.descriptor) == 0 }

  // MARK: Reading

  func ready(_ readiness: Readiness) {
    if isClosed { return swallow() }
    if !readiness.isDisjoint(with: [.peerClosed, .hangup, .error]) {
      peerClosed = true
      // Drop unread requests after a reset, because the client may already have retried them elsewhere.
      if readiness.contains(.error), session.role == .server { session.finishShutdown() }
    }
    if readiness.contains(.writable), !output.isEmpty || backlog.isWaiting { write() }
    if readiness.contains(.readable) {
      canRead = true
      read()
    }
  }

  /// Passes received bytes to the session, including those that were read before the connection was known to be HTTP/2.
  func receive(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let owner, !bytes.isEmpty else { return }
    do throws(HTTP2Error) {
      try session.receive(bytes, now: worker.loop.now)
    } catch {
      owner.carrier(self, failed: error)
    }
    owner.carrierReceived(self)
    flush()
  }

  private func read() {
    guard canRead, !isClosed else { return }
    let buffer = worker.buffers.takeForFrames()
    var reads = 0
    while canRead, !isClosed, session.failure == nil {
      // Limit the reads per event loop iteration, so that other connections are not starved.
      guard reads < ProxyLimits.readsPerTurn || !buffer.isEmpty else {
        flush()
        break
      }
      reads += 1
      readOnce(into: buffer)
    }
    deliver(buffer)
    worker.buffers.give(forFrames: buffer)
  }

  private func readOnce(into buffer: ReadBuffer) {
    switch buffer.fill(from: stream) {
    case .bytes(let count):
      if !peerClosed, buffer.hasDrained(stream) { canRead = false }
      // Batch full-size TLS records. Otherwise each would split an HTTP/2 frame, and each half would need its own write.
      if count < ProxyLimits.longRecordBytes || buffer.count > ProxyLimits.framesPerWrite { deliver(buffer) }
    case .wouldBlock: canRead = false
    case .endOfStream: lost(.closed, after: buffer)
    case .failed: lost(stream.certificateRefusal.map { .refused($0) } ?? .reset, after: buffer)
    }
  }

  private func deliver(_ buffer: ReadBuffer) {
    if !buffer.isEmpty { receive(buffer.bytes) }
    buffer.removeAll()
  }

  /// Handles connection loss after processing the buffered bytes. If those cause an error, GOAWAY is still sent.
  private func lost(_ reason: HTTP2CarrierEnd, after buffer: ReadBuffer) {
    deliver(buffer)
    if session.failure == nil { lost(reason) }
  }

  // MARK: Writing

  /// Schedules a write at the end of this event loop iteration.
  func flush() {
    guard !isTurnAsked, !isClosed else { return }
    isTurnAsked = true
    worker.loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isTurnAsked = false
    if isClosed { return swallow() }
    if canRead { read() }
    write()
  }

  private func write() {
    guard !isClosed else { return }
    var writes = 0
    while true {
      if output.isEmpty {
        guard session.wantsWrite else { break }
        guard writes < ProxyLimits.writesPerTurn else { return flush() }
        writes += 1
        let room = backlog.room(in: stream.descriptor)
        guard room > 0 else { return }
        session.advance(to: worker.loop.now)
        let limit = min(room, ProxyLimits.framesPerWrite)
        output.expect(min(limit, session.bufferedBytes))
        session.send(into: &output.bytes, upTo: limit)
        if isClosed { return }
        backlog.wrote(output.pending)
        if output.isEmpty { break }
      }
      switch output.flush(to: stream) {
      case .bytes: continue
      case .wouldBlock: return
      case .endOfStream, .failed:
        // Earlier bytes of the peer may still be there to be read.
        canRead = true
        output.removeAll()
        read()
        return lost(.reset)
      }
    }
    if session.isFinished { finish() }
  }

  // MARK: The end

  private func lost(_ reason: HTTP2CarrierEnd) {
    guard let owner else { return }
    close()
    owner.carrier(self, lost: reason)
  }

  /// The last frame is in the kernel. The socket stays until the peer has read it.
  private func finish() {
    guard !peerClosed, let owner = owner.take() else { return lost(.finished) }
    isClosed = true
    let isOrderly = session.failure == nil
    let stallLimit = isOrderly ? worker.state.options.stalledTimeout : ProxyLimits.lingerLook
    // Delay the FIN, because on EOF Node.js discards response data that its application has not read yet.
    linger = Linger(stallLimit: stallLimit, delaysEnd: isOrderly && session.role == .server, at: worker.loop.now)
    owner.carrier(self, lost: .finished)
    lookAtLinger()
    swallow()
  }

  /// Drops what a lingering socket has received, without decrypting it.
  private func swallow() {
    guard linger != nil else { return }
    for _ in 0..<ProxyLimits.readsPerTurn {
      switch Socket.receive(stream.descriptor, into: worker.buffers.relayScratch) {
      case .bytes: linger?.hear(at: worker.loop.now)
      case .wouldBlock: return
      case .endOfStream, .failed: return close()
      }
    }
    if !exchange(&isTurnAsked, with: true) { worker.loop.atEndOfTurn(self) }
  }

  func timerFired(_ token: TimerToken) { lookAtLinger() }

  private func lookAtLinger() {
    guard linger != nil else { return }
    let unacknowledged = Socket.unacknowledgedBytes(of: stream.descriptor)
    let step = linger?.look(at: worker.loop.now, unacknowledgedBytes: unacknowledged)
    if step == .close { return close() }
    if step == .endWriting { stream.shutdownWrite() }
    lingerTimer = worker.loop.schedule(after: ProxyLimits.lingerLook, self)
  }

  /// Like `close`, but the kernel drops what the peer has not taken, which it would otherwise deliver for minutes.
  func reset() {
    if !isClosed { stream.resetOnClose() }
    close()
  }

  /// Closes the socket at once. The owner is not told.
  func close() {
    isClosed = true
    if let registration = registration.take() { worker.loop.deregister(registration) }
    worker.loop.cancel(lingerTimer)
    stream.close(orderly: linger == nil)
    linger = nil
    owner = nil
    whenClosed.take()?()
  }
}

/// Why a connection is gone.
enum HTTP2CarrierEnd: Equatable {
  /// The session is over, in good order or by its own error.
  case finished
  case closed
  case reset
  /// TLS failed after the handshake: the peer refused our certificate.
  case refused(TLSError)
}

protocol HTTP2CarrierOwner: AnyObject {
  /// Called after all bytes of one read have been processed.
  func carrierReceived(_ carrier: HTTP2Carrier)
  /// The session is over; `session.connectionLost` is still to be called.
  func carrier(_ carrier: HTTP2Carrier, lost reason: HTTP2CarrierEnd)
  /// Called on a protocol error by the peer. The GOAWAY is sent at the end of the event loop iteration.
  func carrier(_ carrier: HTTP2Carrier, failed error: HTTP2Error)
}
