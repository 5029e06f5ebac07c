import Primitives

/// Unix sockets in configuration.
enum SocketForm {
  /// Validates a `unix://` path or a `unix://@` abstract name, and returns the problem or nil.
  static func problem(_ text: String) -> String? {
    let path = text.utf8.dropFirst("unix://".utf8.count)
    if path.count > ConfigLimits.socketPathBytesMax {
      return "the path is longer than \(ConfigLimits.socketPathBytesMax) bytes"
    }
    guard path.count > 1, path.first == ASCII.slash || path.first == ASCII.at, !path.contains(0) else {
      return "write unix:///path, or unix://@name for an abstract socket"
    }
    return nil
  }
}
