import Primitives

// Serialises the session's pending frames and data.
extension HTTP2Session {
  /// The minimum payload size that a DATA frame is allowed, however small the limit passed to `send` is.
  private static let dataBytesMin: Int = 1024

  /// Something waits to be sent.
  public var wantsWrite: Bool {
    guard failure == nil else { return !lastGoAwayIsWritten }
    return !queue.isEmpty || (sendWindow > 0 && turns.count > 0) || !cutStreams.isEmpty
  }

  /// Call it before each `send`, for `WindowGrowth`, `HTTP2Limits.limitsFlight` and `HTTP2Stream.movedAt`.
  public func advance(to now: Instant) {
    self.now = now
    if settingsSentAt == nil { settingsSentAt = now }
    probeFlight()
  }

  func probeFlight() { if limits.limitsFlight, flight.probe(at: now) { queue.add(ping: Ping.flight) } }

  /// Appends frames to `output` until no more can be sent or `output` holds `limit` bytes.
  ///
  /// Headers and control frames ignore the limit, and body data exceeds it by at most one frame.
  ///
  /// If `limits.longFrameBytes` exceeds the usual frame size, body data also stops once a stream that was waiting for
  /// `canWrite` has sent all its buffered bytes. Its next chunk then starts a new write, instead of being split over two.
  ///
  /// - Returns: true if more frames are waiting to be sent.
  @discardableResult
  public func send(into output: inout [UInt8], upTo limit: Int = 256 * 1024) -> Bool {
    guard !isBusy else { return true }
    isBusy = true
    var limit = limit
    while failure == nil {
      if !queue.isEmpty {
        sendQueue(into: &output)
      } else {
        guard output.count < limit else { break }
        let hasAdvanced = sendData(into: &output, upTo: &limit) || resetCutStreams()
        guard hasAdvanced else { break }
      }
    }
    if let failure, !lastGoAwayIsWritten { sendLastGoAway(failure.code, into: &output) }
    endWork()
    return wantsWrite
  }

  /// Moves the queued frames to `output`, and finishes the streams whose last frame or reset was among them.
  private func sendQueue(into output: inout [UInt8]) {
    queue.move(to: &output)
    lastSentStream = lastStream
    guard !ending.isEmpty else { return }
    // Take the count first, because callbacks may queue further frames that have not been sent yet.
    let count = ending.count
    for index in 0..<count {
      let (id, isReset) = ending[index]
      guard let stream = streams[id] else { continue }
      if isReset { close(stream, code: stream.state.resetCode ?? .cancel) } else { endSent(stream) }
    }
    ending.removeFirst(count)
  }

  /// Returns the largest payload for the next DATA frame. On a slow link `limit` is small, and frames shrink with it so that
  /// they do not block other streams. A frame exceeds the usual size only within its stream's share of the rest of this write.
  private func dataBytesMax(after written: Int, of limit: Int) -> Int {
    let usual = min(max(limit, Self.dataBytesMin), FrameHead.payloadBytesMax)
    guard bufferedBytes > usual, !limits.limitsFlight else { return usual }
    return max(usual, min((limit - written) / max(1, turns.count), limits.longFrameBytes, peer.frameBytes))
  }

  /// Sends one DATA frame for the stream whose turn it is, or skips that stream if it has closed or cannot send.
  /// Returns false if no stream can send. Sets `limit` to 0 to end the current write after this frame.
  private func sendData(into output: inout [UInt8], upTo limit: inout Int) -> Bool {
    let room = min(dataBytesMax(after: output.count, of: limit), sendWindow, limits.limitsFlight ? flight.room : .max)
    guard room > 0, let id = turns.take() else { return false }
    guard let stream = streams[id] else { return true }
    stream.state.hasTurn = false
    let length = min(room, stream.state.sendWindow, stream.pending)
    guard length > 0 else { return true }
    let isLast = length == stream.pending && stream.state.sendEnds
    let ends = isLast && stream.sendTrailers == nil
    let head = FrameHead(.data, ends ? .endStream : [], stream: id, length: length)
    stream.send(head, into: &output, keepingUpTo: limits.streamSendBuffer)
    stream.state.sendWindow -= length
    stream.state.movedAt = now
    sendWindow -= length
    bufferedBytes -= length
    controlFrames.give(Self.controlFramesPerWork)
    if limits.limitsFlight {
      flight.send(length)
      probeFlight()
    }
    if ends { endSent(stream) } else if isLast { queueEnd(of: stream) } else { giveTurn(to: stream) }
    if stream.state.isPaused, !stream.state.isDetached, stream.pending == 0 {
      // The writer's next piece gets a write of its own. Split once, all further pieces would be split too.
      if limits.longFrameBytes > FrameHead.payloadBytesMax { limit = 0 }
      stream.state.isPaused = false
      events?.canWrite(stream, on: self)
    }
    return true
  }

  /// Schedules the stream for a DATA frame, if it has body bytes that it may send and is not scheduled yet.
  func giveTurn(to stream: HTTP2Stream) {
    guard !stream.state.hasTurn, stream.pending > 0, stream.state.sendWindow > 0, stream.state.hasSentHead else { return }
    // While the connection's window is closed, nothing else removes the streams that have closed.
    if turns.count > 2 * streams.count + 32 { turns.removeAll { streams[$0] == nil } }
    stream.state.hasTurn = true
    turns.add(stream.id, isBulk: stream.state.isBulk)
  }

  // MARK: The ends of streams

  func queueEnd(of stream: HTTP2Stream) {
    queue.addEnd(of: stream.id, trailers: stream.sendTrailers)
    ending.append((id: stream.id, isReset: false))
  }

  func queueReset(of stream: HTTP2Stream, _ code: HTTP2Code) {
    guard stream.state.resetCode == nil else { return }
    stream.state.resetCode = code
    discardPending(of: stream)
    queue.add(reset: code, stream: stream.id)
    ending.append((id: stream.id, isReset: true))
  }

  /// If the response ends before the request does, abandons the rest of the request (RFC 9113 8.1), except in tunnels.
  private func endSent(_ stream: HTTP2Stream) {
    stream.state.isEndSent = true
    if stream.state.hasEnded { return close(stream, code: .noError) }
    guard role == .server, !stream.isTunnel else { return }
    if limits.swallowsUnwantedBodies { keepSwallowing(stream) } else { queueReset(of: stream, .noError) }
  }

  /// Resets the streams aborted with `cut` once they can send no more data. Returns false if there are none.
  private func resetCutStreams() -> Bool {
    guard !cutStreams.isEmpty else { return false }
    for (id, code) in exchange(&cutStreams, with: []) {
      if let stream = streams[id] { queueReset(of: stream, code) }
    }
    return true
  }

  /// A client does not send its queued requests, so that they can be retried on another connection.
  private func sendLastGoAway(_ code: HTTP2Code, into output: inout [UInt8]) {
    lastGoAwayIsWritten = true
    if role == .client { queue = FrameQueue() }
    queue.add(goAway: code, lastStream: role == .server ? lastStream : 0)
    queue.move(to: &output)
  }
}
