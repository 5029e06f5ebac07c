/// Directories, or single files, below which objects may name paths. A component `{namespace}` stands for the object's namespace.
public struct PathRoots: Sendable, Hashable {
  /// A path split into its root and the remainder.
  public struct Place: Sendable, Equatable {
    public let root: String
    /// Empty when the root is the file itself.
    public let rest: String
  }

  private typealias Components = [[UInt8]]
  private static let placeholder = Array("{namespace}".utf8)

  /// The root paths, longest first.
  private let roots: [Components]

  /// Skips roots that are relative, or that contain `..` or NUL.
  public init(_ written: [String] = []) { roots = written.compactMap(Self.components).sorted { $0.count > $1.count } }

  /// Returns advice if the root is invalid, or nil if it is valid.
  ///
  /// - Parameter mayBeAbstract: whether the `@name` of an abstract socket is a valid root.
  public static func problem(of root: String, mayBeAbstract: Bool) -> String? {
    guard let parts = components(root), mayBeAbstract || root.utf8.first == ASCII.slash else {
      return "write an absolute path without '..'" + (mayBeAbstract ? ", or @name for an abstract socket" : "")
    }
    return parts.contains { $0 != placeholder && $0.contains(ASCII.leftBrace) }
      ? "write {namespace} alone between two slashes" : nil
  }

  /// Splits the path at its most specific root, without resolving symbolic links. Returns nil if no root contains it.
  ///
  /// - Parameter namespace: the value that `{namespace}` must have in the path. Nil accepts any value.
  public func place(of path: String, for namespace: String? = nil) -> Place? {
    guard !roots.isEmpty, let parts = Self.components(path) else { return nil }
    let own = namespace.map { Array($0.utf8) }
    let found = roots.first { root in
      guard root.count <= parts.count else { return false }
      return zip(root, parts).allSatisfy { expected, part in
        guard expected == Self.placeholder else { return expected == part }
        return own == nil || own == part
      }
    }
    guard let count = found?.count else { return nil }
    func text(_ parts: ArraySlice<[UInt8]>) -> String {
      String(decoding: Array(parts.joined(separator: [ASCII.slash])), as: UTF8.self)
    }
    return Place(root: parts[..<count] == [[]] ? "/" : text(parts[..<count]), rest: text(parts[count...]))
  }

  /// Splits by bytes, as a slash plus a combining mark is one `Character`. An absolute path's first component is empty.
  private static func components(_ path: String) -> Components? {
    let bytes = Array(path.utf8)
    let parts = bytes.split(separator: ASCII.slash).map(Array.init).filter { $0 != [ASCII.dot] }
    guard !bytes.contains(0), !parts.contains([ASCII.dot, ASCII.dot]) else { return nil }
    if bytes.first == ASCII.slash { return [[]] + parts }
    return bytes.first == ASCII.at ? parts : nil
  }
}
