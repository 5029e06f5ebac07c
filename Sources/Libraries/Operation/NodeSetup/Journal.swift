import Glibc

/// systemd's journal as standard error. It stamps each line itself, and reads a priority at the line's start (sd-daemon(3)).
public enum Journal {
  public enum Level: String, Sendable {
    case info, warning, error
  }

  /// Whether standard error is the journal. `JOURNAL_STREAM` alone does not tell, since a child with redirected output inherits it too.
  public static let isStandardError: Bool = {
    var status = stat()
    guard let stream = getenv("JOURNAL_STREAM"), fstat(STDERR_FILENO, &status) == 0 else { return false }
    return String(cString: stream) == "\(status.st_dev):\(status.st_ino)"
  }()

  /// Text for standard error. If that is the journal, each line gets the priority of the level.
  public static func marked(_ text: String, as level: Level) -> String {
    guard isStandardError else { return text }
    let priority =
      switch level {
      case .info: LOG_INFO
      case .warning: LOG_WARNING
      case .error: LOG_ERR
      }
    return text.split(separator: "\n").map { "<\(priority)>\($0)" }.joined(separator: "\n")
  }
}
