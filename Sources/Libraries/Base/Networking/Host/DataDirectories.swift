import Glibc

/// Detects the data directory of any node on this host. Paths in configuration objects must not point into one.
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
      if isDataDirectory(rest + "/") { return true }
    }
    return false
  }

  /// Whether this is a data directory. Its owner must also own the lock file, since anyone can create one in `/tmp`.
  private static func isDataDirectory(_ directory: String) -> Bool {
    var lock = stat()
    var folder = stat()
    guard lstat(directory + lockName, &lock) == 0, stat(directory, &folder) == 0 else { return false }
    return lock.st_uid == folder.st_uid || lock.st_uid == geteuid()
  }
}
