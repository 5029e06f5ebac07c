import Cluster

/// Small files of /proc and /etc.
enum HostFile {
  /// Without comment lines and the last line end; nil when it cannot be read.
  static func text(_ path: String) -> String? { lines(path)?.joined(separator: "\n") }

  static func number(_ path: String) -> Int? { text(path).flatMap { Int($0) } }

  static func lines(_ path: String) -> [Substring]? {
    guard let bytes = try? readFile(path, bytesMax: CheckLimits.fileBytesMax) else { return nil }
    return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("#") }
  }
}
