/// Directories, or single files, below which objects may name paths. A component `{namespace}` stands for the object's namespace.
public struct PathRoots: Sendable, Hashable {
  /// A path, cut where its root ends.
  public struct Place: Sendable, Equatable {
    public let root: String
    /// Empty when the root is the file itself.
    public let rest: String
  }

  private typealias Components = [[UInt8]]
  private static let placeholder = Array("{namespace}".utf8)

  /// The longest first.
  private let roots: [Components]

  /// Leaves out those that have a `problem`.
  public init(_ written: [String] = []) { roots = written.compactMap(Self.components).sorted { $0.count > $1.count } }

  /// - Parameter mayBeAbstract: it may be the `@name` of an abstract socket.
  public static func problem(of root: String, mayBeAbstract: Bool) -> String? {
    guard let parts = components(root), mayBeAbstract || root.utf8.first == ASCII.slash else {
      return "write an absolute path without '..'" + (mayBeAbstract ? ", or @name for an abstract socket" : "")
    }
    return parts.contains { $0 != placeholder && $0.contains(ASCII.leftBrace) }
      ? "write {namespace} alone between two slashes" : nil
  }

  /// The path below its narrowest root, by its text alone; nil when it has none.
  ///
  /// - Parameter namespace: nil for whichever the path names.
  public func place(of path: String, for namespace: String? = nil) -> Place? {
    guard !roots.isEmpty, let parts = Self.components(path) else { return nil }
    let own = namespace.map { Array($0.utf8) }
    let found = roots.first { root in
      root.count <= parts.count && zip(root, parts).allSatisfy { $0 == Self.placeholder ? own ?? $1 == $1 : $0 == $1 }
    }
    guard let count = found?.count else { return nil }
    func text(_ parts: ArraySlice<[UInt8]>) -> String {
      String(decoding: Array(parts.joined(separator: [ASCII.slash])), as: UTF8.self)
    }
    return Place(root: parts[..<count] == [[]] ? "/" : text(parts[..<count]), rest: text(parts[count...]))
  }

  /// An absolute path begins with an empty one. Bytes, since a slash and a combining mark are one `Character`.
  private static func components(_ path: String) -> Components? {
    let bytes = Array(path.utf8)
    let parts = bytes.split(separator: ASCII.slash).map(Array.init).filter { $0 != [ASCII.dot] }
    guard !bytes.contains(0), !parts.contains([ASCII.dot, ASCII.dot]) else { return nil }
    return bytes.first == ASCII.slash ? [[]] + parts : bytes.first == ASCII.at ? parts : nil
  }
}
