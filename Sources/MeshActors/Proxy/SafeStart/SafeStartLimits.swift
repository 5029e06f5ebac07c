/// When a node counts as stuck or dead, and how far a safe start goes back.
enum SafeStartLimits {
  /// The crashes in one filter or revision that trigger a safe start. One may be chance; systemd allows five starts.
  static let deaths = 2
  /// The additional revisions to omit when omitting the last one was not enough.
  static let earlierRevisions = 8
  /// A process that has run this long is assumed to be free of the fault that crashed its predecessor.
  static let provenAfter: Duration = .seconds(600)
  /// The records in the crash file: two for each of several filters, plus one per fallback step of a revision.
  static let records = 16
  /// The most objects that one sentence names.
  static let namesShown = 10

  /// How long a compilation may take before the node reports not ready. The largest configurations need a few seconds.
  static let notReadyAfter: Duration = .seconds(10)
  /// A compiler round this long counts as a crash, however the process ends. It is below systemd's start and stop timeouts.
  static let stuckAfter: Duration = .seconds(60)

  /// The interval between watchdog checks. It is shorter just after a new revision, when memory may run out fast.
  static let lookInterval: Duration = .milliseconds(250)
  static let closeLookInterval: Duration = .milliseconds(50)
  static let closeLookTime: Duration = .seconds(10)
  /// The check interval while the compiler is idle and memory use is low. A new revision ends the wait.
  static let restingLookInterval: Duration = .seconds(1)
  /// A process that uses less than this, and under a quarter of its limit, is not considered a likely OOM victim.
  static let suspectBytes = 128 << 20
}
