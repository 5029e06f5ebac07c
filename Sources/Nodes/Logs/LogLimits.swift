/// Bounds of what a node writes into its log, and remembers for it.
enum LogLimits {
  /// Objects of one revision that are named, and revisions that are told one by one: more come when a node catches up.
  static let objectsNamedMax = 5
  static let revisionsToldMax = 10
  /// Bytes of decisions that wait for the audit log's disk: some 2,500 lines.
  static let auditBytesWaitingMax = 1 << 20
  /// Bytes of an audit log that nobody rotates; then no more decisions are written into it.
  static let auditFileBytesMax = 1 << 30
  /// Refused acts of one asker that are written at once, and then each second: some 20 MB a day.
  static let denialsBurst = 200
  static let denialsPerSecond = 1
  /// Bytes of a refused act in its line: the asker chooses the names in it.
  static let deniedActBytesMax = 256
  /// Askers with a budget of their own; further ones share one.
  static let deniedAskersMax = 256
  /// The time after which refused acts that were left out are counted in a line.
  static let denialsLeftOutInterval = Duration.seconds(10)
  /// Access logs that are open at once: each takes a descriptor, and every author of an EnvoyFilter can name some.
  static let requestLogsMax = 1_024
  /// Nodes and strangers whose troubles with links are remembered.
  static let linkTroublesMax = 1_024
  /// Bytes of the latest lines that a node keeps for a report, at least: some 1,000 lines. Requests are not among them.
  static let recentBytesMax = 128 << 10
}
