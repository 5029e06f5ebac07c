import Glibc

/// Whether lines of a log may be written to a path: never into a file that is something else.
enum LogDestination {
  /// Describes the file at the path if it is not a log; nil for a log, or no file.
  static func other(at path: String) -> String? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    switch status.st_mode & S_IFMT {
    case S_IFREG: break
    // A terminal, /dev/null, or a pipe to a program that reads logs.
    case S_IFCHR, S_IFIFO: return nil
    case S_IFDIR: return "a directory"
    case S_IFSOCK: return "a socket"
    default: return "a device"
    }
    var start = [UInt8](repeating: 0, count: 512)
    let file = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    let count = read(file, &start, start.count)
    let text = start.prefix(max(0, count))
    if text.starts(with: "-----BEGIN ".utf8) { return "a key or certificate" }
    if text.starts(with: "SQLite format 3".utf8) { return "a database" }
    return text.contains(0) ? "a file with other contents" : nil
  }
}
