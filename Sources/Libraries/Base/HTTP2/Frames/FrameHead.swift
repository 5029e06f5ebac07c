import Primitives

/// The nine bytes with which every frame begins (RFC 9113 4.1).
struct FrameHead: Sendable {
  enum Kind: UInt8, Sendable {
    case data, headers, priority, reset, settings, pushPromise, ping, goAway, windowUpdate, continuation
    /// Frames of any other type are ignored (RFC 9113 5.5).
    case unknown
  }

  struct Flags: OptionSet, Sendable {
    let rawValue: UInt8

    static var endStream: Flags { Flags(rawValue: 0x01) }
    static var acknowledgement: Flags { Flags(rawValue: 0x01) }
    static var endHeaders: Flags { Flags(rawValue: 0x04) }
    static var padded: Flags { Flags(rawValue: 0x08) }
    static var priority: Flags { Flags(rawValue: 0x20) }
  }

  static let byteCount: Int = 9
  /// The largest payload that every peer takes. A larger frame would only hold up the other streams.
  static let payloadBytesMax: Int = 16_384
  /// What a client sends before its first frame (RFC 9113 3.4).
  static let preface: [UInt8] = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)

  let length: Int
  let kind: Kind
  let flags: Flags
  let stream: Int32

  init(_ kind: Kind, _ flags: Flags = [], stream: Int32 = 0, length: Int) {
    self.kind = kind
    self.flags = flags
    self.stream = stream
    self.length = length
  }

  @inline(__always) init(in bytes: Span<UInt8>, at start: Int) {
    // Three bytes of length, one of kind, one of flags, and four of stream, whose highest bit is reserved.
    let word = bytes.word(at: start).byteSwapped
    length = Int(word >> 40)
    kind = Kind(rawValue: UInt8(truncatingIfNeeded: word >> 32)) ?? .unknown
    flags = Flags(rawValue: UInt8(truncatingIfNeeded: word >> 24))
    stream = Int32(truncatingIfNeeded: bytes.word(at: start + 1).byteSwapped) & .max
  }

  func has(_ flag: Flags) -> Bool { flags.contains(flag) }

  /// The first eight bytes of the frame header, big-endian. The ninth is the low byte of `stream`.
  var firstWord: UInt64 {
    UInt64(length) << 40 | UInt64(kind.rawValue) << 32 | UInt64(flags.rawValue) << 24 | UInt64(stream) >> 8
  }
}

extension ByteCursor {
  @inline(__always) mutating func write(_ head: FrameHead) {
    write(bigEndian: head.firstWord)
    write(UInt8(truncatingIfNeeded: head.stream))
  }

  mutating func write(number: UInt32) { write(littleEndian: number.byteSwapped) }
}

extension Span<UInt8> {
  /// Reads a big-endian 32-bit integer.
  func number(at start: Int) -> UInt32 {
    UInt32(self[start]) << 24 | UInt32(self[start + 1]) << 16 | UInt32(self[start + 2]) << 8 | UInt32(self[start + 3])
  }

  /// A stream's identifier or a window's increment: the highest bit is reserved.
  func positiveNumber(at start: Int) -> Int32 { Int32(bitPattern: number(at: start)) & .max }
}
