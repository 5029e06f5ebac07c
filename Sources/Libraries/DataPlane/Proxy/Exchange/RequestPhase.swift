/// The state machine of a request. Unoptimised builds stop at a transition that is not allowed.
///
///     idle ─▶ deciding ─▶ connecting ─▶ sending ─▶ responding or tunnel ─▶ idle
///                ▲────────────┴────────────┴───────────┘ reconsider
///
/// A local reply or a CONNECT skips phases, and a request can end in any of them.
struct RequestPhase {
  private enum State { case idle, deciding, connecting, sending, responding, tunnel }

  private var state = State.idle

  var isIdle: Bool { state == .idle }
  /// Whether the request is waiting for an admission decision, a delay or DNS, with no attempt in flight.
  var isDeciding: Bool { state == .deciding }
  var isConnecting: Bool { state == .connecting }
  /// The request goes out or has gone out, and no response has come.
  var isSending: Bool { state == .sending }
  /// The head of a response has gone to the filters or to the client.
  var isResponding: Bool { state == .responding }
  var isTunnel: Bool { state == .tunnel }

  var isAttempting: Bool { isConnecting || isSending }
  var awaitsResponse: Bool { isDeciding || isAttempting }
  var hasResponse: Bool { isResponding || isTunnel }

  mutating func begin() { move(to: .deciding, isAllowed: isIdle) }
  mutating func beginAttempt() { move(to: .connecting, isAllowed: awaitsResponse) }
  mutating func beginSending() { move(to: .sending, isAllowed: awaitsResponse) }
  mutating func beginResponse() { move(to: .responding, isAllowed: awaitsResponse) }
  mutating func beginTunnel() { move(to: .tunnel, isAllowed: isDeciding || isSending) }

  /// Gives up an attempt, or a response of which the client has seen nothing.
  mutating func reconsider() { move(to: .deciding, isAllowed: awaitsResponse || isResponding) }

  /// Returns false if the request has ended before, so that it is recorded only once.
  @discardableResult mutating func end() -> Bool { exchange(&state, with: .idle) != .idle }

  @inline(__always) private mutating func move(to next: State, isAllowed: Bool) {
    assert(isAllowed, "a request cannot go from \(state) to \(next)")
    state = next
  }
}
