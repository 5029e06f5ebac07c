import HTTPCodec
import Primitives

/// The protocol state of one HTTP/2 connection (RFC 9113). It performs no I/O, and is confined to one thread.
///
/// `receive` turns received bytes into events, and `send` turns the caller's actions into bytes. `HTTPCodec` implements HPACK
/// and validates the messages.
///
/// The caller drives flow control. A stream's receive window reopens only when the caller reports bytes as `consumed`. When
/// `write` returns false, the writer pauses until `canWrite`. By default the connection's window reopens as soon as bytes are
/// received, so that one stream's slow reader does not block the other streams.
///
/// In each event loop iteration, pass the bytes that were read to `receive`, act on the events, and then call `send` once, so
/// that the frames of many streams share a write. Close the transport when `isFinished` is true. Call `connectionLost` once
/// after the transport has closed, for whatever reason.
public final class HTTP2Session {
  enum Shutdown { case none, announced, final }

  /// The payloads of the session's own PING frames.
  enum Ping {
    static let shutdown: UInt64 = 0x6D65_7368_2D67_6F21
    static let flight: UInt64 = 0x666C_6967_6874_0000
  }

  /// The number of control frames that the peer is allowed for each request and each DATA frame we send.
  static let controlFramesPerWork: Double = 10

  public let role: HTTP2Role
  public let limits: HTTP2Limits
  /// The delegate, retained until `connectionLost`. A weak reference would slow down all its retains and releases.
  public var events: (any HTTP2Events)?
  /// The error with which this side ended the session, or nil while the session is healthy.
  public internal(set) var failure: HTTP2Error?
  /// The peer sent GOAWAY, or we did: no new streams.
  public var isDraining: Bool { shutdown != .none || peerGoAway != nil }
  /// Body bytes of all streams that wait to be framed.
  public internal(set) var bufferedBytes: Int = 0
  /// Replenishes the connection window when data is consumed instead of when it is read from the socket. This bounds the data
  /// buffered per connection, but a stalled reader blocks other streams.
  public var withholdsConnectionWindow: Bool = false

  let allowsExtendedConnect: Bool
  var now: Instant = Instant.zero
  /// True while `receive` or `send` runs. Their callbacks must not re-enter either function.
  var isBusy: Bool = false
  private(set) var isLost: Bool = false
  var streams = StreamTable()
  /// The last stream that was opened, by either side.
  var lastStream: Int32 = 0
  var shutdown: Shutdown = .none

  // State for receiving frames.
  var reader: FrameReader
  var messages: MessageReader
  var peer: PeerSettings
  var peerStreams = PeerStreams()
  /// The peer has not processed the streams above `lastStream`.
  var peerGoAway: (lastStream: Int32, code: HTTP2Code)?
  var window = ReceiveWindow()
  /// Whether the first SETTINGS have been acknowledged, and how many later ones have not.
  var settingsAreAcknowledged: Bool = false
  var laterSettings: Int = 0
  /// The time from sending our SETTINGS to receiving their acknowledgement.
  var roundTrip: Duration = .zero
  var refusedStreams: Int = 0
  var brokenStreams: Int = 0
  var resets: FloodBudget
  var controlFrames: FloodBudget

  // State for sending frames.
  var queue = FrameQueue()
  var settingsSentAt: Instant?
  /// The streams whose last frame, or whose reset, is in `queue`. They stay open until it has left, so that a peer which does
  /// not read cannot make the queue grow.
  var ending: [(id: Int32, isReset: Bool)] = []
  /// Streams to be reset after what was written on them.
  var cutStreams: [(id: Int32, code: HTTP2Code)] = []
  var turns = WriteScheduler()
  var sendWindow: Int = ReceiveWindow.initialSize
  /// Used only with `HTTP2Limits.limitsFlight`.
  var flight = FlightWindow()
  /// The newest stream at the time the queue was last flushed. On a client, its request has been sent.
  var lastSentStream: Int32 = 0
  var lastGoAwayIsWritten: Bool = false

  /// - Parameter options: how requests are made canonical (server).
  public init(
    _ role: HTTP2Role, limits: HTTP2Limits = HTTP2Limits(), options: RequestParser.Options = RequestParser.Options(),
    allowsExtendedConnect: Bool = true
  ) {
    self.role = role
    self.limits = limits
    self.allowsExtendedConnect = allowsExtendedConnect
    reader = FrameReader(role, payloadBytesMax: limits.longFrameBytes)
    peer = PeerSettings(assuming: limits.streamsBeforeSettings)
    messages = MessageReader(options: options, limits: limits)
    resets = FloodBudget(burst: limits.resetBurst, perSecond: limits.resetsPerSecond)
    controlFrames = FloodBudget(burst: limits.controlFrameBurst, perSecond: limits.controlFramesPerSecond)
    queuePreface()
  }

  /// Sets how the next requests are made canonical (server).
  public func use(_ options: RequestParser.Options) { messages.use(options, within: limits) }

  private func queuePreface() {
    var settings: [(name: Setting, value: UInt32)] = [
      (.initialWindowSize, UInt32(clamping: limits.streamWindow)),
      (.maxHeaderListSize, UInt32(clamping: limits.message.headBytes)),
    ]
    if role == .server {
      settings += [(.maxConcurrentStreams, limits.concurrentStreams), (.noTreePriorities, 1)]
      if allowsExtendedConnect { settings.append((.enableConnectProtocol, 1)) }
    } else {
      queue.addPreface()
      settings.append((.enablePush, 0))
    }
    if limits.longFrameBytes > FrameHead.payloadBytesMax { settings.append((.maxFrameSize, UInt32(limits.longFrameBytes))) }
    queue.add(settings: settings)
    let increment = connectionWindowSize - ReceiveWindow.initialSize
    if increment > 0 { queue.add(windowUpdate: increment, stream: 0) }
  }

  /// Sets and retains the delegate during `body` only, for owners that may be freed without `connectionLost`.
  package func telling(_ receiver: any HTTP2Events, _ body: () -> Void) {
    events = receiver
    body()
    events = nil
  }

  // MARK: The end

  /// Nothing more is to be read or written: close the transport.
  public var isFinished: Bool {
    if failure != nil { return lastGoAwayIsWritten }
    return (shutdown == .final || peerGoAway != nil) && streams.count == 0 && queue.isEmpty
  }

  /// Ends the session with this error, unless it has already failed.
  func fail(_ error: HTTP2Error) { if failure == nil { failure = error } }

  /// Reports that the transport has closed, and sends `streamClosed` for every open stream.
  ///
  /// A stream is reported as not processed if its request was never written, or if the peer said that it would not process the
  /// stream. If an event handler calls this method, the streams are closed when the running `receive` or `send` returns.
  public func connectionLost() {
    fail(HTTP2Error(.connectionLost, code: .internalError))
    isLost = true
    lastGoAwayIsWritten = true
    guard !isBusy else { return }
    let ownCause = failure.flatMap { $0.reason == .connectionLost ? nil : HTTP2Cause.ownGoAway($0) }
    let cause = ownCause ?? peerGoAway.map { .goAwayOfPeer($0.code) }
    for stream in streams.all.reversed() { close(stream, code: failure?.code ?? .internalError, cause: cause) }
    events = nil
  }

  /// Cleans up at the end of each call to `receive` or `send`.
  func endWork() {
    isBusy = false
    if isLost { connectionLost() }
  }

  // MARK: Streams

  /// Streams open at this moment.
  package var openStreams: Int { streams.count }

  /// The owners of the streams that are open.
  public var owners: [AnyObject] { streams.all.compactMap(\.owner) }
  public var firstOwner: AnyObject? { streams.firstOwner }

  func open(_ id: Int32) -> HTTP2Stream {
    let stream = streams.open(id)
    stream.state.sendWindow = peer.streamWindow
    lastStream = id
    return stream
  }

  /// Takes the stream out of the session and tells its user, once.
  func close(_ stream: HTTP2Stream, code: HTTP2Code, cause: HTTP2Cause? = nil) {
    guard streams.close(stream) else { return }
    giveBack(stream)
    discardPending(of: stream)
    let notifiesDelegate = stream.state.isAnnounced && !stream.state.isDetached
    stream.state.isDetached = true
    // A completed stream earns the peer one more reset (`HTTP2Limits.resetBurst`).
    if code == .noError, stream.state.hasEnded { resets.give(1) } else { brokenStreams += 1 }
    if notifiesDelegate {
      let isRefused = code == .refusedStream && !stream.state.hasFinalHead
      let isNotProcessed = role == .client && (stream.id > lastSentStream || isRefused)
      let end = HTTP2StreamEnd(code: code, isNotProcessed: isNotProcessed, refusal: stream.state.refusal, cause: cause)
      events?.streamClosed(stream, end, on: self)
    }
    stream.owner = nil
    if shutdown == .announced, role == .client, streams.count == 0 { finishShutdown() }
  }

  func discardPending(of stream: HTTP2Stream) {
    bufferedBytes -= stream.pending
    stream.discardPending()
  }

  // MARK: Windows

  var connectionWindowSize: Int { max(Int(limits.connectionWindow), ReceiveWindow.initialSize) }

  /// Returns the stream's receive window. Until the peer acknowledges our SETTINGS, it may use the protocol's default.
  func windowSize(of stream: HTTP2Stream) -> Int {
    max(announcedWindowSize(of: stream), settingsAreAcknowledged ? 0 : ReceiveWindow.initialSize)
  }

  private func announcedWindowSize(of stream: HTTP2Stream) -> Int { Int(limits.streamWindow) * stream.state.growth.factor }

  func releaseConnectionWindow(_ count: Int) {
    if let increment = window.release(count, of: connectionWindowSize) { queue.add(windowUpdate: increment, stream: 0) }
  }

  /// Returns `count` bytes to the stream's receive window. A WINDOW_UPDATE is queued once enough bytes have gathered, and also
  /// carries the window's growth, if any.
  func releaseWindow(of stream: HTTP2Stream, _ count: Int) {
    // Send no WINDOW_UPDATE after the response: nginx has forgotten the stream, and would fail its next request.
    let isAnswered = role == .server && stream.state.sendEnds && stream.pending == 0 && !stream.isTunnel
    let size = announcedWindowSize(of: stream)
    guard !stream.state.hasEnded, stream.state.resetCode == nil, !isAnswered,
      let released = stream.state.window.release(count, of: size)
    else { return }
    let factorMax = max(1, Int(limits.grownStreamWindow / max(1, limits.streamWindow)))
    stream.state.growth.count(released, at: now, roundTrip: roundTrip, upTo: factorMax)
    let increment = released + announcedWindowSize(of: stream) - size
    if increment > 0 { queue.add(windowUpdate: increment, stream: stream.id) }
  }

  /// Reopens the window for a discarded request body, unless the body is complete: a late frame breaks nginx.
  func keepSwallowing(_ stream: HTTP2Stream) {
    stream.state.isSwallowing = true
    stream.state.movedAt = now
    let size = windowSize(of: stream)
    guard stream.state.resetCode == nil, let increment = stream.state.window.openIfSpent(of: size) else { return }
    queue.add(windowUpdate: increment, stream: stream.id)
  }

  /// Returns this stream's withheld bytes to the connection window.
  @inline(__always) func giveBack(_ stream: HTTP2Stream) {
    if stream.state.withheld > 0 { releaseConnectionWindow(exchange(&stream.state.withheld, with: 0)) }
  }
}
