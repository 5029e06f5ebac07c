import Glibc
import Proxy

/// Judges whether the limit of open files leaves room for enough clients.
public enum OpenFiles {
  /// Enough for a thousand clients and their upstream connections.
  private static let enough = 4_096

  /// A warning about the limit in force; nil when it is high enough.
  public static var warning: String? {
    var files = rlimit()
    guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files) == 0 else { return nil }
    return warning(limit: Int(clamping: files.rlim_cur), connections: OverloadLimits.ofThisProcess().connections)
  }

  static func warning(limit: Int, connections: Int) -> String? {
    guard limit < enough else { return nil }
    return "only \(limit) files may be open, so that this node serves \(connections) clients at a time; raise the hard limit: "
      + "LimitNOFILE=65536 in the unit of systemd, or ulimit -Hn 65536 before the start"
  }
}
