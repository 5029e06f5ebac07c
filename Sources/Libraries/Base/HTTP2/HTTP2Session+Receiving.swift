import HTTPCodec
import Primitives

// Handles connection control frames. HEADERS and DATA frames are handled in HTTP2Session+Messages.swift.
extension HTTP2Session {
  /// Processes all the bytes that were read from the connection.
  ///
  /// - Throws: `HTTP2Error` when the connection has to end: `send` then yields the GOAWAY, and `isFinished` is true after it.
  public func receive(_ input: UnsafeBufferPointer<UInt8>, now: Instant) throws(HTTP2Error) {
    if let failure { throw failure }
    guard !isBusy else { return }
    self.now = now
    isBusy = true
    do throws(HTTP2Error) { try read(input) } catch { fail(error) }
    endWork()
    if let failure, !isLost { throw failure }
  }

  private func read(_ input: UnsafeBufferPointer<UInt8>) throws(HTTP2Error) {
    let bytes = input.span
    var position = 0
    while failure == nil, let piece = try reader.next(in: bytes, &position) {
      let head = reader.head
      // CONTINUATION frames, and no others, must follow an unfinished header block.
      let expectsContinuation = messages.openHead != nil
      guard expectsContinuation == (head.kind == .continuation) else { throw .violation(.protocolError) }
      switch piece {
      case .payload(let range): try take(head, bytes.extracting(range))
      case .collected:
        let payload = reader.takeCollected()
        try take(head, payload.span)
      case .body(let range, let isFirst, let isLast):
        try takeData(head, UnsafeBufferPointer(rebasing: input[range]), isFirst: isFirst, isLast: isLast)
      }
    }
  }

  private func take(_ head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) {
    switch head.kind {
    case .headers: try takeHeaders(head, payload)
    case .continuation:
      if let (first, block) = try messages.continueBlock(head, payload) { try takeBlock(first, block.span) }
    case .reset: try takeReset(head, payload)
    default:
      try chargeControlFrame()
      try takeControlFrame(head, payload)
    }
  }

  private func takeControlFrame(_ head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) {
    switch head.kind {
    case .windowUpdate:
      try require(head.length == 4, else: .frameSizeError)
      try takeWindowUpdate(head.stream, increment: Int(payload.positiveNumber(at: 0)))
    case .ping:
      try require(head.stream == 0)
      try require(head.length == 8, else: .frameSizeError)
      let number = payload.word(at: 0).byteSwapped
      if head.has(.acknowledgement) { return takePong(number) }
      try requireRoomForAcknowledgement()
      queue.add(ping: number, isAcknowledgement: true)
    case .settings:
      try require(head.stream == 0)
      try takeSettings(head, payload)
    case .goAway:
      try require(head.stream == 0)
      try require(head.length >= 8, else: .frameSizeError)
      takeGoAway(lastStream: payload.positiveNumber(at: 0), HTTP2Code(rawValue: payload.number(at: 4)))
    case .priority:
      try require(head.stream != 0)
      try require(head.length == 5, else: .frameSizeError)
      try require(payload.positiveNumber(at: 0) != head.stream)
    case .pushPromise: throw .violation(.protocolError)
    default: break
    }
  }

  // MARK: Rules and budgets

  @inline(__always) func require(_ condition: Bool, else code: HTTP2Code = .protocolError) throws(HTTP2Error) {
    guard condition else { throw .violation(code) }
  }

  /// Whether the client has opened this stream or a later one (RFC 9113 5.1.1). Servers open none.
  @inline(__always) func wasOpened(_ id: Int32) -> Bool {
    id & 1 == 1 && id <= (role == .server ? peerStreams.highest : lastSentStream)
  }

  func chargeControlFrame() throws(HTTP2Error) {
    guard controlFrames.take(at: now) else { throw .flood(.tooManyControlFrames) }
  }

  /// Charges a reset to the flood budget. Clients skip this, because they opened every stream themselves.
  func chargeReset() throws(HTTP2Error) {
    guard role == .client || resets.take(at: now) else { throw .flood(.tooManyResets) }
  }

  private func requireRoomForAcknowledgement() throws(HTTP2Error) {
    guard queue.acknowledgements < limits.acknowledgements else { throw .flood(.tooManyAcknowledgements) }
  }

  /// Resets a stream for the peer's fault. That counts like a rapid reset (CVE-2025-8671).
  func refuse(_ stream: HTTP2Stream, _ code: HTTP2Code, because error: MessageError? = nil) throws(HTTP2Error) {
    guard stream.state.resetCode == nil else { return }
    if let error { stream.state.refusal = role == .client ? MessageError(error.reason, status: 502) : error }
    queue.add(reset: code, stream: stream.id)
    close(stream, code: code, cause: .ownReset(code))
    try chargeReset()
  }

  // MARK: Frames

  private func takeReset(_ head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) {
    try require(head.length == 4, else: .frameSizeError)
    try require(wasOpened(head.stream))
    if role == .server { try peerStreams.take(head) }
    try chargeControlFrame()
    guard let stream = streams[head.stream] else { return }
    let isAnswered = stream.state.hasSentHead && stream.id <= lastSentStream
    if !isAnswered, now - stream.state.openedAt < HTTP2Limits.rapidResetTime { try chargeReset() }
    let code = HTTP2Code(rawValue: payload.number(at: 0))
    close(stream, code: code, cause: .resetByPeer(code))
  }

  private func takeWindowUpdate(_ id: Int32, increment: Int) throws(HTTP2Error) {
    if id == 0 {
      try require(increment > 0)
      sendWindow += increment
      return try require(sendWindow <= Int32.max, else: .flowControlError)
    }
    try require(wasOpened(id))
    guard let stream = streams[id] else { return }
    guard increment > 0 else { return try refuse(stream, .protocolError) }
    stream.state.sendWindow += increment
    guard stream.state.sendWindow <= Int32.max else { return try refuse(stream, .flowControlError) }
    giveTurn(to: stream)
  }

  private func takeSettings(_ head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) {
    if head.has(.acknowledgement) {
      try require(head.length == 0, else: .frameSizeError)
      if settingsAreAcknowledged {
        try require(laterSettings > 0)
        laterSettings -= 1
      } else {
        roundTrip = now - (settingsSentAt ?? now)
        settingsAreAcknowledged = true
      }
      return
    }
    try require(head.length % Setting.byteCount == 0, else: .frameSizeError)
    guard head.length / Setting.byteCount <= limits.settings else { throw .flood(.tooManyControlFrames) }
    try requireRoomForAcknowledgement()
    let windowBefore = peer.streamWindow
    try peer.apply(payload, on: role) { queue.encoder.limitTable(to: $0) }
    queue.acknowledgeSettings()
    if peer.streamWindow != windowBefore {
      for stream in streams.all {
        stream.state.sendWindow += peer.streamWindow - windowBefore
        try require(stream.state.sendWindow <= Int32.max, else: .flowControlError)
        giveTurn(to: stream)
      }
    }
    events?.settingsReceived(on: self)
  }

  private func takePong(_ payload: UInt64) {
    if payload == Ping.shutdown {
      if shutdown == .announced { finishShutdown() }
    } else if payload == Ping.flight {
      flight.acknowledge(at: now)
      probeFlight()
    } else {
      events?.pongReceived(payload, on: self)
    }
  }

  /// A peer may send several GOAWAY frames. The lowest stream counts, and the latest code other than NO_ERROR.
  private func takeGoAway(lastStream: Int32, _ code: HTTP2Code) {
    let previous = peerGoAway ?? (lastStream: .max, code: .noError)
    peerGoAway = (min(lastStream, previous.lastStream), code == .noError ? previous.code : code)
    if role == .client, lastStream < previous.lastStream {
      for stream in streams.all where stream.id > lastStream { close(stream, code: .refusedStream, cause: .goAwayOfPeer(code)) }
    }
    events?.goAwayReceived(lastStream: lastStream, code: code, on: self)
  }
}
