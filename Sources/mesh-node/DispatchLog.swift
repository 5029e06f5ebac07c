import Glibc

/// libdispatch tries to raise the priority of its threads, which only root may, and reports each failure to syslog.
enum DispatchLog {
  static let variable = "LIBDISPATCH_LOG"
  /// Otherwise child processes do not inherit the variable.
  static let isSetByUser = getenv(variable) != nil

  /// Before the first task starts.
  static func silence() {
    if !isSetByUser { setenv(variable, "NO", 0) }
  }
}
