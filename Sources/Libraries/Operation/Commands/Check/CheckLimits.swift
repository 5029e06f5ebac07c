/// Thresholds and bounds of `mesh-node check`.
enum CheckLimits {
  /// The most bytes read from a file in /proc or /etc, which normally has only a few lines.
  static let fileBytesMax = 1 << 20
  /// The timeout for connecting to other nodes, the same as the proxy's.
  static let connectTimeout: Duration = .seconds(3)
  /// Nodes that are tried at once, two ports each: well below the usual limit of 1,024 open files.
  static let peersAtOnce = 200
  /// The warning threshold for conntrack usage. A full table drops new connections for the whole host.
  static let conntrackPercentMax = 80
  /// The free disk space below which a Raft voter stops voting.
  static let diskMebibytesMin = 1
  /// Room for the largest configuration with its log and snapshot.
  static let diskMebibytesAdvised = 1_024
}
