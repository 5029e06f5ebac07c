import HTTPCodec

extension HTTP2Session {
  // MARK: Server

  /// Answers a request with its final head. With `ends`, there is no body and no trailers; otherwise `write` and `end`.
  ///
  /// The 101 that ends an upgrade is sent as the 200 of an extended CONNECT.
  public func respond(_ stream: HTTP2Stream, _ head: borrowing ResponseHead, ends: Bool) {
    guard canAct(stream), role == .server, !stream.state.hasSentHead else { return }
    guard head.status != 101 || stream.state.isExtendedConnect else { return reset(stream, .internalError) }
    guard canSend(head.headers) else { return queueReset(of: stream, .internalError) }
    queue.add(status: head.status == 101 ? 200 : head.status, head.headers, stream: stream.id, ends: ends)
    headQueued(stream, ends: ends)
  }

  /// Sends an interim response (RFC 9110 15.2) before the final one. It is dropped if the client does not read.
  public func interim(_ stream: HTTP2Stream, _ head: borrowing ResponseHead) {
    guard queue.count < limits.connectionSendBuffer else { return }
    guard canAct(stream), role == .server, head.isInterim, !stream.state.hasSentHead, canSend(head.headers) else { return }
    queue.add(status: head.status, head.headers, stream: stream.id, ends: false)
  }

  // MARK: Client

  /// Streams that can be opened now, by the peer's limit.
  public var availableStreams: Int {
    guard failure == nil, !isDraining, lastStream < .max else { return 0 }
    let ownLimit = max(limits.concurrentStreams, Self.streamsWithoutLimit)
    return max(0, Int(min(peer.concurrentStreams, ownLimit)) - streams.count)
  }

  /// The stream limit assumed if the peer sets none. All may be cancelled at once, and nghttp2 allows 1,000 resets.
  private static let streamsWithoutLimit: UInt32 = 800

  /// The peer's limit of streams, or the one that is assumed until its settings arrive.
  public var peerStreamLimit: UInt32 { peer.concurrentStreams }

  /// The peer takes no more body bytes for now, on any stream.
  public var isWindowClosed: Bool { sendWindow <= 0 }

  /// Whether so many streams were reset that new requests should use another connection (`HTTP2Limits.brokenStreams`).
  public var isWorn: Bool { brokenStreams >= limits.brokenStreams }

  /// The peer takes extended CONNECT (RFC 8441), so requests with `wantsUpgrade` can be sent.
  public var peerAllowsExtendedConnect: Bool { peer.allowsExtendedConnect }

  /// Opens a stream with a request. With `ends`, it has no body; otherwise `write` and `end`.
  ///
  /// - Returns: nil when no stream can be opened now (see `availableStreams` and `peerAllowsExtendedConnect`), and for a head
  ///   that is too long.
  public func request(_ head: borrowing RequestHead, ends: Bool, owner: AnyObject? = nil) -> HTTP2Stream? {
    guard role == .client, availableStreams > 0, !head.wantsUpgrade || peerAllowsExtendedConnect, canSend(head.headers) else {
      return nil
    }
    let stream = open(lastStream == 0 ? 1 : lastStream + 2)
    stream.owner = owner
    stream.state.method = head.method
    stream.state.isAnnounced = true
    if head.wantsUpgrade, let name = head.headers.value(.upgrade) { stream.upgrade = head.headers.copy(name) }
    queue.add(request: head, stream: stream.id, ends: ends)
    headQueued(stream, ends: ends)
    controlFrames.give(Self.controlFramesPerWork)
    return stream
  }

  // MARK: Both

  /// Whether a header section is within `HTTP2Limits.sentHeadBytes`.
  public func canSend(_ headers: borrowing HeaderBlock) -> Bool {
    headers.bytes.count <= limits.sentHeadBytes || headers.decodedBytes <= limits.sentHeadBytes
  }

  /// Continues after a stream's head was queued: ends the stream, or releases the body or the end that waited for the head.
  @inline(__always) private func headQueued(_ stream: HTTP2Stream, ends: Bool) {
    stream.state.hasSentHead = true
    if ends {
      stream.state.sendEnds = true
      discardPending(of: stream)
      ending.append((id: stream.id, isReset: false))
    } else if stream.pending > 0 {
      giveTurn(to: stream)
    } else if stream.state.sendEnds {
      queueEnd(of: stream)
    }
  }

  /// Queues all the given body bytes. If the headers have not been sent yet, the body waits for them.
  ///
  /// - Returns: false when the writer should pause until `canWrite`.
  @discardableResult
  public func write(_ stream: HTTP2Stream, _ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
    guard canAct(stream), !stream.state.sendEnds else { return true }
    stream.append(bytes.span)
    return queueBody(of: stream, longerBy: bytes.count)
  }

  /// As `write`, for bytes that `fill` puts straight into the stream's buffer. It must not use the session.
  ///
  /// - Returns: nil, without a call of `fill`, if the stream takes no more bytes.
  public func write(_ stream: HTTP2Stream, atMost limit: Int, by fill: (UnsafeMutableRawBufferPointer) -> Int) -> Bool? {
    guard canAct(stream), !stream.state.sendEnds else { return nil }
    return queueBody(of: stream, longerBy: stream.append(atMost: limit, by: fill))
  }

  /// Accounts for `count` bytes that were just added to the stream's buffer, and schedules the stream for sending.
  /// Returns false if the writer should pause.
  @inline(__always) private func queueBody(of stream: HTTP2Stream, longerBy count: Int) -> Bool {
    guard stream.pending > 0 else { return true }
    bufferedBytes += count
    stream.state.hasBody = true
    if stream.pending >= FrameHead.payloadBytesMax, limits.sharesBandwidth, role == .server { stream.state.isBulk = true }
    giveTurn(to: stream)
    let mayGoOn = stream.pending < limits.streamSendBuffer && bufferedBytes < limits.connectionSendBuffer
    if !mayGoOn { stream.state.isPaused = true }
    return mayGoOn
  }

  /// Ends our side of the stream, after what was written.
  public func end(_ stream: HTTP2Stream, trailers: HeaderBlock? = nil) {
    guard canAct(stream), !stream.state.sendEnds else { return }
    stream.state.sendEnds = true
    if let trailers, HPACKEncoder.sendsAny(of: trailers) { stream.sendTrailers = trailers }
    if stream.pending == 0, stream.state.hasSentHead { queueEnd(of: stream) }
  }

  /// Breaks the stream off. No event comes for it any more, and it must not be used again.
  public func reset(_ stream: HTTP2Stream, _ code: HTTP2Code) {
    if detach(stream) { queueReset(of: stream, code) }
  }

  /// Aborts an incomplete message like `reset`, but first sends the buffered data that fits the peer's window.
  public func cut(_ stream: HTTP2Stream, _ code: HTTP2Code) {
    if detach(stream) { cutStreams.append((stream.id, code)) }
  }

  /// Stops the stream's events. Returns false if they had stopped before, or the session has failed.
  private func detach(_ stream: HTTP2Stream) -> Bool {
    guard failure == nil, !stream.state.isDetached else { return false }
    stream.state.isDetached = true
    stream.owner = nil
    giveBack(stream)
    return true
  }

  /// Returns `count` delivered body bytes to the stream's flow-control window.
  public func consumed(_ stream: HTTP2Stream, _ count: Int) {
    guard canAct(stream), count > 0 else { return }
    let given = min(count, stream.state.unconsumed)
    let withheld = min(given, stream.state.withheld)
    stream.state.unconsumed -= given
    stream.state.withheld -= withheld
    releaseConnectionWindow(withheld)
    releaseWindow(of: stream, given)
  }

  /// The patience settings that the peer announced last.
  public var peerPatience: PatienceSettings? { peer.patience }

  /// Whether the peer has acknowledged every SETTINGS frame that `announce` sent.
  public var isAnnouncementAcknowledged: Bool { laterSettings == 0 }

  public func announce(_ patience: PatienceSettings) {
    guard failure == nil, shutdown != .final else { return }
    laterSettings += 1
    queue.add(settings: [(.patience, patience.present), (.patienceWithOtherInstance, patience.withOtherInstance)])
  }

  /// Whether the peer has called `announceOneClient`.
  public var peerHasOneClient: Bool { peer.hasOneClient }

  /// Tells another node that all requests of this connection come from one client. Other peers ignore the setting.
  public func announceOneClient() {
    laterSettings += 1
    queue.add(settings: [(.oneClient, 1)])
  }

  /// Sends a PING. Its acknowledgement calls `pongReceived` with the same payload.
  public func ping(_ payload: UInt64) {
    if failure == nil, payload != Ping.shutdown { queue.add(ping: payload) }
  }

  /// Shuts the connection down gracefully, without losing a request (RFC 9113 6.8).
  ///
  /// Requests may still be in flight to a server. So a server first sends a GOAWAY that only announces the shutdown, and one
  /// round trip later a second GOAWAY that names the last stream it serves. A client opens no more streams, but delays its
  /// GOAWAY until its last stream has ended, because Tomcat ends all streams when it receives that frame.
  ///
  /// `isFinished` becomes true when the last stream has ended.
  public func shutDown() {
    guard failure == nil, shutdown == .none else { return }
    shutdown = .announced
    if role == .client {
      if streams.count == 0 { finishShutdown() }
      return
    }
    queue.add(goAway: .noError, lastStream: .max)
    queue.add(ping: Ping.shutdown)
  }

  /// The second step of `shutDown`, for a caller that does not want to wait for the peer.
  public func finishShutdown() {
    guard failure == nil, shutdown != .final else { return }
    shutdown = .final
    queue.add(goAway: .noError, lastStream: role == .server ? lastStream : 0)
  }

  /// Ends the connection at once with `code`.
  public func abort(_ code: HTTP2Code) { fail(.violation(code)) }

  @inline(__always) private func canAct(_ stream: HTTP2Stream) -> Bool {
    failure == nil && !stream.state.isDetached && stream.state.resetCode == nil
  }
}
