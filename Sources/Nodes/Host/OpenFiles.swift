import Proxy

/// Checks whether the open files limit allows enough clients.
public enum OpenFiles {
  /// Enough for a thousand clients and their upstream connections.
  private static let enough = 4_096

  /// A warning about the limit in force; nil when it is high enough.
  public static var warning: String? {
    warning(limit: OverloadLimits.filesOfThisProcess, connections: OverloadLimits.ofThisProcess().connections)
  }

  static var shortage: String {
    "the node is out of open files, so it refuses connections (its limit is \(OverloadLimits.filesOfThisProcess))"
  }

  static func warning(limit: Int, connections: Int) -> String? {
    guard limit < enough else { return nil }
    return "only \(limit) files may be open, so that this node serves \(connections) clients at a time; raise the hard limit: "
      + "LimitNOFILE=65536 in the unit of systemd, or ulimit -Hn 65536 before the start"
  }
}
