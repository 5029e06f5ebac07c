import Primitives

/// The variants to which servers may normalise a path. They decode escapes, treat backslashes as slashes, drop `;` parameters,
/// merge slashes and resolve dots in differing combinations, and may be chained, so every order is tried.
public struct PathVariants: Sendable {
  /// The most variants generated for one path. `/a/..%2fb;c//d` has about twenty.
  private static let countMax: Int = 64
  /// The limit on the total bytes of all variants, so that a long path does not multiply the work.
  private static let bytesMax: Int = 128 << 10

  /// The variants, excluding the original path.
  public private(set) var paths: [[UInt8]] = []
  /// False if a limit was reached, so that `paths` lacks some variants.
  public private(set) var isComplete: Bool = true
  /// Whether some server would find a `..` segment in the path.
  public private(set) var climbs: Bool = false

  public init(of path: [UInt8]) {
    if Self.isPlain(path.span) { return }
    // Apply every step to every variant, until no new variant appears.
    var seen = Set([path])
    var unexpanded = [path]
    var bytes = 0
    while let next = unexpanded.popLast() {
      climbs = climbs || next.split(separator: ASCII.slash).contains { $0.elementsEqual([ASCII.dot, ASCII.dot]) }
      for variant in Self.steps(from: next) where seen.insert(variant).inserted {
        bytes += variant.count
        guard paths.count < Self.countMax, bytes <= Self.bytesMax else {
          isComplete = false
          climbs = true
          return
        }
        paths.append(variant)
        unexpanded.append(variant)
      }
    }
  }

  /// Whether all servers interpret the path alike. This is the common case, and takes one pass.
  public static func isPlain(_ path: Span<UInt8>) -> Bool {
    var previous: UInt8 = 0
    for index in path.indices {
      let byte = path[index]
      guard ByteClass.has(byte, ByteClass.pathAsIs) || staysEscaped(path, at: index), byte != ASCII.semicolon else {
        return false
      }
      if previous == ASCII.slash, byte == ASCII.slash || (byte == ASCII.dot && isDotSegment(path, at: index)) { return false }
      previous = byte
    }
    return true
  }

  /// Whether an escape begins here that no step changes, such as `%20`.
  @inline(never) private static func staysEscaped(_ path: Span<UInt8>, at index: Int) -> Bool {
    guard let byte = PercentEscape.byte(in: path, at: index), path[index + 1] < ASCII.lowerA, path[index + 2] < ASCII.lowerA
    else { return false }
    return !ByteClass.has(byte, ByteClass.pathAsIs) && byte != ASCII.percent && byte != ASCII.backslash
  }

  /// Whether the segment that begins with this dot is `.` or `..`.
  @inline(never) private static func isDotSegment(_ path: Span<UInt8>, at index: Int) -> Bool {
    let end = index + 1 < path.count && path[index + 1] == ASCII.dot ? index + 2 : index + 1
    return end == path.count || path[end] == ASCII.slash
  }

  private static func steps(from path: [UInt8]) -> [[UInt8]] {
    guard path.first == ASCII.slash else { return [] }
    return [
      decodingAllButSlashes(path), PathNormalization.unescapingSlashes(path),
      path.map { $0 == ASCII.backslash ? ASCII.slash : $0 },
      withoutParameters(path), PathNormalization.mergeSlashes(path), PathNormalization.resolveDotSegments(path),
      withoutAuthority(path),
    ]
  }

  /// Decodes percent-escapes except slashes. Bytes that are not allowed in a path stay escaped, in canonical form.
  private static func decodingAllButSlashes(_ path: [UInt8]) -> [UInt8] {
    var text = [UInt8]()
    var at = 0
    while at < path.count {
      let escaped = PercentEscape.byte(in: path.span, at: at)
      let byte = escaped ?? path[at]
      let isSlash = byte == ASCII.slash || byte == ASCII.backslash
      // A slash keeps the form that it came in.
      let isWrittenPlain = isSlash ? escaped == nil : (byte == ASCII.percent || ByteClass.has(byte, ByteClass.pathAsIs))
      if isWrittenPlain {
        text.append(byte)
      } else {
        PercentEscape.append(byte, to: &text)
      }
      at += escaped == nil ? 1 : 3
    }
    return text
  }

  /// Strips `;` path parameters, as servlet containers do.
  private static func withoutParameters(_ path: [UInt8]) -> [UInt8] {
    var isParameter = false
    return path.filter { byte in
      isParameter = byte == ASCII.semicolon || (isParameter && byte != ASCII.slash)
      return !isParameter
    }
  }

  /// Drops the first segment of a path such as `//a/b`, which URL parsers treat as a host.
  private static func withoutAuthority(_ path: [UInt8]) -> [UInt8] {
    guard path.starts(with: [ASCII.slash, ASCII.slash]), let slash = path.dropFirst(2).firstIndex(of: ASCII.slash), slash > 2
    else { return path }
    return Array(path[slash...])
  }
}
