import Primitives

/// Writes OpenTelemetry log records. One access log format yields the body, and a JSON format yields the attributes.
public struct LogRecordWriter: Sendable {
  private var body: AccessLogWriter
  private var labels: AccessLogWriter?

  /// - Parameter labels: a JSON format whose members become the record's attributes.
  public init(_ body: AccessLogFormat, labels: AccessLogFormat?) {
    self.body = AccessLogWriter(body)
    self.labels = labels.map(AccessLogWriter.init)
  }

  /// Appends a record as an item of `OTLPMessage.request`.
  ///
  /// - Parameter now: nanoseconds since 1970-01-01 UTC.
  public mutating func append(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, now: UInt64, to items: inout [UInt8]
  ) {
    var line: [UInt8] = []
    body.append(record, texts, to: &line)
    if line.last == ASCII.newline { line.removeLast() }
    var object: [UInt8] = []
    labels?.append(record, texts, to: &object)
    OTLPMessage.appendRecord(
      line, attributes: Self.labels(of: object) ?? [], began: record.startMilliseconds * 1_000_000, written: now,
      trace: Self.trace(of: texts), to: &items)
  }

  /// Returns the trace context that links the log record to its trace.
  private static func trace(of texts: some AccessLogTexts) -> TraceContext? {
    func value(_ name: String) -> [UInt8] {
      var bytes: [UInt8] = []
      texts.append(.command(.field(.request, Array(name.utf8), else: nil, hasQuery: true)), to: &bytes)
      return bytes
    }
    let parent = value("traceparent")
    if let context = TraceContext(traceparent: parent.span) { return context }
    return B3Context(header: value).parent(isSampled: true)
  }

  /// Returns nil if the line is not a JSON object.
  private static func labels(of line: [UInt8]) -> [(name: String, value: String)]? {
    var reader = JSONReader(line, depthMax: 16)
    guard case .beginObject? = try? reader.next() else { return nil }
    var labels: [(name: String, value: String)] = []
    while case .name(let name)? = try? reader.next() {
      guard let event = try? reader.next() else { return nil }
      switch event {
      case .string(let text), .number(let text): labels.append((name, text))
      case .bool(let flag): labels.append((name, "\(flag)"))
      case .null: labels.append((name, "-"))
      case .beginObject, .beginArray:
        // A nested value becomes one attribute that holds its JSON text.
        let start = reader.offset
        var depth = 1
        while depth > 0 {
          guard let inner = try? reader.next() else { return nil }
          if inner == .beginObject || inner == .beginArray { depth += 1 } else if inner == .end { depth -= 1 }
        }
        labels.append((name, String(decoding: line[start...reader.offset], as: UTF8.self)))
      case .name, .end: return nil
      }
    }
    return labels
  }
}
