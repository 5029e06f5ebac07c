import Primitives

/// The paths of a host's routes that have capitals or a final slash. A request can spell such a path otherwise, and still get
/// its page from a server that ignores both.
public final class RouteSpellings: Sendable {
  /// The paths as the routes write them, by their text without the final slash. The table ignores letter case.
  private let written: ByteTable<[[UInt8]]>
  /// The lengths of the keys that have capitals, which may begin a longer path.
  private let lengths: [Int]

  /// Nil if no route has such a path.
  init?(_ routes: [Route]) {
    var paths: [[UInt8]: [[UInt8]]] = [:]
    var lengths: Set<Int> = []
    for text in routes.lazy.flatMap(\.matches).compactMap(\.path?.writtenText) where text.count > 1 {
      let hasCapitals: Bool = text.contains { ASCII.lowercased($0) != $0 }
      guard hasCapitals || text.last == ASCII.slash else { continue }
      let key: [UInt8] = text.dropLast(text.last == ASCII.slash ? 1 : 0).map(ASCII.lowercased)
      if paths[key]?.contains(text) != true { paths[key, default: []].append(text) }
      if hasCapitals { lengths.insert(key.count) }
    }
    if paths.isEmpty { return nil }
    written = ByteTable(paths.map { (key: $0.key, value: $0.value) })
    self.lengths = lengths.sorted()
  }

  /// The other spellings that the routes have for this path, or for its beginning.
  public func others(of path: Span<UInt8>) -> [[UInt8]] {
    let count = !path.isEmpty && path[path.count - 1] == ASCII.slash ? path.count - 1 : path.count
    var found: [[UInt8]] = []
    for text in written[path.extracting(first: count)] ?? [] {
      if text.count != path.count || !Self.starts(path, with: text[...]) { found.append(text) }
    }
    for length in lengths where length < count {
      for text in written[path.extracting(first: length)] ?? [] where !Self.starts(path, with: text[..<length]) {
        var other = Array(text[..<length])
        for index in length..<path.count { other.append(path[index]) }
        found.append(other)
      }
    }
    return found
  }

  private static func starts(_ path: Span<UInt8>, with text: ArraySlice<UInt8>) -> Bool {
    for index in text.indices where path[index] != text[index] { return false }
    return true
  }
}

extension PathMatch {
  /// The bytes that a path has to begin with; nil for a regular expression.
  public var writtenText: [UInt8]? {
    switch self {
    case .exact(let text), .prefix(let text), .segmentPrefix(let text): text
    case .regex: nil
    }
  }
}
