import HTTP2
import HTTPCodec

/// An HTTP/2 stream as one side of a relay.
final class StreamEnd: RelayEnd {
  private(set) var peer: (any RelayEnd)?
  var answer: ((Bool) -> Void)?
  private let lane: Lane
  private var stream: HTTP2Stream?
  /// Received bytes whose flow-control credit is withheld until the opposite end can take more.
  private var unconsumed: Int = 0
  /// Until data arrives, the TLS handshake inside the stream is incomplete, so no call has used it.
  private(set) var hasReceived: Bool = false

  init(_ stream: HTTP2Stream, on lane: Lane) {
    self.stream = stream
    self.lane = lane
    stream.owner = self
  }

  var isGone: Bool { stream == nil }

  func start(with peer: any RelayEnd) {
    self.peer = peer
    if lane.session.role == .server { respond(200, ends: false) }
  }

  func refuse(_ refusal: StreamRefusal) {
    respond(refusal.rawValue, ends: true)
    _ = detach()
  }

  private func respond(_ status: Int, ends: Bool) {
    guard let stream else { return }
    var head = ResponseHead()
    head.begin(status: status, framing: ends ? .none : .untilClose)
    lane.session.respond(stream, head, ends: ends)
    lane.wire.flush()
  }

  func send(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
    guard let stream else { return true }
    lane.wire.flush()
    return lane.session.write(stream, bytes)
  }

  func resume() {
    guard let stream, unconsumed > 0 else { return }
    lane.session.consumed(stream, unconsumed)
    unconsumed = 0
    lane.wire.flush()
  }

  func finish() {
    resume()
    if let stream = detach() { lane.session.end(stream) }
  }

  func abort() { if let stream = detach() { lane.session.reset(stream, .cancel) } }

  private func detach() -> HTTP2Stream? {
    lane.wire.flush()
    peer = nil
    answer = nil
    stream?.owner = nil
    return stream.take()
  }

  // MARK: What the lane tells

  func answered(isOpen: Bool) { answer.take()?(isOpen) }

  func received(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let peer else { return abort() }
    unconsumed += bytes.count
    hasReceived = true
    if peer.send(bytes) { resume() }
  }

  func ended() {
    guard let peer else { return abort() }
    peer.finish()
    finish()
  }

  func giveUp() {
    if let stream { lane.session.reset(stream, .cancel) }
    lost()
  }

  func lost() {
    stream = nil
    peer.take()?.abort()
    answered(isOpen: false)
  }
}
