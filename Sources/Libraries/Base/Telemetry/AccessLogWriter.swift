import Primitives

/// Writes access-log lines into a buffer that the caller reuses. It allocates nothing once the buffer has grown.
///
/// Callers pass unescaped values, and the writer does all escaping. In the TEXT format, control bytes, quotes, backslashes and
/// non-ASCII bytes become `\xHH`, as do spaces outside a quoted free-text field. Each request is thus one line with a fixed
/// number of fields.
///
/// In JSON, the same bytes except spaces become `\u00HH`, so a line always parses. A byte above 0x7F therefore appears as the
/// code point with that number, and is not decoded as UTF-8.
public struct AccessLogWriter: Sendable {
  private let format: AccessLogFormat
  private var scratch: [UInt8] = []

  public init(_ format: AccessLogFormat) { self.format = format }

  /// Appends one line, ending in a line feed where the format does (JSON always).
  public mutating func append(_ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]) {
    switch format.layout {
    case .text(let items):
      for item in items {
        switch item {
        case .literal(let bytes): out.append(contentsOf: bytes)
        case .value(let value): appendText(value, record, texts, to: &out)
        }
      }
    case .json(let pieces) where format.omitsMissing: appendPresent(pieces, record, texts, to: &out)
    case .json(let pieces):
      for piece in pieces {
        switch piece {
        case .raw(let bytes): out.append(contentsOf: bytes)
        case .value(let value): appendJSON(value, record, texts, to: &out)
        case .string(let items): appendJSON(items, record, texts, to: &out)
        }
      }
    }
  }

  /// Omits keys with missing values, and any comma that this would leave after an opening brace.
  private mutating func appendPresent(
    _ pieces: [AccessLogFormat.Piece], _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]
  ) {
    // Where the latest raw piece stands in `out`. If that piece is a key such as `,"name":`, it goes when its value is null.
    var key = 0..<0
    for piece in pieces {
      let start = out.count
      switch piece {
      case .raw(let bytes):
        let hasStrayComma = bytes.first == ASCII.comma && out.last == ASCII.leftBrace
        out.append(contentsOf: hasStrayComma ? bytes.dropFirst() : bytes[...])
        // Exclude an opening brace from the key's range.
        key = (bytes.first == ASCII.leftBrace ? start + 1 : start)..<out.count
      case .value(let value):
        appendJSON(value, record, texts, to: &out)
        let isNull = out.count - start == 4 && out[start] == UInt8(ascii: "n")
        let followsKey = !key.isEmpty && key.upperBound == start && out[start - 1] == ASCII.colon
        if isNull, followsKey {
          out.removeSubrange(key.lowerBound...)
        }
      case .string(let items): appendJSON(items, record, texts, to: &out)
      }
    }
  }

  /// Appends several format items as a single JSON string.
  private mutating func appendJSON(
    _ items: [AccessLogFormat.Item], _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]
  ) {
    out.append(ASCII.quote)
    for item in items {
      let start = out.count
      switch item {
      case .literal(let bytes): out.append(contentsOf: bytes)
      case .value(let value):
        if !appendRaw(value, texts, to: &out), !appendOwn(value, record, to: &out), !format.omitsMissing {
          out.append(ASCII.hyphen)
        }
      }
      escape(from: start, keepsBlanks: true, json: true, in: &out)
    }
    out.append(ASCII.quote)
  }

  /// Quotes trusted text, which does not come from the client, as a JSON string.
  static func quoted(_ text: String) -> [UInt8] {
    var writer = AccessLogWriter(.text)
    var out: [UInt8] = Array(text.utf8)
    writer.escape(from: 0, keepsBlanks: true, json: true, in: &out)
    return [ASCII.quote] + out + [ASCII.quote]
  }

  /// Appends a string field unescaped. Returns false if the value is missing or is not a string.
  private func appendRaw(
    _ value: AccessLogFormat.Value, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]
  ) -> Bool {
    let start = out.count
    switch value {
    case .text(let field): texts.append(field, to: &out)
    case .chosen(let field, let otherwise, let bytesMax):
      texts.append(field, to: &out)
      if out.count == start, let otherwise { texts.append(otherwise, to: &out) }
      if out.count - start > bytesMax { out.removeSubrange((start + bytesMax)...) }
    default: break
    }
    return out.count > start
  }

  private mutating func appendText(
    _ value: AccessLogFormat.Value, _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]
  ) {
    let start = out.count
    if appendRaw(value, texts, to: &out) {
      escape(from: start, keepsBlanks: value.isFreeText, json: false, in: &out)
    } else if !appendOwn(value, record, to: &out), !format.omitsMissing {
      out.append(ASCII.hyphen)
    }
  }

  private mutating func appendJSON(
    _ value: AccessLogFormat.Value, _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to out: inout [UInt8]
  ) {
    let start = out.count
    switch value {
    case .text(.command(let command)) where command.isNumber:
      if !appendRaw(value, texts, to: &out) { out.append(contentsOf: "null".utf8) }
    case .text, .chosen:
      out.append(ASCII.quote)
      if !appendRaw(value, texts, to: &out) {
        out.removeLast()
        out.append(contentsOf: "null".utf8)
      } else {
        escape(from: start + 1, keepsBlanks: true, json: true, in: &out)
        out.append(ASCII.quote)
      }
    case .startTime, .loggedProtocol, .responseFlags:
      out.append(ASCII.quote)
      if appendOwn(value, record, to: &out) {
        out.append(ASCII.quote)
      } else {
        out.removeLast()
        out.append(contentsOf: "null".utf8)
      }
    default:
      if !appendOwn(value, record, to: &out) { out.append(contentsOf: "null".utf8) }
    }
  }

  /// Appends a value the record itself holds; false when it is missing.
  private func appendOwn(_ value: AccessLogFormat.Value, _ record: AccessLogRecord, to out: inout [UInt8]) -> Bool {
    switch value {
    case .text, .chosen, .missing: return false
    case .startTime: UTCTime.append(milliseconds: record.startMilliseconds, to: &out)
    case .loggedProtocol:
      guard let text = record.loggedProtocol.text else { return false }
      text.withUTF8Buffer { unsafe out.append(contentsOf: $0) }
    case .responseCode: out.appendDecimal(UInt64(record.responseCode))
    case .responseFlags: record.flags.append(to: &out)
    case .bytesReceived: out.appendDecimal(record.bytesReceived)
    case .bytesSent: out.appendDecimal(record.bytesSent)
    case .duration: out.appendDecimal(record.durationMilliseconds)
    case .upstreamServiceTime:
      guard let milliseconds = record.upstreamServiceMilliseconds else { return false }
      out.appendDecimal(milliseconds)
    }
    return true
  }

  /// Escapes what was appended since `start`; most values need nothing and are left where they are.
  private mutating func escape(from start: Int, keepsBlanks: Bool, json: Bool, in out: inout [UInt8]) {
    let max = TelemetryLimits.accessLogFieldBytesMax
    if out.count - start > max { out.removeSubrange((start + max)...) }
    func isPlain(_ byte: UInt8) -> Bool {
      (byte > ASCII.space && byte < ASCII.delete && byte != ASCII.quote && byte != ASCII.backslash)
        || (byte == ASCII.space && keepsBlanks)
    }
    guard let first = out[start...].firstIndex(where: { !isPlain($0) }) else { return }
    scratch.removeAll(keepingCapacity: true)
    scratch.append(contentsOf: out[first...])
    out.removeSubrange(first...)
    for byte in scratch {
      if isPlain(byte) {
        out.append(byte)
      } else {
        out.append(
          contentsOf: json
            ? [ASCII.backslash, UInt8(ascii: "u"), ASCII.zero, ASCII.zero] : [ASCII.backslash, UInt8(ascii: "x")])
        out.append(hexDigit(byte >> 4))
        out.append(hexDigit(byte))
      }
    }
  }
}

extension AccessLogFormat.Value {
  fileprivate var isFreeText: Bool {
    switch self {
    case .text(let field), .chosen(let field, _, _): field.isFreeText
    default: false
    }
  }
}

extension AccessLogText {
  /// Whether Istio's log format puts this field in quotes, so that it may contain spaces.
  fileprivate var isFreeText: Bool {
    switch self {
    case .userAgent, .forwardedFor, .upstreamTransportFailureReason, .requestHeader, .command: true
    default: false
    }
  }
}
