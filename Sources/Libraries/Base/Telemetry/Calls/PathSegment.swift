import Primitives

/// A part of a path between two slashes, as the record of calls keeps it: as it is, or as `{*}` where it is a value.
struct PathSegment {
  /// It looks like an id, a name or another value that changes from call to call.
  let isValue: Bool
  /// What is kept of it: all, or of a value the ending of a file's name (`.png`), by which policies often go.
  let kept: Range<Int>

  init(_ bytes: Span<UInt8>, _ range: Range<Int>) {
    isValue = Self.isValue(bytes.extracting(range))
    kept = isValue ? Self.ending(of: range, in: bytes) : range
  }

  private static func isValue(_ segment: Span<UInt8>) -> Bool {
    if segment.count > TelemetryLimits.callSegmentBytesMax { return true }
    var digits = 0
    for index in segment.indices {
      let byte = segment[index]
      if ASCII.isDigit(byte) {
        digits += 1
      } else if !isOfWords(byte) {
        return true
      }
    }
    // A version, such as v1 or v2beta1.
    let isVersion =
      segment.count > 1 && segment.count <= 8 && segment[0] | 0x20 == UInt8(ascii: "v") && ASCII.isDigit(segment[1])
    return !isVersion && (digits > 3 || digits * 2 > segment.count)
  }

  /// Letters and `-_.~:`; an operator of a policy's path, an escape or an address of mail has others.
  private static func isOfWords(_ byte: UInt8) -> Bool {
    ASCII.lowerA...ASCII.lowerZ ~= byte | 0x20 || byte == ASCII.hyphen || byte == ASCII.underscore || byte == ASCII.dot
      || byte == ASCII.tilde || byte == ASCII.colon
  }

  private static func ending(of range: Range<Int>, in bytes: Span<UInt8>) -> Range<Int> {
    var start = range.upperBound
    while start > range.lowerBound, range.upperBound - start < 6 {
      start -= 1
      if bytes[start] == ASCII.dot {
        return range.upperBound - start > 1 ? start..<range.upperBound : range.upperBound..<range.upperBound
      }
      guard ASCII.isLowerAlphanumeric(bytes[start]) else { break }
    }
    return range.upperBound..<range.upperBound
  }

  /// A value, in the words of policies.
  static let value = "{*}"
  /// All that follows in a longer path.
  static let rest = "{**}"
}
