import HTTPCodec
import Primitives

// HEADERS and DATA frames, turned into the events of their streams.
extension HTTP2Session {
  // MARK: Heads and trailers

  func takeHeaders(_ head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) {
    try require(role == .server ? head.stream & 1 == 1 : wasOpened(head.stream))
    let fragment = payload.extracting(try MessageReader.fragment(of: head, payload))
    if head.has(.endHeaders) { try takeBlock(head, fragment) } else { messages.beginBlock(head, fragment) }
  }

  /// Decodes a whole header block, and reports it to the delegate as a request, a response or trailers.
  func takeBlock(_ head: FrameHead, _ block: Span<UInt8>) throws(HTTP2Error) {
    let ends = head.has(.endStream)
    guard let stream = try stream(ofHeaders: head) else {
      if role == .client { try chargeControlFrame() }
      return try messages.discard(block)
    }
    try require(!stream.state.hasEnded, else: .streamClosed)
    guard isListening(to: stream) else {
      try messages.discard(block)
      if ends { peerEnded(stream) } else { try chargeControlFrame() }
      return
    }
    switch try messages.read(block, into: stream, as: role, ends: ends) {
    case .request:
      guard allowsExtendedConnect || !stream.state.isExtendedConnect else { return try refuse(stream, .protocolError) }
      stream.state.hasFinalHead = true
      stream.state.isAnnounced = true
      stream.state.hasEnded = ends
      controlFrames.give(Self.controlFramesPerWork)
      events?.requestArrived(stream, ends: ends, on: self)
    case .badRequest(let error):
      stream.state.hasFinalHead = true
      stream.state.isAnnounced = true
      stream.state.hasEnded = ends
      stream.state.refusal = error
      events?.requestRefused(stream, error: error, on: self)
    case .response:
      do throws(MessageError) {
        if stream.response.isInterim { try stream.state.interims.take(at: now) }
      } catch {
        return try refuse(stream, .enhanceYourCalm, because: error)
      }
      stream.state.hasFinalHead = !stream.response.isInterim
      stream.state.hasEnded = ends
      events?.responseArrived(stream, ends: ends, on: self)
      if ends { peerEnded(stream) }
    case .trailers: try endMessage(of: stream, hasTrailers: true)
    case .malformed(let error, let code): try refuse(stream, code, because: error)
    }
  }

  /// Opens the stream of a new request. Nil for a stream that has closed, or that is not served.
  @inline(__always) private func stream(ofHeaders head: FrameHead) throws(HTTP2Error) -> HTTP2Stream? {
    guard role == .server else { return streams[head.stream] }
    let isNew = head.stream > peerStreams.highest
    try peerStreams.take(head)
    guard isNew else { return streams[head.stream] }
    guard shutdown != .final else { return nil }
    // The queue can only grow this long from responses to streams that the peer has reset.
    guard queue.count <= limits.connectionSendBuffer + streams.count * limits.message.headBytes else {
      throw .flood(.tooManyAcknowledgements)
    }
    if streams.count < limits.concurrentStreams {
      let stream = open(head.stream)
      stream.state.openedAt = now
      return stream
    }
    queue.add(reset: .refusedStream, stream: head.stream)
    refusedStreams += 1
    // A peer that has not yet seen our limit of streams may exceed it for a while without blame.
    if settingsAreAcknowledged || refusedStreams > limits.refusalsBeforeSettings { try chargeReset() }
    return nil
  }

  /// Whether the session's owner still wants the rest of the peer's message.
  @inline(__always) private func isListening(to stream: HTTP2Stream) -> Bool {
    !stream.state.isDetached && stream.state.refusal == nil && stream.state.resetCode == nil && !stream.state.isSwallowing
  }

  // MARK: Bodies

  /// Delivers one part of a DATA frame's body. Bytes that nobody wants go straight back to the connection's window.
  func takeData(_ head: FrameHead, _ bytes: UnsafeBufferPointer<UInt8>, isFirst: Bool, isLast: Bool) throws(HTTP2Error) {
    let found = streams[head.stream]
    if isFirst { try admitData(head, on: found) }
    guard let stream = found else { return releaseConnectionWindow(bytes.count) }
    if !isListening(to: stream) {
      releaseConnectionWindow(bytes.count)
    } else if !bytes.isEmpty {
      stream.state.unconsumed += bytes.count
      stream.state.withheld += bytes.count
      events?.dataArrived(bytes, stream, on: self)
      if !withholdsConnectionWindow { giveBack(stream) }
    }
    guard isLast, head.has(.endStream) else { return }
    if isListening(to: stream) { try endMessage(of: stream, hasTrailers: false) } else { peerEnded(stream) }
  }

  /// Validates a DATA frame by its frame header, before any of its body is delivered.
  @inline(__always) private func admitData(_ head: FrameHead, on stream: HTTP2Stream?) throws(HTTP2Error) {
    try require(wasOpened(head.stream))
    if role == .server { try peerStreams.take(head) }
    try require(window.take(head.length, of: connectionWindowSize), else: .flowControlError)
    let bodyLength = reader.bodyLength
    let padding = head.length - reader.bodyLength
    // An empty frame counts towards a flood, unless it is the plain end of a stream.
    if bodyLength == 0, padding > 0 || !head.has(.endStream) { try chargeControlFrame() }
    if padding > 0 { releaseConnectionWindow(padding) }
    guard let stream else { return }
    try require(!stream.state.hasEnded, else: .streamClosed)
    let isWithinWindow = stream.state.window.take(head.length, of: windowSize(of: stream))
    if stream.state.isSwallowing, !head.has(.endStream) { keepSwallowing(stream) }
    guard isListening(to: stream) else { return }
    guard stream.state.hasFinalHead else { return try refuse(stream, .protocolError, because: MessageError(.extraBytes)) }
    guard isWithinWindow else { return try refuse(stream, .flowControlError, because: MessageError(.extraBytes)) }
    if let left = stream.state.bodyBytesLeft {
      guard bodyLength <= left else { return try refuse(stream, .protocolError, because: MessageError(.lengthMismatch)) }
      stream.state.bodyBytesLeft = left - UInt64(bodyLength)
    }
    if padding > 0 { releaseWindow(of: stream, padding) }
  }

  private func endMessage(of stream: HTTP2Stream, hasTrailers: Bool) throws(HTTP2Error) {
    guard (stream.state.bodyBytesLeft ?? 0) == 0 else {
      return try refuse(stream, .protocolError, because: MessageError(.lengthMismatch))
    }
    stream.state.hasEnded = true
    events?.messageEnded(stream, hasTrailers: hasTrailers, on: self)
    peerEnded(stream)
  }

  @inline(__always) private func peerEnded(_ stream: HTTP2Stream) {
    stream.state.hasEnded = true
    if stream.state.isEndSent { close(stream, code: .noError) }
  }
}
