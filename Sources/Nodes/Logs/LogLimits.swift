/// Bounds of what a node writes into its log, and remembers for it.
enum LogLimits {
  /// The most objects named per revision, and the most revisions logged individually. Catching up brings more.
  static let objectsNamedMax = 5
  static let revisionsToldMax = 10
  /// The size limit of one log queue: about 15,000 requests, enough to cover a disk's usual pauses.
  static let waitingBytesMax: Int = 4 << 20
  /// The total for all queues, as 1,000 access logs may share a hung disk. Beyond it, each gets `waitingBytesMin`.
  static let waitingBytesOfAllMax: Int = 32 << 20
  static let waitingBytesMin: Int = 32 << 10
  /// A buffer that has grown beyond this size during a stall is freed.
  static let keptBufferBytesMax: Int = 256 << 10
  /// The writer's pause after writing request lines, so that under load the proxy never has to wake it.
  static let gatherTime: Duration = .milliseconds(2)
  /// A writer without work ends after this time, so that only logs in use have a thread.
  static let writerIdleTime: Duration = .seconds(5)
  /// A log that accepts no output for this long is reported as stalled, and an exiting process stops waiting for it.
  static let stalledAfter: Duration = .seconds(3)
  /// How long a process that ends waits for slow logs, and how long after a second signal.
  static let flushTime: Duration = .seconds(10)
  static let hurriedFlushTime: Duration = .milliseconds(500)
  /// How long lost log lines are reported: long enough for somebody watching `top` to notice.
  static let lossShownFor: Duration = .seconds(10)
  /// The most failing logs to name. If more fail, they have a common cause.
  static let troubledLogsNamedMax: Int = 3
  /// The most audit lines waiting for a user name lookup, since the directory server may hang.
  static let unnamedAuditLinesMax: Int = 10_000
  /// The size at which an audit log that is not rotated stops recording access decisions.
  static let auditFileBytesMax = 1 << 30
  /// The burst and the per-second rate of denials logged for one requester: about 20 MB a day.
  static let denialsBurst = 200
  static let denialsPerSecond = 1
  /// The most bytes of a denied action's description, since the requester chooses the names in it.
  static let deniedActBytesMax = 256
  /// The most requesters with their own logging budget. The rest share one.
  static let deniedAskersMax = 256
  /// The delay before a summary line reports the number of suppressed denials.
  static let denialsLeftOutInterval = Duration.seconds(10)
  /// Access logs that are open at once: each takes a descriptor, and every author of an EnvoyFilter can name some.
  static let requestLogsMax = 1_024
  /// The most nodes and unknown peers whose link errors are remembered.
  static let linkTroublesMax = 1_024
  /// The least amount of recent log kept for `diagnose`: about 1,000 lines, excluding access log lines.
  static let recentBytesMax = 128 << 10
}
