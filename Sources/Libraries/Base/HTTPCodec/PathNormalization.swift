import Primitives

/// How a request path is made canonical, once, before anything looks at it (Istio's `pathNormalization`).
public enum PathNormalization: Hashable, Sendable {
  case none
  case base
  case mergeSlashes
  case decodeAndMergeSlashes

  /// The canonical form of `path` (without query), or nil when it already is.
  ///
  /// Base mode decodes `%XX` of letters, digits, `-`, `.`, `_` and `~` wherever they stand, resolves `.` and `..`, turns `\`
  /// into `/`, and encodes bytes that have no place in a path. `%2F` and `%5C` stay. `%00` is an error.
  public func canonical(_ path: Span<UInt8>) throws(MessageError) -> [UInt8]? {
    if self == .none { return nil }
    if Self.isCanonical(path, merging: self != .base) { return nil }
    var text = try Self.recode(path, decodingSlashes: self == .decodeAndMergeSlashes)
    text = Self.resolveDotSegments(text)
    if self != .base { text = Self.mergeSlashes(text) }
    return text
  }

  /// The path with `%2F` and `%5C` decoded (Envoy, `path_with_escaped_slashes_action`).
  public static func unescapingSlashes(_ path: [UInt8]) -> [UInt8] {
    var text = [UInt8]()
    var at = 0
    while at < path.count {
      let escaped: UInt8? = path[at] == ASCII.percent ? PercentEscape.byte(in: path.span, at: at) : nil
      let slash = escaped.flatMap { $0 == ASCII.slash || $0 == ASCII.backslash ? $0 : nil }
      text.append(slash ?? path[at])
      at += slash == nil ? 1 : 3
    }
    return text
  }

  /// Returns true if the path needs no normalisation. This common case takes one pass.
  private static func isCanonical(_ path: Span<UInt8>, merging: Bool) -> Bool {
    var previous: UInt8 = 0
    for i in path.indices {
      let byte = path[i]
      if !ByteClass.has(byte, ByteClass.pathAsIs) { return false }
      if previous == ASCII.slash, byte == ASCII.dot || (merging && byte == ASCII.slash) { return false }
      previous = byte
    }
    return true
  }

  /// Brings each byte into its canonical spelling: decodes the escapes of unreserved characters, turns `\` into `/`, and
  /// escapes the bytes that have no place in a path.
  private static func recode(_ path: Span<UInt8>, decodingSlashes: Bool) throws(MessageError) -> [UInt8] {
    var text: [UInt8] = []
    text.reserveCapacity(path.count)
    // The position in `text` of the last `%` that starts no escape; -3 is too far back to matter. Digits after it stay encoded:
    // `%%341` must not become `%41`, which the next decoder would read as `A`.
    var strayPercent = -3
    var at = 0
    while at < path.count {
      let byte = path[at]
      if byte == ASCII.percent, let value = PercentEscape.byte(in: path, at: at) {
        if value == 0 { throw MessageError(.nulInPath) }
        if PercentEscape.isUnreserved(value), !completesEscape(value, text, strayPercent) {
          text.append(value)
        } else if decodingSlashes, value == ASCII.slash || value == ASCII.backslash {
          text.append(ASCII.slash)
        } else {
          text.append(path.extracting(at..<(at + 3)))
        }
        at += 3
        continue
      }
      if byte == ASCII.backslash {
        text.append(ASCII.slash)
      } else if byte == ASCII.percent {
        strayPercent = text.count
        text.append(byte)
      } else if ByteClass.has(byte, ByteClass.pathAsIs) {
        text.append(byte)
      } else {
        PercentEscape.append(byte, to: &text)
      }
      at += 1
    }
    return text
  }

  /// Whether this byte, if appended to `text`, could be read as one of the two digits of an escape that the stray `%` begins.
  private static func completesEscape(_ byte: UInt8, _ text: [UInt8], _ strayPercent: Int) -> Bool {
    guard text.count <= strayPercent + 2 else { return false }
    return ASCII.hexValue(byte) != nil && text[(strayPercent + 1)...].allSatisfy { ASCII.hexValue($0) != nil }
  }

  /// RFC 3986 5.2.4; `..` at the root stays at the root.
  static func resolveDotSegments(_ path: [UInt8]) -> [UInt8] {
    var output: [UInt8] = []
    output.reserveCapacity(path.count)
    var at = 1
    while at <= path.count {
      var end = at
      while end < path.count, path[end] != ASCII.slash { end += 1 }
      let isLast = end == path.count
      let segment = path[at..<end]
      if segment.elementsEqual([ASCII.dot]) {
        if isLast { output.append(ASCII.slash) }
      } else if segment.elementsEqual([ASCII.dot, ASCII.dot]) {
        while let byte = output.popLast(), byte != ASCII.slash {}
        if isLast { output.append(ASCII.slash) }
      } else {
        output.append(ASCII.slash)
        output.append(contentsOf: segment)
      }
      at = end + 1
    }
    return output.isEmpty ? [ASCII.slash] : output
  }

  static func mergeSlashes(_ path: [UInt8]) -> [UInt8] {
    var output: [UInt8] = []
    output.reserveCapacity(path.count)
    for byte in path where byte != ASCII.slash || output.last != ASCII.slash { output.append(byte) }
    return output
  }
}
