import Cluster
import Glibc

/// Files that systemd reads.
enum UnitFile {
  static func write(_ text: String, to path: String) throws {
    umask(0o022)
    for directory in [directory(of: directory(of: path)), directory(of: path)] { mkdir(directory, 0o755) }
    try replaceFile(path, with: Array(text.utf8), mode: 0o644)
  }

  /// Removes the file, and its directory if that becomes empty.
  static func remove(_ path: String) throws {
    guard unlink(path) == 0 || errno == ENOENT else { throw CommandFailure("cannot remove \(path): \(errorText(errno))") }
    rmdir(directory(of: path))
  }

  private static func directory(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]) }
}
