import HTTPCodec
import Primitives

/// One stream of a session: the heads that arrived on it, what waits to be sent on it, and its user's own object.
///
/// Streams are used again for later requests of the connection, so that their storage stays warm. Take a head by `swap`;
/// the storage left in its place is used for the next one.
public final class HTTP2Stream {
  /// The plain values that begin anew with each use.
  struct State: Sendable {
    /// Its place in the session's table; nil once it is closed.
    var slot: Int?
    /// The user knows of the stream and has to be told of its end.
    var isAnnounced: Bool = false
    /// The user reset the stream, or it closed: no more events.
    var isDetached: Bool = false
    /// What the request asked, to read the response's framing by.
    var method: HTTPMethod = .get
    /// Server: an extended CONNECT, to be answered 200 where HTTP/1 says 101.
    var isExtendedConnect: Bool = false
    /// Server: when the request arrived.
    var openedAt: Instant = .zero
    var movedAt: Instant = .zero

    // The peer's message.
    var hasFinalHead: Bool = false
    var hasEnded: Bool = false
    var isSwallowing: Bool = false
    var refusal: MessageError?
    var interims: InterimBudget = .init()
    /// The bytes that the body still lacks, if its length was announced.
    var bodyBytesLeft: UInt64?
    var window: ReceiveWindow = .init()
    var growth: WindowGrowth = .init()
    /// Body bytes delivered and not yet consumed: the stream's window stays closed by them.
    var unconsumed: Int = 0
    /// Those of them that the connection's window stays closed by, too.
    var withheld: Int = 0

    // Our message.
    var hasSentHead: Bool = false
    var hasBody: Bool = false
    /// The user has written all of it.
    var sendEnds: Bool = false
    /// Its last frame has left the session.
    var isEndSent: Bool = false
    /// A reset with this code is queued, and nothing may follow it.
    var resetCode: HTTP2Code?
    /// Where the unsent bytes of `sendBuffer` begin.
    var sendStart: Int = 0
    var sendWindow: Int = 0
    var hasTurn: Bool = false
    /// The writer was told to pause and waits for `canWrite`.
    var isPaused: Bool = false
    /// A whole frame or more has waited, so small messages go first.
    var isBulk: Bool = false
  }

  /// Bytes of buffer a stream keeps for its next use.
  private static let warmBytes: Int = 16 * 1024

  public private(set) var id: Int32 = 0
  /// An object that the session's user keeps with the stream; released when the stream closes.
  public var owner: AnyObject?
  /// The request that arrived (server).
  public var request: RequestHead = .init()
  /// The response that arrived (client): interim, then final.
  public var response: ResponseHead = .init()
  /// The trailers that arrived; valid in `messageEnded`.
  public var trailers: HeaderBlock = .init()

  var state: State = .init()
  /// Client: the protocol that the request asked for.
  var upgrade: [UInt8]?
  var sendBuffer: [UInt8] = []
  var sendTrailers: HeaderBlock?

  init() {}

  /// Client: sending its request once more would do no harm.
  public var awaitsResponseToIdempotentHead: Bool {
    !state.hasFinalHead && !state.hasBody && state.sendEnds && state.method.isIdempotent
  }

  /// Server: each direction ends by itself.
  var isTunnel: Bool { state.isExtendedConnect || state.method == .connect }

  /// Bytes written to the stream and not yet framed: the peer's window, or the connection, does not take them.
  public var pending: Int { sendBuffer.count - state.sendStart }

  /// Server: the whole response has left, and the rest of the request is being dropped.
  public var isSwallowing: Bool { state.isSwallowing }

  /// When a DATA frame was last sent or swallowed.
  public var movedAt: Instant { state.movedAt }

  /// Frees the send buffer if it is empty: for streams that stay open and are seldom written to.
  public func releaseSendBuffer() {
    if pending == 0 {
      sendBuffer = []
      state.sendStart = 0
    }
  }

  func reset(id: Int32, slot: Int) {
    self.id = id
    state = State(slot: slot)
    if upgrade != nil { upgrade = nil }
  }

  /// Removes the first `count` pending bytes.
  func advance(by count: Int, keepingUpTo limit: Int) {
    state.sendStart += count
    if pending == 0 {
      // A bulk writer brings twice the limit at once, and the allocator rounds that up.
      sendBuffer.removeAll(keepingCapacity: sendBuffer.capacity < 3 * limit)
      state.sendStart = 0
    } else if state.sendStart >= limit, state.sendStart >= pending {
      // Any earlier, a long body would be moved again for each part of it that is sent.
      sendBuffer.removeSubrange(0..<state.sendStart)
      state.sendStart = 0
    }
  }

  /// Drops what waits to be sent.
  func discardPending() {
    if pending > 0 || sendBuffer.capacity > Self.warmBytes {
      sendBuffer = []
      state.sendStart = 0
    }
    if sendTrailers != nil { sendTrailers = nil }
  }
}
