import HTTPCodec
import Primitives

/// Encoded frames that are not subject to flow control. They are sent in order, as HPACK requires.
struct FrameQueue: Sendable {
  /// The capacity that an empty queue keeps.
  private static let warmBytes: Int = 64 * 1024

  var encoder = HPACKEncoder()
  private var bytes: [UInt8] = []
  /// The number of queued PING and SETTINGS acknowledgements.
  private(set) var acknowledgements: Int = 0

  var count: Int { bytes.count }
  var isEmpty: Bool { bytes.isEmpty }

  mutating func move(to output: inout [UInt8]) {
    output.append(bytes.span)
    bytes.removeAll(keepingCapacity: bytes.capacity <= Self.warmBytes)
    acknowledgements = 0
  }

  // MARK: Messages

  mutating func add(request head: borrowing RequestHead, stream: Int32, ends: Bool) {
    let start = beginHeaders()
    encoder.encode(head, into: &bytes)
    endHeaders(from: start, stream: stream, ends: ends)
  }

  mutating func add(status: Int, _ headers: borrowing HeaderBlock, stream: Int32, ends: Bool) {
    let start = beginHeaders()
    encoder.encode(status: status, headers, into: &bytes)
    endHeaders(from: start, stream: stream, ends: ends)
  }

  /// Ends a stream whose body has been sent.
  mutating func addEnd(of stream: Int32, trailers: HeaderBlock?) {
    guard let trailers else { return add(FrameHead(.data, .endStream, stream: stream, length: 0)) }
    let start = beginHeaders()
    encoder.encode(trailers: trailers, into: &bytes)
    endHeaders(from: start, stream: stream, ends: true)
  }

  /// Leaves room for the frame's head, since the length is not yet known.
  @inline(__always) private mutating func beginHeaders() -> Int {
    add(FrameHead(.headers, length: 0))
    return bytes.count - FrameHead.byteCount
  }

  /// Fills in the frame head that `beginHeaders` left at `start`. A block that is too long for one frame is split instead.
  private mutating func endHeaders(from start: Int, stream: Int32, ends: Bool) {
    let length = bytes.count - start - FrameHead.byteCount
    let ending: FrameHead.Flags = ends ? .endStream : []
    guard length <= FrameHead.payloadBytesMax else { return splitHeaders(from: start, stream: stream, ending) }
    let word = FrameHead(.headers, ending.union(.endHeaders), stream: stream, length: length).firstWord
    var all = bytes.mutableSpan
    var raw = all.mutableBytes
    raw.storeBytes(of: word.bigEndian, toByteOffset: start, as: UInt64.self)
    raw.storeBytes(of: UInt8(truncatingIfNeeded: stream), toByteOffset: start + 8, as: UInt8.self)
  }

  private mutating func splitHeaders(from start: Int, stream: Int32, _ ending: FrameHead.Flags) {
    let block = Array(bytes[(start + FrameHead.byteCount)...])
    bytes.removeSubrange(start...)
    for offset in stride(from: 0, to: block.count, by: FrameHead.payloadBytesMax) {
      let end = min(block.count, offset + FrameHead.payloadBytesMax)
      var flags: FrameHead.Flags = offset == 0 ? ending : []
      if end == block.count { flags.formUnion(.endHeaders) }
      add(FrameHead(offset == 0 ? .headers : .continuation, flags, stream: stream, length: end - offset)) {
        $0.write(block.span.extracting(offset..<end))
      }
    }
  }

  // MARK: Control frames

  mutating func addPreface() { bytes += FrameHead.preface }

  mutating func add(settings: [(name: Setting, value: UInt32)]) {
    add(FrameHead(.settings, length: settings.count * Setting.byteCount)) { payload in
      for (name, value) in settings {
        payload.write(UInt8(name.rawValue >> 8))
        payload.write(UInt8(truncatingIfNeeded: name.rawValue))
        payload.write(number: value)
      }
    }
  }

  mutating func acknowledgeSettings() {
    acknowledgements += 1
    add(FrameHead(.settings, .acknowledgement, length: 0))
  }

  mutating func add(ping payload: UInt64, isAcknowledgement: Bool = false) {
    if isAcknowledgement { acknowledgements += 1 }
    add(FrameHead(.ping, isAcknowledgement ? .acknowledgement : [], length: 8)) { $0.write(bigEndian: payload) }
  }

  mutating func add(reset code: HTTP2Code, stream: Int32) {
    add(FrameHead(.reset, stream: stream, length: 4)) { $0.write(number: code.rawValue) }
  }

  mutating func add(windowUpdate increment: Int, stream: Int32) {
    add(FrameHead(.windowUpdate, stream: stream, length: 4)) { $0.write(number: UInt32(increment)) }
  }

  mutating func add(goAway code: HTTP2Code, lastStream: Int32) {
    add(FrameHead(.goAway, length: 8)) { payload in
      payload.write(number: UInt32(lastStream))
      payload.write(number: code.rawValue)
    }
  }

  @inline(__always) private mutating func add(_ head: FrameHead, payload: (inout ByteCursor) -> Void = { _ in }) {
    bytes.append(atMost: FrameHead.byteCount + head.length) { frame in
      frame.write(head)
      payload(&frame)
    }
  }
}
