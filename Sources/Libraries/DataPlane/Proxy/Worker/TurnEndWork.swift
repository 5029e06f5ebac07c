import Primitives

/// The work that a worker has put off until the end of the event loop's turn.
///
/// Doing the work may add more, so the worker takes it out first and no method here calls back.
struct TurnEndWork {
  /// An exchange is reused for later requests, so the serial number says which request was woken.
  typealias WokenRequest = (exchange: Exchange, serial: UInt64)

  private var isScheduled: Bool = false
  private var woken: [WokenRequest] = []
  private var resumed: [any ClientConnection] = []

  mutating func add(woken exchange: Exchange) { woken.append((exchange, exchange.serial)) }

  mutating func add(resumed connection: any ClientConnection) { resumed.append(connection) }

  /// Returns true for the first call since `begin`, after which the caller has to tell the event loop.
  @inline(__always) mutating func schedule() -> Bool {
    guard !isScheduled else { return false }
    isScheduled = true
    return true
  }

  @inline(__always) mutating func begin() { isScheduled = false }

  @inline(__always) mutating func takeWoken() -> [WokenRequest] { exchange(&woken, with: []) }

  @inline(__always) mutating func takeResumed() -> [any ClientConnection] { exchange(&resumed, with: []) }
}
