import Glibc

/// Recognises the data directory of any node of this host, which objects of the configuration must not lead into.
public enum DataDirectories {
  /// The file that a node locks in its data directory.
  public static let lockName = "node.lock"

  /// Whether a file lies in a data directory, at any depth.
  ///
  /// - Parameter path: absolute, and without links.
  static func contain(_ path: String) -> Bool {
    var rest = path[...]
    while let slash = rest.lastIndex(of: "/") {
      rest = rest[..<slash]
      if isOne(rest + "/") { return true }
    }
    return false
  }

  /// The lock counts only when the directory's owner made it: anybody can put such a name into `/tmp`.
  private static func isOne(_ directory: String) -> Bool {
    var lock = stat()
    var folder = stat()
    guard lstat(directory + lockName, &lock) == 0, stat(directory, &folder) == 0 else { return false }
    return lock.st_uid == folder.st_uid || lock.st_uid == geteuid()
  }
}
