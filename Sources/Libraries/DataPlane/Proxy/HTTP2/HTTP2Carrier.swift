import HTTP2
import Networking
import Primitives

/// Moves the bytes of one HTTP/2 session over one connection: what comes goes in at once, what the session has to say goes
/// out once a turn, so that frames of many streams share a write and a TLS record.
final class HTTP2Carrier: EventHandler, TurnHandler {
  let session: HTTP2Session
  private let worker: Worker
  private var stream: ByteStream
  /// Held until the connection is closed.
  private var owner: (any HTTP2CarrierOwner)?
  private var registration: Registration?
  private var output = OutputBuffer()
  private var backlog: SendBacklog
  private var canRead = true
  private var peerClosed = false
  private var isTurnAsked = false
  private(set) var isClosed = false

  /// - Parameter isMesh: the calls of many clients share the connection.
  init(_ stream: consuming ByteStream, _ session: HTTP2Session, for owner: any HTTP2CarrierOwner, isMesh: Bool, worker: Worker)
  {
    backlog = isMesh ? SendBacklog() : .unlimited
    self.stream = stream
    self.session = session
    self.owner = owner
    self.worker = worker
  }

  /// Watches the connection. Fails when the kernel cannot.
  func open() throws(SystemError) {
    registration = try worker.loop.register(stream.descriptor, self)
    flush()
  }

  var tls: TLSSession? { stream.tls }
  var descriptor: Int32 { stream.descriptor }
  var localAddress: SocketAddress? { localAddressOf(stream.descriptor) }

  // MARK: Reading

  func ready(_ readiness: Readiness) {
    if !readiness.isDisjoint(with: [.peerClosed, .hangup, .error]) { peerClosed = true }
    if readiness.contains(.writable), !output.isEmpty || backlog.isWaiting { write() }
    if readiness.contains(.readable) {
      canRead = true
      read()
    }
  }

  /// Bytes that were read before the connection was known to be HTTP/2.
  func receive(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let owner, !bytes.isEmpty else { return }
    session.withholdsConnectionWindow = worker.overload.level > .normal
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
    let buffer = worker.bulkBuffers.take()
    var reads = 0
    while canRead, !isClosed, session.failure == nil {
      // Others have to get their turn, too.
      guard reads < ProxyLimits.readsPerTurn else {
        flush()
        break
      }
      reads += 1
      readOnce(into: buffer)
    }
    worker.bulkBuffers.give(buffer)
  }

  private func readOnce(into buffer: ReadBuffer) {
    switch buffer.fill(from: stream) {
    case .bytes:
      if !peerClosed, buffer.hasDrained(stream) { canRead = false }
      receive(buffer.bytes)
      buffer.removeAll()
    case .wouldBlock: canRead = false
    case .endOfStream: lost(.closed)
    case .failed: lost(stream.certificateRefusal.map { .refused($0) } ?? .reset)
    }
  }

  // MARK: Writing

  /// Writes at the end of this turn.
  func flush() {
    guard !isTurnAsked, !isClosed else { return }
    isTurnAsked = true
    worker.loop.atEndOfTurn(self)
  }

  func turnEnded() {
    isTurnAsked = false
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
        if session.limits.limitsFlight { session.advance(to: worker.loop.now) }
        session.send(into: &output.bytes, upTo: min(room, ProxyLimits.framesPerWrite))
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
    if session.isFinished { lost(.finished) }
  }

  // MARK: The end

  private func lost(_ reason: HTTP2CarrierEnd) {
    guard let owner else { return }
    close()
    owner.carrier(self, lost: reason)
  }

  /// Like `close`, but the kernel drops what the peer has not taken, which it would otherwise deliver for minutes.
  func reset() {
    if !isClosed { stream.resetOnClose() }
    close()
  }

  /// Ends the connection. The owner is not told.
  func close() {
    guard !isClosed else { return }
    isClosed = true
    if let registration { worker.loop.deregister(registration) }
    registration = nil
    stream.close()
    owner = nil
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
  /// All bytes of one read were taken.
  func carrierReceived(_ carrier: HTTP2Carrier)
  /// The connection is gone; `session.connectionLost` is still to be called.
  func carrier(_ carrier: HTTP2Carrier, lost reason: HTTP2CarrierEnd)
  /// The peer broke the protocol; the GOAWAY goes out at the end of the turn.
  func carrier(_ carrier: HTTP2Carrier, failed error: HTTP2Error)
}
