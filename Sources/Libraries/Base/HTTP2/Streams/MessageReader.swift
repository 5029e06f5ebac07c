import HTTPCodec

/// Joins HEADERS and CONTINUATION frames to header blocks, and decodes these into the heads and trailers of streams.
struct MessageReader {
  /// The result of decoding a header block. The decoded headers or trailers are stored in the stream.
  enum Section {
    case request, response, trailers
    /// The request is invalid HTTP but no protocol violation, so it gets an error response instead of a reset.
    case badRequest(MessageError)
    /// A stream error (RFC 9113 8.1.1).
    case malformed(MessageError, HTTP2Code)
  }

  /// The HEADERS frame of a block that is not yet whole. Only its CONTINUATION frames may follow.
  private(set) var openHead: FrameHead?
  private var fragments: [UInt8] = []
  /// Counts only small CONTINUATION frames. The limit on the block's size bounds the others.
  private var continuations: Int = 0
  private static let smallFragmentBytes: Int = 1000
  private let continuationsMax: Int
  private let headBytesMax: Int

  private var decoder = HPACKDecoder()
  private var requestFields: RequestFields
  private var responseFields: ResponseFields
  private let trailerFields: TrailerFields

  init(options: RequestParser.Options, limits: HTTP2Limits) {
    requestFields = Self.requestFields(options, within: limits)
    responseFields = ResponseFields(limits: limits.message)
    trailerFields = TrailerFields(limits: limits.message)
    continuationsMax = limits.continuations
    headBytesMax = limits.message.headBytes
  }

  /// A header block is decoded in one step, so the options may change at any time.
  mutating func use(_ options: RequestParser.Options, within limits: HTTP2Limits) {
    requestFields = Self.requestFields(options, within: limits)
  }

  private static func requestFields(_ options: RequestParser.Options, within limits: HTTP2Limits) -> RequestFields {
    var options = options
    options.limits = limits.message
    return RequestFields(options: options)
  }

  // MARK: Frames

  /// The part of a HEADERS frame's payload that belongs to the header block (RFC 9113 6.2).
  static func fragment(of head: FrameHead, _ payload: Span<UInt8>) throws(HTTP2Error) -> Range<Int> {
    let padLengthBytes = head.has(.padded) ? 1 : 0
    let priorityBytes = head.has(.priority) ? 5 : 0
    let start = padLengthBytes + priorityBytes
    guard start <= payload.count else { throw .violation(.frameSizeError) }
    let end = payload.count - (head.has(.padded) ? Int(payload[0]) : 0)
    let dependsOnItself = head.has(.priority) && payload.positiveNumber(at: start - 5) == head.stream
    guard start <= end, !dependsOnItself else { throw .violation(.protocolError) }
    return start..<end
  }

  mutating func beginBlock(_ head: FrameHead, _ fragment: Span<UInt8>) {
    openHead = head
    continuations = 0
    fragments.append(fragment)
  }

  /// Returns the HEADERS frame and the whole block after the last CONTINUATION frame.
  mutating func continueBlock(_ head: FrameHead, _ fragment: Span<UInt8>) throws(HTTP2Error) -> (FrameHead, [UInt8])? {
    guard let first = openHead, first.stream == head.stream else { throw .violation(.protocolError) }
    if fragment.count < Self.smallFragmentBytes { continuations += 1 }
    guard continuations <= continuationsMax,
      fragments.count + fragment.count <= (continuationsMax + 1) * FrameHead.payloadBytesMax
    else { throw .flood(.tooManyContinuations) }
    fragments.append(fragment)
    guard head.has(.endHeaders) else { return nil }
    openHead = nil
    return (first, exchange(&fragments, with: []))
  }

  // MARK: Blocks

  /// Decodes and discards an unwanted header block, because it still updates the HPACK dynamic table.
  mutating func discard(_ block: Span<UInt8>) throws(HTTP2Error) {
    do { try decoder.decode(block) { _, _, _ in } } catch { throw .violation(.compressionError) }
  }

  /// Decodes a whole header block into the stream's request, response or trailers, whichever is due, and validates the result.
  /// Throws only for errors of HPACK, which end the connection.
  mutating func read(_ block: Span<UInt8>, into stream: HTTP2Stream, as role: HTTP2Role, ends: Bool) throws(HTTP2Error)
    -> Section
  {
    let isTrailers = stream.state.hasFinalHead
    let refusal: SectionRefusal?
    do throws(HPACKError) {
      if isTrailers {
        refusal = try trailerFields.decode(block, with: &decoder, into: &stream.trailers)
      } else if role == .server {
        refusal = try requestFields.decode(block, with: &decoder, into: &stream.request)
      } else {
        refusal = try responseFields.decode(block, with: &decoder, into: &stream.response)
      }
    } catch {
      throw .violation(.compressionError)
    }
    do throws(MessageError) {
      if let refusal { throw refusal.error }
      if isTrailers { return ends ? .trailers : .malformed(MessageError(.malformedTrailer), .protocolError) }
      return try role == .server ? finishRequest(of: stream, ends: ends) : finishResponse(of: stream, ends: ends)
    } catch {
      guard role == .server, !isTrailers, !error.isMalformedHTTP2 else { return .malformed(error, .protocolError) }
      // Many references to one large entry of the table are an attack, not a mistake.
      return (refusal?.surplusBytes ?? 0) <= headBytesMax ? .badRequest(error) : .malformed(error, .enhanceYourCalm)
    }
  }

  private mutating func finishRequest(of stream: HTTP2Stream, ends: Bool) throws(MessageError) -> Section {
    try requestFields.finish(&stream.request, ends: ends)
    stream.state.method = stream.request.method
    stream.state.isExtendedConnect = stream.request.wantsUpgrade
    switch stream.request.framing {
    case .length(let count): stream.state.bodyBytesLeft = count
    case .none where !stream.request.wantsUpgrade: stream.state.bodyBytesLeft = 0
    default: break
    }
    return .request
  }

  private func finishResponse(of stream: HTTP2Stream, ends: Bool) throws(MessageError) -> Section {
    stream.state.bodyBytesLeft = try responseFields.finish(
      &stream.response, answering: stream.state.method, upgrade: stream.upgrade, ends: ends)
    return .response
  }
}
