/// Thresholds and bounds of `mesh-node check`.
enum CheckLimits {
  /// Of a file in /proc or /etc, which has some lines.
  static let fileBytesMax = 1 << 20
  /// For connecting to other nodes: as long as the proxy waits.
  static let connectTimeout: Duration = .seconds(3)
  /// Nodes that are tried at once, two ports each: well below the usual limit of 1,024 open files.
  static let peersAtOnce = 200
  /// A full table drops new connections of the whole host.
  static let conntrackPercentMax = 80
  /// Below this a voter stops voting.
  static let diskMebibytesMin = 1
  /// Room for the largest configuration with its log and snapshot.
  static let diskMebibytesAdvised = 1_024
  /// The reasons that `check` gives for hardening, in one line; `harden` shows all.
  static let openFindingsShown = 3
}
