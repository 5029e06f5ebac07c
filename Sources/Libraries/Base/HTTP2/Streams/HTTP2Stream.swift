import HTTPCodec
import Primitives

/// One stream of a session, with its received headers, its unsent data and the object that owns it.
///
/// The session reuses stream objects for later requests, to avoid allocating their buffers again. To keep a request or response
/// head, `swap` it with a spare one. The stream then uses the spare's storage for its next head.
public final class HTTP2Stream {
  /// The state that is reset whenever the stream object is reused.
  struct State: Sendable {
    /// The stream's index in the session's `StreamTable`, or nil once it is closed.
    var slot: Int?
    /// Whether the session's delegate knows of the stream, and so must be notified when it closes.
    var isAnnounced: Bool = false
    /// The user reset the stream, or it closed: no more events.
    var isDetached: Bool = false
    /// The request's method, which determines the framing of the response.
    var method: HTTPMethod = .get
    /// Server: an extended CONNECT, to be answered 200 where HTTP/1 says 101.
    var isExtendedConnect: Bool = false
    /// Server: when the request arrived.
    var openedAt: Instant = .zero
    var movedAt: Instant = .zero

    // State of the incoming message.
    var hasFinalHead: Bool = false
    var hasEnded: Bool = false
    var isSwallowing: Bool = false
    var refusal: MessageError?
    var interims = InterimBudget()
    /// The bytes that the body still lacks, if its length was announced.
    var bodyBytesLeft: UInt64?
    var window = ReceiveWindow()
    var growth = WindowGrowth()
    /// Body bytes that were delivered but not yet consumed, and still count against the stream window.
    var unconsumed: Int = 0
    /// The part of `unconsumed` that also counts against the connection window.
    var withheld: Int = 0

    // State of the outgoing message.
    var hasSentHead: Bool = false
    var hasBody: Bool = false
    /// The caller has written the whole outgoing message.
    var sendEnds: Bool = false
    /// Whether the stream's final frame has been written to the output.
    var isEndSent: Bool = false
    /// A reset with this code is queued, and nothing may follow it.
    var resetCode: HTTP2Code?
    /// Where the unsent bytes of `sendBuffer` begin.
    var sendStart: Int = 0
    var sendWindow: Int = 0
    var hasTurn: Bool = false
    /// The writer was told to pause and waits for `canWrite`.
    var isPaused: Bool = false
    /// The stream has buffered a full frame or more, so streams with small messages take priority over it.
    var isBulk: Bool = false
  }

  /// Bytes of buffer a stream keeps for its next use.
  private static let warmBytes: Int = 16 * 1024

  public private(set) var id: Int32 = 0
  /// An object that the session's user keeps with the stream; released when the stream closes.
  public var owner: AnyObject?
  /// The request that arrived (server).
  public var request = RequestHead()
  /// The response that arrived (client): interim, then final.
  public var response = ResponseHead()
  /// The trailers that arrived; valid in `messageEnded`.
  public var trailers = HeaderBlock()

  var state = State()
  /// Client: the protocol that the request asked for.
  var upgrade: [UInt8]?
  private var sendBuffer: [UInt8] = []
  var sendTrailers: HeaderBlock?

  init() {}

  /// On a client, whether a copy of the stream's request may be sent elsewhere.
  public var awaitsResponseToSafeHead: Bool { !state.hasFinalHead && !state.hasBody && state.sendEnds && state.method.isSafe }

  /// Server: whether this is a CONNECT tunnel, whose two directions close independently.
  var isTunnel: Bool { state.isExtendedConnect || state.method == .connect }

  /// Bytes written to the stream and not yet framed: the peer's window, or the connection, does not take them.
  public var pending: Int { sendBuffer.count - state.sendStart }

  /// Server: the whole response has left, and the rest of the request is being dropped.
  public var isSwallowing: Bool { state.isSwallowing }

  /// The time at which a DATA frame was last sent, or last received and discarded.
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

  @inline(__always) func append(_ bytes: Span<UInt8>) {
    if bytes.count > FrameHead.payloadBytesMax, sendBuffer.isEmpty { leaveRoomForHead() }
    sendBuffer.append(bytes)
  }

  /// Appends the bytes that `fill` writes, and returns their number.
  func append(atMost limit: Int, by fill: (UnsafeMutableRawBufferPointer) -> Int) -> Int {
    let hadRoom = sendBuffer.capacity >= limit
    if sendBuffer.isEmpty { leaveRoomForHead() }
    let before = sendBuffer.count
    sendBuffer.append(atMost: limit) { $0.fill(fill) }
    let count = sendBuffer.count - before
    if pending == 0 {
      sendBuffer.removeAll(keepingCapacity: hadRoom)
      state.sendStart = 0
    }
    return count
  }

  /// Reserves space for a frame header before a large write, so that the buffer can be sent without a copy.
  private func leaveRoomForHead() {
    sendBuffer += repeatElement(0, count: FrameHead.byteCount)
    state.sendStart = FrameHead.byteCount
  }

  /// Moves the first pending bytes into a DATA frame.
  ///
  /// If the frame takes all pending bytes, `output` is empty and the buffer has room for the frame's head at its front, nothing
  /// is copied: the head is put there, and the buffer is handed over by swapping it with `output`.
  @inline(__always) func send(_ head: FrameHead, into output: inout [UInt8], keepingUpTo limit: Int) {
    let handsOver = state.sendStart == FrameHead.byteCount && head.length == pending && output.isEmpty
    let copied = state.sendStart..<(state.sendStart + (handsOver ? 0 : head.length))
    output.append(atMost: FrameHead.byteCount + copied.count) { frame in
      let buffer = sendBuffer
      frame.write(head)
      frame.write(buffer.span.extracting(copied))
    }
    // For a handover, `output` now holds only the frame's head.
    if handsOver {
      sendBuffer.replaceSubrange(output.indices, with: output)
      swap(&sendBuffer, &output)
    }
    state.sendStart = copied.upperBound
    if pending == 0 {
      // Keep the storage up to three times the limit, since a bulk write can be twice the limit and the allocator rounds up.
      // Storage that was swapped in from `output` is measured against this frame's length, if that is smaller.
      sendBuffer.removeAll(keepingCapacity: sendBuffer.capacity < 3 * min(limit, handsOver ? head.length : limit))
      state.sendStart = 0
    } else if state.sendStart >= limit, state.sendStart >= pending {
      // Compacting any earlier would move a long body again for each chunk that is sent.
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
