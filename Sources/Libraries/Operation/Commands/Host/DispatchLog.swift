import Glibc

/// libdispatch tries to raise the priority of its threads, which only root may, and reports each failure to syslog.
enum DispatchLog {
  static let variable = "LIBDISPATCH_LOG"
  /// Child processes inherit the variable only if the user has set it.
  static let isSetByUser = getenv(variable) != nil

  /// Call this before the first task starts.
  static func silence() {
    if !isSetByUser { setenv(variable, "NO", 0) }
  }
}
