import HTTPCodec

/// Splits received bytes into frames, regardless of read boundaries. DATA payloads are delivered as they arrive. Other frames are
/// delivered whole, and are copied only if they span several reads.
struct FrameReader: Sendable {
  enum Piece: Sendable {
    /// A frame whose payload is this range of the input.
    case payload(Range<Int>)
    /// A frame that spanned several reads and was buffered. `takeCollected` returns its payload.
    case collected
    /// A part of a DATA frame's body. Each frame has a first and a last part, which may be empty.
    case body(Range<Int>, isFirst: Bool, isLast: Bool)
  }

  private enum Phase { case preface, head, payload, padLength, body, padding }

  /// The header of the frame that the last returned piece belongs to.
  private(set) var head = FrameHead(.unknown, length: 0)
  /// The length of the current DATA frame without its padding.
  private(set) var bodyLength: Int = 0
  private var phase: Phase
  private var expectsSettings: Bool = true
  /// The bytes until the preface, the body or the padding ends.
  private var remaining: Int
  private var collected: [UInt8] = []
  private let payloadBytesMax: Int

  init(_ role: HTTP2Role, payloadBytesMax: Int) {
    self.payloadBytesMax = payloadBytesMax
    phase = role == .server ? .preface : .head
    remaining = role == .server ? FrameHead.preface.count : 0
  }

  /// Returns the next piece of a frame and advances `position`. Returns nil when the input is used up.
  @inline(__always) mutating func next(in bytes: Span<UInt8>, _ position: inout Int) throws(HTTP2Error) -> Piece? {
    while true {
      let available = bytes.count - position
      switch phase {
      case .head:
        if collected.isEmpty, available >= FrameHead.byteCount {
          head = FrameHead(in: bytes, at: position)
          position += FrameHead.byteCount
        } else {
          guard available > 0, collect(FrameHead.byteCount, from: bytes, &position) else { return nil }
          let whole = takeCollected()
          head = FrameHead(in: whole.span, at: 0)
        }
        try beginFrame()
      case .payload:
        guard collected.isEmpty, available >= head.length else {
          guard collect(head.length, from: bytes, &position) else { return nil }
          phase = .head
          return .collected
        }
        phase = .head
        position += head.length
        return .payload((position - head.length)..<position)
      case .body:
        let count = min(remaining, available)
        let isFirst = remaining == bodyLength
        guard count > 0 || remaining == 0 else { return nil }
        remaining -= count
        position += count
        let isLast = remaining == 0
        // The payload of a padded frame is one byte for the padding's length, the body, and the padding.
        if isLast { (phase, remaining) = head.has(.padded) ? (.padding, head.length - 1 - bodyLength) : (.head, 0) }
        return .body((position - count)..<position, isFirst: isFirst, isLast: isLast)
      case .preface, .padLength, .padding:
        guard available > 0 else { return nil }
        try skipFraming(in: bytes, &position)
      }
    }
  }

  mutating func takeCollected() -> [UInt8] { exchange(&collected, with: []) }

  @inline(__always) private mutating func beginFrame() throws(HTTP2Error) {
    if expectsSettings {
      guard head.kind == .settings, !head.has(.acknowledgement) else { throw .violation(.protocolError) }
      expectsSettings = false
    }
    guard head.length <= payloadBytesMax else { throw .violation(.frameSizeError) }
    if head.kind != .data {
      phase = .payload
    } else if head.has(.padded) {
      guard head.length > 0 else { throw .violation(.frameSizeError) }
      phase = .padLength
    } else {
      phase = .body
      bodyLength = head.length
      remaining = head.length
    }
  }

  /// Reads some of the preface, or of a DATA frame's padding.
  private mutating func skipFraming(in bytes: Span<UInt8>, _ position: inout Int) throws(HTTP2Error) {
    if phase == .padLength {
      bodyLength = head.length - 1 - Int(bytes[position])
      guard bodyLength >= 0 else { throw .violation(.protocolError) }
      phase = .body
      remaining = bodyLength
      position += 1
      return
    }
    let count = min(remaining, bytes.count - position)
    if phase == .preface {
      let preface = FrameHead.preface
      guard Bytes.hasPrefix(preface.span.extracting(last: remaining), bytes.extracting(position..<(position + count))) else {
        throw .violation(.protocolError)
      }
    }
    remaining -= count
    position += count
    if remaining == 0 { phase = .head }
  }

  /// Buffers input until `total` bytes are collected. Returns true once they are.
  private mutating func collect(_ total: Int, from bytes: Span<UInt8>, _ position: inout Int) -> Bool {
    let count = min(total - collected.count, bytes.count - position)
    collected.append(bytes.extracting(position..<(position + count)))
    position += count
    return collected.count == total
  }
}
