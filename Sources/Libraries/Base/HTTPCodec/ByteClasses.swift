import Primitives

/// Byte classes of RFC 9110 and RFC 3986 as one table of bit sets, so that a scan is a load and a mask.
enum ByteClass {
  /// RFC 9110 5.6.2.
  static let token: UInt8 = 1
  /// RFC 9110 5.5: VCHAR, obs-text, SP and HTAB; every other control byte is refused.
  static let fieldValue: UInt8 = 2
  /// RFC 3986 3.2.2; square brackets and colon are handled where an authority is parsed.
  static let regName: UInt8 = 4
  /// Bytes that may stand in a request target at all: no control, blank, DEL or fragment mark.
  static let target: UInt8 = 8
  /// Path bytes that canonicalisation leaves alone wherever they stand ('.' is looked at after a slash only).
  static let pathAsIs: UInt8 = 16
  static let hex: UInt8 = 32

  @inline(__always) static func has(_ byte: UInt8, _ set: UInt8) -> Bool { table[Int(byte)] & set != 0 }

  /// The classes of each byte value. As a literal, the table needs no lazy initialisation or reference counting.
  static let table: InlineArray<256, UInt8> = [
    0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    2, 31, 10, 3, 31, 15, 31, 31, 30, 30, 31, 31, 30, 31, 31, 26,
    63, 63, 63, 63, 63, 63, 63, 63, 63, 63, 26, 30, 10, 30, 10, 10,
    26, 63, 63, 63, 63, 63, 63, 31, 31, 31, 31, 31, 31, 31, 31, 31,
    31, 31, 31, 31, 31, 31, 31, 31, 31, 31, 31, 26, 10, 26, 11, 31,
    11, 63, 63, 63, 63, 63, 63, 31, 31, 31, 31, 31, 31, 31, 31, 31,
    31, 31, 31, 31, 31, 31, 31, 31, 31, 31, 31, 10, 11, 10, 31, 0,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
    10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10,
  ]

  /// Bytes of a token in lower case; 0 for every other byte.
  static let lowercasedToken: InlineArray<256, UInt8> = [
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 33, 0, 35, 36, 37, 38, 39, 0, 0, 42, 43, 0, 45, 46, 0,
    48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 0, 0, 0, 0, 0, 0,
    0, 97, 98, 99, 100, 101, 102, 103, 104, 105, 106, 107, 108, 109, 110, 111,
    112, 113, 114, 115, 116, 117, 118, 119, 120, 121, 122, 0, 0, 0, 94, 95,
    96, 97, 98, 99, 100, 101, 102, 103, 104, 105, 106, 107, 108, 109, 110, 111,
    112, 113, 114, 115, 116, 117, 118, 119, 120, 121, 122, 0, 124, 0, 126, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
  ]
}

/// Comparisons of raw bytes. Text on the wire is never compared as `String`: Unicode equivalence is a policy bypass.
public enum Bytes {
  public static func equal(_ a: Span<UInt8>, _ b: Span<UInt8>) -> Bool { equal(a, b, ignoring: 0) }

  /// Compares eight bytes at a time. The final word may overlap the previous one.
  ///
  /// - Parameter bits: a mask of the bits to ignore in each byte, such as 0x20 for letter case.
  @inline(__always) static func equal(_ a: Span<UInt8>, _ b: Span<UInt8>, ignoring bits: UInt8) -> Bool {
    guard a.count == b.count else { return false }
    guard a.count >= 8 else {
      for i in a.indices where a[i] | bits != b[i] | bits { return false }
      return true
    }
    let mask = UInt64(bits) &* 0x0101_0101_0101_0101
    let last = a.count &- 8
    var at = 0
    while at < last {
      if a.word(at: at) | mask != b.word(at: at) | mask { return false }
      at &+= 8
    }
    return a.word(at: last) | mask == b.word(at: last) | mask
  }

  public static func equal(_ a: Span<UInt8>, _ b: [UInt8]) -> Bool { equal(a, b.span) }

  public static func hasPrefix(_ a: Span<UInt8>, _ prefix: Span<UInt8>) -> Bool {
    guard a.count >= prefix.count else { return false }
    for i in prefix.indices where a[i] != prefix[i] { return false }
    return true
  }

  public static func hasSuffix(_ a: Span<UInt8>, _ suffix: Span<UInt8>) -> Bool {
    guard a.count >= suffix.count else { return false }
    let offset = a.count - suffix.count
    for i in suffix.indices where a[offset + i] != suffix[i] { return false }
    return true
  }

  /// ASCII case-insensitive equality with bytes that are already lower-case.
  public static func equalIgnoringCase(_ a: Span<UInt8>, lowercased b: Span<UInt8>) -> Bool {
    guard a.count == b.count else { return false }
    for i in a.indices where ASCII.lowercased(a[i]) != b[i] { return false }
    return true
  }
}

extension [UInt8] {
  /// Appends the bytes of `span` in one copy.
  public mutating func append(_ span: Span<UInt8>) {
    append(atMost: span.count) { $0.write(span) }
  }

  /// Appends a field line with its CRLF, growing once.
  @inline(__always) mutating func appendLine(name: Span<UInt8>, value: Span<UInt8>) {
    append(atMost: name.count + value.count + 4) { line in
      line.write(name)
      line.write(": ")
      line.write(value)
      line.write("\r\n")
    }
  }

  @inline(__always) mutating func append(_ text: StaticString) {
    append(atMost: text.utf8CodeUnitCount) { $0.write(text) }
  }
}

extension Range<Int> {
  /// This range without blanks and tabs at both ends (RFC 9110 OWS).
  @inline(__always) func trimmingBlanks(in bytes: Span<UInt8>) -> Range<Int> {
    var low = lowerBound
    var high = upperBound
    while low < high, bytes[low] == ASCII.space || bytes[low] == ASCII.tab { low += 1 }
    while high > low, bytes[high - 1] == ASCII.space || bytes[high - 1] == ASCII.tab { high -= 1 }
    return low..<high
  }
}

extension Span<UInt8> {
  private static var ones: UInt64 { 0x0101_0101_0101_0101 }
  private static var highs: UInt64 { 0x8080_8080_8080_8080 }

  /// Flags the lowest byte of `word` that is below `limit` (at most 128), by setting that byte's high bit in the result. Higher
  /// bytes may be flagged falsely. `trailingZeroBitCount >> 3` of the result is the flagged byte's offset.
  @inline(__always) private static func marks(_ word: UInt64, below limit: UInt8) -> UInt64 {
    (word &- ones &* UInt64(limit)) & ~word & highs
  }

  /// Marks the lowest control byte of `word`. DEL becomes 0 in the second test, and no other byte falls below 1.
  @inline(__always) private static func controls(_ word: UInt64) -> UInt64 {
    marks(word, below: 0x20) | marks(word ^ (ones &* 0x7F), below: 1)
  }

  /// Returns the index of the first byte below `limit` from `start`, or `count`. Scans eight bytes at a time.
  @inline(__always) func first(below limit: UInt8, from start: Int) -> Int {
    var at = start
    while at <= count &- 8 {
      let marks = Self.marks(word(at: at), below: limit)
      if marks != 0 { return at &+ marks.trailingZeroBitCount >> 3 }
      at &+= 8
    }
    while at < count, self[at] >= limit { at &+= 1 }
    return at
  }

  /// Returns the index of the first colon or byte up to 0x20 (space) from `start`, or `count` if there is none.
  @inline(__always) func firstColonOrBlank(from start: Int) -> Int {
    var at = start
    while at <= count &- 8 {
      let word = word(at: at)
      let marks = Self.marks(word, below: 0x21) | Self.marks(word ^ (Self.ones &* 0x3A), below: 1)
      if marks != 0 { return at &+ marks.trailingZeroBitCount >> 3 }
      at &+= 8
    }
    while at < count, self[at] > ASCII.space, self[at] != ASCII.colon { at &+= 1 }
    return at
  }

  /// The first index from `start` on, but before `end`, of a byte that cannot stand in a field value; else `end`.
  @inline(__always) func firstNonValue(from start: Int, to end: Int) -> Int {
    var at = start
    let text = extracting(first: end)
    let last = text.count &- 8
    while at <= last {
      let marks = Self.controls(text.word(at: at))
      if marks == 0 {
        at &+= 8
        continue
      }
      // A tab is the only control byte that a value may contain.
      at &+= marks.trailingZeroBitCount >> 3
      guard text[at] == ASCII.tab else { return at }
      at &+= 1
    }
    // Fewer than eight bytes are left. Try to clear them with one word that overlaps the bytes before them.
    if last >= start, Self.controls(text.word(at: last)) == 0 { return text.count }
    while at < text.count, ByteClass.has(text[at], ByteClass.fieldValue) { at &+= 1 }
    return at
  }
}
