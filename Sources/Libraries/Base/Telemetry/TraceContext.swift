import Primitives

/// The number that all spans of a trace have in common.
public struct TraceID: Hashable, Sendable {
  public let high: UInt64
  public let low: UInt64

  public init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// 32 hexadecimal digits.
  public var text: String {
    var bytes: [UInt8] = []
    TraceContext.appendHex(high, to: &bytes)
    TraceContext.appendHex(low, to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }
}

/// A span's place in a trace, from W3C `traceparent` or B3 headers.
public struct TraceContext: Hashable, Sendable {
  public let traceIDHigh: UInt64
  public let traceIDLow: UInt64
  public let spanID: UInt64
  /// B3 only.
  public let parentSpanID: UInt64?
  public let isSampled: Bool

  public init(traceIDHigh: UInt64, traceIDLow: UInt64, spanID: UInt64, parentSpanID: UInt64? = nil, isSampled: Bool) {
    self.traceIDHigh = traceIDHigh
    self.traceIDLow = traceIDLow
    self.spanID = spanID
    self.parentSpanID = parentSpanID
    self.isSampled = isSampled
  }

  /// The root of a new trace.
  @inlinable @inline(__always) public init(using generator: inout SeededGenerator, isSampled: Bool) {
    self.init(
      traceIDHigh: generator.next(), traceIDLow: Self.nonZero(&generator), spanID: Self.nonZero(&generator),
      isSampled: isSampled)
  }

  /// A child span of this one.
  public func child(using generator: inout SeededGenerator) -> TraceContext {
    TraceContext(
      traceIDHigh: traceIDHigh, traceIDLow: traceIDLow, spanID: Self.nonZero(&generator), parentSpanID: spanID,
      isSampled: isSampled)
  }

  @inlinable @inline(__always) static func nonZero(_ generator: inout SeededGenerator) -> UInt64 { max(1, generator.next()) }

  /// A copy of this context with sampling turned off.
  public var unsampled: TraceContext {
    TraceContext(
      traceIDHigh: traceIDHigh, traceIDLow: traceIDLow, spanID: spanID, parentSpanID: parentSpanID, isSampled: false)
  }

  public var traceID: TraceID { TraceID(high: traceIDHigh, low: traceIDLow) }
  public var traceIDText: String { traceID.text }

  static func appendHex(_ value: UInt64, to out: inout [UInt8]) {
    out.append(atMost: 16) { $0.write(hex: value) }
  }
}

// W3C Trace Context, level 1.
extension TraceContext {
  /// Parses `traceparent` strictly: lower-case hex, no all-zero id, version `ff` invalid; a later version may be longer
  /// after a dash. Nil starts a new trace.
  public init?(traceparent text: Span<UInt8>) {
    // The form is `00-<trace id of 32 digits>-<span id of 16 digits>-01`: the version first, and the flags last.
    guard text.count >= 55, text[2] == ASCII.hyphen, text[35] == ASCII.hyphen, text[52] == ASCII.hyphen,
      let version = Self.lowerHex(text, 0..<2), version != 0xFF,
      let high = Self.id(text, at: 3), let low = Self.id(text, at: 19), high | low != 0,
      let span = Self.id(text, at: 36), span != 0,
      let flags = Self.lowerHex(text, 53..<55),
      text.count == 55 || (version > 0 && text[55] == ASCII.hyphen)
    else { return nil }
    self.init(traceIDHigh: high, traceIDLow: low, spanID: span, isSampled: flags & 1 == 1)
  }

  @inlinable public static var traceparentBytes: Int { 55 }

  /// Writes a version 00 `traceparent`.
  @inlinable @inline(__always) public func writeTraceparent(to out: inout ByteCursor) {
    out.write("00-")
    out.write(hex: traceIDHigh)
    out.write(hex: traceIDLow)
    out.write(ASCII.hyphen)
    out.write(hex: spanID)
    out.write("-0")
    out.write(isSampled ? UInt8(ascii: "1") : ASCII.zero)
  }

  /// Reads 16 digits.
  private static func id(_ text: Span<UInt8>, at start: Int) -> UInt64? {
    guard let high = HexDigits.decode(text.word(at: start)), let low = HexDigits.decode(text.word(at: start + 8)) else {
      return nil
    }
    return UInt64(high) << 32 | UInt64(low)
  }

  private static func lowerHex(_ text: Span<UInt8>, _ range: Range<Int>) -> UInt64? {
    var value: UInt64 = 0
    for index in range {
      guard let digit = ASCII.lowerHexValue(text[index]) else { return nil }
      value = value << 4 | UInt64(digit)
    }
    return value
  }
}
