import Primitives

/// Infers from the order of an opaque connection's bytes how long its client waits for the server. Times are in nanoseconds.
struct AnswerWait {
  /// Writes separated by less than this gap are treated as one message.
  private static let messageGap: UInt64 = 50_000_000

  private var bytesFromServer: UInt64 = 0
  /// When the client last sent bytes; 0 if the server has sent some since.
  private var askedAt: UInt64 = 0
  /// The longest gap between the client's unanswered writes. A client that times out often sends a final message.
  private var pause: UInt64 = 0
  /// The protocol has messages that get no answer, such as acknowledgements, so silence means nothing.
  private var hasOneWayMessages: Bool = false

  @inline(__always) mutating func moved(bytesFromServer total: UInt64, at now: Instant) {
    guard exchange(&bytesFromServer, with: total) != total else {
      if askedAt != 0 { pause = max(pause, now.nanoseconds &- askedAt) }
      askedAt = now.nanoseconds
      return
    }
    if pause >= Self.messageGap { hasOneWayMessages = true }
    askedAt = 0
    pause = 0
  }

  func length(at now: Instant) -> UInt64 { askedAt == 0 || hasOneWayMessages ? 0 : max(pause, now.nanoseconds &- askedAt) }
}
