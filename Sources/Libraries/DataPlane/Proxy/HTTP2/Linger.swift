import Primitives

/// Decides how long an HTTP/2 connection stays after its last frame, if the peer does not close it first.
///
/// A peer sends WINDOW_UPDATE as it reads. A closed socket would answer with a reset, which destroys what the peer has yet to read.
struct Linger: Sendable {
  enum Step: Sendable { case wait, endWriting, close }

  /// How long the peer may go without acknowledging any data in the kernel's send buffer.
  private let stallLimit: Duration
  /// Whether the FIN waits until the peer has received everything and has been silent for one polling interval.
  private let delaysEnd: Bool
  private var hasEndedWriting: Bool = false
  private var unacknowledgedBytes: Int = .max
  private var sentAt: Instant
  private var heardAt: Instant

  init(stallLimit: Duration, delaysEnd: Bool, at now: Instant) {
    self.stallLimit = stallLimit
    self.delaysEnd = delaysEnd
    sentAt = now
    heardAt = now
  }

  mutating func hear(at now: Instant) { heardAt = now }

  /// Decides the next step. Call it immediately, and then every `ProxyLimits.lingerLook`.
  mutating func look(at now: Instant, unacknowledgedBytes: Int) -> Step {
    if unacknowledgedBytes < self.unacknowledgedBytes { sentAt = now }
    self.unacknowledgedBytes = unacknowledgedBytes
    let silence = unacknowledgedBytes == 0 ? now - max(sentAt, heardAt) : .zero
    if silence >= ProxyLimits.lingerTime || now - sentAt >= stallLimit { return .close }
    guard !hasEndedWriting, !delaysEnd || silence >= ProxyLimits.lingerLook else { return .wait }
    hasEndedWriting = true
    return .endWriting
  }
}
