import Primitives

/// One line of the audit log: an object in JSON, with its members in the order in which they are added.
public struct AuditLine: Sendable {
  private var bytes: [UInt8] = [ASCII.leftBrace]

  /// - Parameters:
  ///   - event: what has happened.
  ///   - node: the node that writes the line.
  ///   - now: milliseconds since 1970-01-01 UTC.
  public init(_ event: String, on node: String, atMilliseconds now: UInt64) {
    var time: [UInt8] = []
    UTCTime.append(milliseconds: now, to: &time)
    add("time", time)
    add("node", node)
    add("event", event)
  }

  /// Omits the member if the text is empty.
  public mutating func add(_ name: String, _ text: String) { add(name, Array(text.utf8)) }

  /// Adds client-supplied text, replacing invalid UTF-8 and truncating long values.
  public mutating func add(_ name: String, _ text: [UInt8]) {
    if text.isEmpty { return }
    begin(name)
    Self.append(text, to: &bytes)
  }

  public mutating func add(_ name: String, _ number: some BinaryInteger) {
    begin(name)
    bytes += String(number).utf8
  }

  /// Adds an array of JSON objects whose values are all strings.
  public mutating func add(_ name: String, _ objects: [KeyValuePairs<String, String>]) {
    begin(name)
    bytes.append(ASCII.leftBracket)
    for (index, object) in objects.enumerated() {
      bytes += (index == 0 ? "{" : ",{").utf8
      var isFirst = true
      for (key, text) in object where !text.isEmpty {
        if !isFirst { bytes.append(ASCII.comma) }
        isFirst = false
        JSONText.append(key, to: &bytes)
        bytes.append(ASCII.colon)
        Self.append(Array(text.utf8), to: &bytes)
      }
      bytes.append(ASCII.rightBrace)
    }
    bytes.append(ASCII.rightBracket)
  }

  private mutating func begin(_ name: String) {
    if bytes.count > 1 { bytes.append(ASCII.comma) }
    JSONText.append(name, to: &bytes)
    bytes.append(ASCII.colon)
  }

  private static func append(_ text: [UInt8], to bytes: inout [UInt8]) {
    JSONText.append(
      String(decoding: text.prefix(TelemetryLimits.accessLogFieldBytesMax), as: UTF8.self), to: &bytes, isForPeople: true)
  }

  /// The finished JSON line, including its newline.
  public var written: [UInt8] { bytes + [ASCII.rightBrace, ASCII.newline] }
}
