import Primitives

/// A URL path segment as `CallRecord` stores it: literally, or as `{*}` if it looks like a variable such as an id.
struct PathSegment {
  /// Whether the segment looks like a variable, such as an id or a user name.
  let isValue: Bool
  /// The recorded part: the whole segment, or only a variable segment's extension (`.png`), which policies often match.
  let kept: Range<Int>

  init(_ bytes: Span<UInt8>, _ range: Range<Int>) {
    isValue = Self.isValue(bytes.extracting(range))
    kept = isValue ? Self.ending(of: range, in: bytes) : range
  }

  /// False if a server may read the text as several segments or as none, as with `a%2Fb` and `;x`. A policy's `{*}` does not
  /// admit it then.
  static func isSingle(_ segment: Span<UInt8>) -> Bool {
    for index in segment.indices {
      let escaped: UInt8? = PercentEscape.byte(in: segment, at: index)
      let byte: UInt8 = escaped ?? segment[index]
      if byte == ASCII.slash || byte == ASCII.backslash || escaped == ASCII.percent { return false }
      if index == 0, byte == ASCII.semicolon { return false }
    }
    return true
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

  /// Accepts letters and `-_.~:`. Path template operators, percent escapes and email addresses contain other bytes.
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

  /// The path template operator with which policies match one segment.
  static let value = "{*}"
  /// The path template operator that matches all remaining segments.
  static let rest = "{**}"
}
