/// Bounds of what a node writes into its log, and remembers for it.
enum LogLimits {
  /// Objects of one revision that are named, and revisions that are told one by one: more come when a node catches up.
  static let objectsNamedMax = 5
  static let revisionsToldMax = 10
  /// Bytes in one queue of a log: some 15,000 requests, which bridges a disk's usual pauses.
  static let waitingBytesMax: Int = 4 << 20
  /// A thousand access logs may lie on one hung disk. Beyond this sum, each queue takes only `waitingBytesMin`.
  static let waitingBytesOfAllMax: Int = 32 << 20
  static let waitingBytesMin: Int = 32 << 10
  /// A buffer that a stall has made larger is given back.
  static let keptBufferBytesMax: Int = 256 << 10
  /// The writer's pause after lines about calls. Under load the proxy then never has to wake it.
  static let gatherTime: Duration = .milliseconds(2)
  /// A writer without work ends after this time, so that only logs in use have a thread.
  static let writerIdleTime: Duration = .seconds(5)
  /// A log that takes no byte for so long is reported, and a process that ends waits for it no longer.
  static let stalledAfter: Duration = .seconds(3)
  /// How long a process that ends waits for slow logs, and how long after a second signal.
  static let flushTime: Duration = .seconds(10)
  static let hurriedFlushTime: Duration = .milliseconds(500)
  /// Long enough for somebody who watches `top` to read it.
  static let lossShownFor: Duration = .seconds(10)
  /// More logs than these fail only for a common cause.
  static let troubledLogsNamedMax: Int = 3
  /// Audit lines that wait for the name of a user, whose directory server may hang.
  static let unnamedAuditLinesMax: Int = 10_000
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
