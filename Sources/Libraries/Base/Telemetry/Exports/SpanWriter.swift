import Primitives
import Protobuf

/// Writes spans one after another, each straight into the bytes of its batch, as Envoy's tracers write them.
public struct SpanWriter: Sendable {
  public enum Form: Sendable, Hashable {
    /// Protobuf spans, to be wrapped by `OTLPMessage.request`.
    case otlp
    /// Objects in JSON with a comma after each (Zipkin, version 2).
    case zipkin
  }

  public enum Kind: UInt8, Sendable {
    case server = 2
    case client = 3
  }

  /// When a span began and ended, in nanoseconds since 1970-01-01 UTC.
  public struct Times: Sendable {
    public var began: UInt64
    public var ended: UInt64

    public init(began: UInt64, ended: UInt64) {
      self.began = began
      self.ended = max(began, ended)
    }
  }

  /// Tags that are the same in many spans, encoded once.
  public struct Tags: Sendable {
    fileprivate let bytes: [UInt8]

    public init(_ tags: [(name: String, value: String)], _ form: Form) {
      var writer = SpanWriter(form)
      for tag in tags { writer.tag(Array(tag.name.utf8)) { $0 += tag.value.utf8 } }
      bytes = writer.bytes
    }
  }

  public let form: Form
  @usableFromInline var message = ProtobufWriter()
  /// For OTLP, the offset at which the current span's content begins, after its tag and two bytes for its length.
  private var start = 0
  public private(set) var count = 0

  public init(_ form: Form) { self.form = form }

  public var bytes: [UInt8] { message.bytes }
  public var byteCount: Int { message.bytes.count }

  /// Returns the current batch with its span count, and starts a new one.
  public mutating func take() -> (bytes: [UInt8], count: Int) {
    let batch = (bytes: message.bytes, count: count)
    self = SpanWriter(form)
    // After a full batch, expect another and reserve its capacity in advance.
    if batch.bytes.count >= TelemetryLimits.exportBatchBytes {
      message.bytes.reserveCapacity(TelemetryLimits.exportBatchBytes + TelemetryLimits.exportedTextBytesMax)
    }
    return batch
  }

  /// Starts a span. Its tags follow, and then `end`.
  ///
  /// - Parameter origin: the JSON for Zipkin's `localEndpoint`. OTLP ignores it.
  public mutating func begin(_ context: TraceContext, _ kind: Kind, _ times: Times, origin: [UInt8], name: [UInt8]) {
    count += 1
    switch form {
    case .otlp:
      start = message.bytes.count + 3
      // A short ASCII name is written in one pass with the ids and times. Any other name needs the general `text`.
      let isPlain = name.count < 0x80 && name.span.isASCII
      message.bytes.append(atMost: 0x100) { out in
        out.writeStart(of: context)
        guard isPlain else { return }
        out.write(key: SpanField.name, length: name.count)
        out.write(name.span)
        out.write(kind, times)
      }
      if isPlain { return }
      text(SpanField.name) { $0 += name }
      message.bytes.append(atMost: 20) { $0.write(kind, times) }
    case .zipkin:
      message.bytes += "{\"traceId\":\"".utf8
      TraceContext.appendHex(context.traceIDHigh, to: &message.bytes)
      TraceContext.appendHex(context.traceIDLow, to: &message.bytes)
      message.bytes += "\",\"id\":\"".utf8
      TraceContext.appendHex(context.spanID, to: &message.bytes)
      if let parent = context.parentSpanID {
        message.bytes += "\",\"parentId\":\"".utf8
        TraceContext.appendHex(parent, to: &message.bytes)
      }
      message.bytes += (kind == .server ? "\",\"kind\":\"SERVER\",\"name\":" : "\",\"kind\":\"CLIENT\",\"name\":").utf8
      quoted { $0 += name }
      message.bytes += ",\"timestamp\":".utf8
      message.bytes.appendDecimal(times.began / 1000)
      // Zipkin treats a duration below one microsecond as missing.
      message.bytes += ",\"duration\":".utf8
      message.bytes.appendDecimal(max(1, (times.ended - times.began) / 1000))
      message.bytes += ",\"localEndpoint\":".utf8
      message.bytes += origin
      message.bytes += ",\"tags\":{".utf8
    }
  }

  // MARK: Tags

  /// Adds a tag to the current span. It is inlined, so that the name and its length are constants.
  ///
  /// - Parameter value: may be any bytes.
  @inlinable @inline(__always) public mutating func tag(_ name: StaticString, _ value: Span<UInt8>) {
    guard isShort(name, value.count), value.isASCII else { return tag(name, any: value) }
    message.bytes.append(atMost: Self.shortAttributeBytes) { out in
      out.writeAttribute(name, valueBytes: value.count)
      out.write(value)
    }
  }

  @usableFromInline @inline(never) mutating func tag(_ name: StaticString, any value: Span<UInt8>) {
    tag(name) { $0.append(atMost: value.count) { $0.write(value) } }
  }

  /// - Parameter value: ASCII.
  @inlinable @inline(__always) public mutating func tag(_ name: StaticString, _ value: StaticString) {
    guard isShort(name, value.utf8CodeUnitCount) else { return value.withUTF8Buffer { unsafe tag(name, any: $0.span) } }
    message.bytes.append(atMost: Self.shortAttributeBytes) { out in
      out.writeAttribute(name, valueBytes: value.utf8CodeUnitCount)
      out.write(value)
    }
  }

  @inlinable @inline(__always) public mutating func tag(_ name: StaticString, _ value: UInt64) {
    guard isShort(name, ByteCursor.decimalBytesMax) else { return tag(name) { $0.appendDecimal(value) } }
    message.bytes.append(atMost: Self.shortAttributeBytes) { out in
      out.writeAttribute(name, valueBytes: value.decimalDigitCount)
      out.write(decimal: value)
    }
  }

  /// - Parameter value: appends the tag's value, which may be any bytes.
  @inline(never) public mutating func tag(_ name: StaticString, _ value: (inout [UInt8]) -> Void) {
    let tag = beginTag()
    name.withUTF8Buffer { unsafe message.bytes.append(contentsOf: $0) }
    endTag(tag, value)
  }

  public mutating func tag(_ name: [UInt8], _ value: (inout [UInt8]) -> Void) {
    let tag = beginTag()
    message.bytes += name
    endTag(tag, value)
  }

  public mutating func add(_ tags: Tags) { message.bytes.append(atMost: tags.bytes.count) { $0.write(tags.bytes.span) } }

  /// Up to this size, all of an attribute's length prefixes fit in one byte, so it can be written in a single pass.
  @inlinable static var shortAttributeBytes: Int { 0x81 }

  @inlinable @inline(__always) func isShort(_ name: StaticString, _ valueBytes: Int) -> Bool {
    form == .otlp && name.utf8CodeUnitCount + valueBytes + 8 <= Self.shortAttributeBytes
  }

  /// Begins a tag, whose name the caller appends next. Returns the offsets that `endTag` needs: for OTLP, those of the
  /// attribute's content and of the name. For Zipkin, `name` is that of the opening quote, and `field` is unused.
  private mutating func beginTag() -> (field: Int, name: Int) {
    guard form == .otlp else {
      message.bytes.append(ASCII.quote)
      return (0, message.bytes.count - 1)
    }
    let field = message.open(SpanField.attributes)
    return (field, message.open(1))
  }

  private mutating func endTag(_ tag: (field: Int, name: Int), _ value: (inout [UInt8]) -> Void) {
    if form == .otlp {
      message.close(tag.name)
      let any = message.open(2)
      text(1, value)
      message.close(any)
      message.close(tag.field)
    } else {
      message.bytes.quote(from: tag.name + 1)
      message.bytes.append(ASCII.colon)
      quoted(value)
      message.bytes.append(ASCII.comma)
    }
  }

  private mutating func text(_ field: Int, _ value: (inout [UInt8]) -> Void) {
    let start = message.open(field)
    value(&message.bytes)
    message.closeText(start)
  }

  private mutating func quoted(_ value: (inout [UInt8]) -> Void) {
    message.bytes.append(ASCII.quote)
    let start = message.bytes.count
    value(&message.bytes)
    message.bytes.quote(from: start)
  }

  /// - Parameter hasFailed: the span stands for an error.
  public mutating func end(hasFailed: Bool) {
    if hasFailed { tag("error", "true") }
    switch form {
    case .otlp:
      if hasFailed { message.write(SpanField.status) { $0.write(3, 2) } }  // code: STATUS_CODE_ERROR
      closeSpan()
    case .zipkin:
      if message.bytes.last == ASCII.comma { message.bytes.removeLast() }
      message.bytes += "}},".utf8
    }
  }

  /// Fills in the span's length prefix. Two bytes were reserved for it, which fits nearly every span.
  private mutating func closeSpan() {
    let length = message.bytes.count - start
    guard (0x80..<0x4000).contains(length) else {
      // Keep only one reserved byte, which is what `close` expects.
      message.bytes.remove(at: start - 1)
      return message.close(start - 1)
    }
    message.bytes[start - 2] = UInt8(truncatingIfNeeded: length) | 0x80
    message.bytes[start - 1] = UInt8(truncatingIfNeeded: length >> 7)
  }
}

/// Field numbers of `opentelemetry.proto.trace.v1.Span`.
@usableFromInline enum SpanField {
  /// The field number of the span itself within `ScopeSpans`.
  static let span = 2
  static let traceID = 1
  static let spanID = 2
  static let parentSpanID = 4
  static let name = 5
  static let kind = 6
  static let startTime = 7
  static let endTime = 8
  @inlinable static var attributes: Int { 9 }
  static let status = 15
}

extension ByteCursor {
  /// Begins a length-delimited field of less than 128 bytes.
  @inline(__always) fileprivate mutating func write(key field: Int, length: Int) {
    write(UInt8(field << 3 | 2))
    write(UInt8(truncatingIfNeeded: length))
  }

  /// Begins a span with two reserved bytes for its length, and writes its ids.
  @inline(__always) fileprivate mutating func writeStart(of context: TraceContext) {
    write(key: SpanField.span, length: 0)
    write(0)
    write(key: SpanField.traceID, length: 16)
    write(bigEndian: context.traceIDHigh)
    write(bigEndian: context.traceIDLow)
    write(key: SpanField.spanID, length: 8)
    write(bigEndian: context.spanID)
    guard let parent = context.parentSpanID else { return }
    write(key: SpanField.parentSpanID, length: 8)
    write(bigEndian: parent)
  }

  @inline(__always) fileprivate mutating func write(_ kind: SpanWriter.Kind, _ times: SpanWriter.Times) {
    write(UInt8(SpanField.kind << 3))
    write(kind.rawValue)
    write(UInt8(SpanField.startTime << 3 | 1))
    write(littleEndian: times.began)
    write(UInt8(SpanField.endTime << 3 | 1))
    write(littleEndian: times.ended)
  }

  /// Writes the start of an OTLP `KeyValue`: everything before the bytes of its string value.
  @inlinable @inline(__always) mutating func writeAttribute(_ name: StaticString, valueBytes: Int) {
    /// Packs four bytes: the protobuf tag and length of an outer field, then those of its nested field 1.
    func keys(_ field: Int, _ outer: Int, _ inner: Int) -> UInt32 {
      UInt32(truncatingIfNeeded: field << 3 | 2 | outer << 8 | 0x0A << 16 | inner << 24)
    }
    write(littleEndian: keys(SpanField.attributes, name.utf8CodeUnitCount &+ valueBytes &+ 6, name.utf8CodeUnitCount))
    write(name)
    write(littleEndian: keys(2, valueBytes &+ 2, valueBytes))
  }
}
