import Primitives
import Protobuf

// Writes client-supplied strings. A collector rejects the whole message if one string is not valid UTF-8.
extension ProtobufWriter {
  /// Ends a string field whose bytes may not be valid UTF-8.
  mutating func closeText(_ start: Int) {
    bytes.repairText(from: start)
    close(start)
  }

  mutating func text(_ field: Int, _ value: (inout [UInt8]) -> Void) {
    let start = open(field)
    value(&bytes)
    if bytes.count > start { return closeText(start) }
    // Omit an empty string entirely, including its tag and length.
    let tagBytes = field < 16 ? 1 : 2
    bytes.removeLast(tagBytes + 1)
  }
}

extension [UInt8] {
  /// Repairs invalid UTF-8 in the bytes from `start`, and truncates them to the limit.
  fileprivate mutating func repairText(from start: Int) {
    cut(from: start)
    if span.extracting(droppingFirst: start).isASCII { return }
    let repaired = Array(String(decoding: self[start...], as: UTF8.self).utf8)
    replaceSubrange(start..., with: repaired)
  }

  /// Truncates, escapes and closes the JSON string whose content begins at `start`.
  mutating func quote(from start: Int) {
    cut(from: start)
    guard needsEscapes(from: start) else { return append(ASCII.quote) }
    let text = String(decoding: self[start...], as: UTF8.self)
    // Remove the opening quote too, because `JSONText` writes both quotes.
    removeSubrange((start - 1)...)
    JSONText.append(text, to: &self)
  }

  fileprivate mutating func cut(from start: Int) {
    if count - start > TelemetryLimits.exportedTextBytesMax {
      removeSubrange((start + TelemetryLimits.exportedTextBytesMax)...)
    }
  }

  fileprivate func needsEscapes(from start: Int) -> Bool {
    func isPlain(_ byte: UInt8) -> Bool {
      byte >= ASCII.space && byte < ASCII.delete && byte != ASCII.quote && byte != ASCII.backslash
    }
    for index in start..<count where !isPlain(self[index]) { return true }
    return false
  }
}

extension Span<UInt8> {
  @inlinable @inline(__always) var isASCII: Bool {
    guard count >= 8 else {
      for index in indices where self[index] >= 0x80 { return false }
      return true
    }
    var bits = word(at: 0)
    var at = count &- 8
    while at > 0 {
      bits |= word(at: at)
      at &-= 8
    }
    return bits & 0x8080_8080_8080_8080 == 0
  }
}
