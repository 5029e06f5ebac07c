import Primitives

/// The other paths that servers take a path for. They decode escapes, take `\` for `/`, drop `;` parameters, merge slashes and resolve
/// dots, each in its own selection and order, and one server may stand behind another. So every order is tried.
public struct PathReadings: Sendable {
  /// `/a/..%2fb;c//d` has about twenty.
  private static let countMax: Int = 64
  /// Of all readings, so that a long path does not multiply the work.
  private static let bytesMax: Int = 128 << 10

  /// Without the path itself.
  public private(set) var paths: [[UInt8]] = []
  /// False when there are more than are listed.
  public private(set) var isComplete: Bool = true
  /// Some server finds the segment `..` in it.
  public private(set) var climbs: Bool = false

  public init(of path: [UInt8]) {
    if Self.isPlain(path.span) { return }
    var known = Set([path])
    var due = [path]
    var bytes = 0
    while let next = due.popLast() {
      climbs = climbs || next.split(separator: 0x2F).contains { $0.elementsEqual([0x2E, 0x2E]) }
      for reading in Self.steps(from: next) where known.insert(reading).inserted {
        bytes += reading.count
        guard paths.count < Self.countMax, bytes <= Self.bytesMax else {
          isComplete = false
          climbs = true
          return
        }
        paths.append(reading)
        due.append(reading)
      }
    }
  }

  /// True where all servers agree; the common case, decided in one pass.
  public static func isPlain(_ path: Span<UInt8>) -> Bool {
    var previous: UInt8 = 0
    for index in path.indices {
      let byte = path[index]
      if !ByteClass.has(byte, ByteClass.pathAsIs) || byte == 0x3B { return false }
      if previous == 0x2F, byte == 0x2E || byte == 0x2F { return false }
      previous = byte
    }
    return true
  }

  private static func steps(from path: [UInt8]) -> [[UInt8]] {
    guard path.first == 0x2F else { return [] }
    return [
      decodingAllButSlashes(path), PathNormalization.unescapingSlashes(path), path.map { $0 == 0x5C ? 0x2F : $0 },
      withoutParameters(path), PathNormalization.mergeSlashes(path), PathNormalization.resolveDotSegments(path),
      withoutAuthority(path),
    ]
  }

  /// Bytes that have no place in a path get their canonical escape.
  private static func decodingAllButSlashes(_ path: [UInt8]) -> [UInt8] {
    var text = [UInt8]()
    var at = 0
    while at < path.count {
      let escaped = PercentEscape.byte(in: path.span, at: at)
      let byte = escaped ?? path[at]
      let isSlash = byte == 0x2F || byte == 0x5C
      if isSlash ? escaped == nil : byte == 0x25 || ByteClass.has(byte, ByteClass.pathAsIs) {
        text.append(byte)
      } else {
        PercentEscape.append(byte, to: &text)
      }
      at += escaped == nil ? 1 : 3
    }
    return text
  }

  /// As servlet containers do.
  private static func withoutParameters(_ path: [UInt8]) -> [UInt8] {
    var isParameter = false
    return path.filter { byte in
      isParameter = byte == 0x3B || isParameter && byte != 0x2F
      return !isParameter
    }
  }

  /// A parser of URLs takes the first segment of `//a/b` for a host.
  private static func withoutAuthority(_ path: [UInt8]) -> [UInt8] {
    guard path.starts(with: [0x2F, 0x2F]), let slash = path.dropFirst(2).firstIndex(of: 0x2F), slash > 2 else { return path }
    return Array(path[slash...])
  }
}
