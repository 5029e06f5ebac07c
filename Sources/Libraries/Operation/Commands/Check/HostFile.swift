import Cluster

/// Small files of /proc and /etc.
enum HostFile {
  /// The file's text without comment lines or the final newline; nil if it cannot be read.
  static func text(_ path: String) -> String? { lines(path)?.joined(separator: "\n") }

  static func number(_ path: String) -> Int? { text(path).flatMap { Int($0) } }

  static func lines(_ path: String) -> [Substring]? {
    guard let bytes = try? readFile(path, bytesMax: CheckLimits.fileBytesMax) else { return nil }
    return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("#") }
  }
}
