/// When a node counts as stuck or dead, and how far a safe start goes back.
enum SafeStartLimits {
  /// The deaths in one filter or revision that cause a safe start. One may be chance; systemd gives up after five starts.
  static let deaths = 2
  /// Revisions that are left out besides, when leaving out the last was not enough.
  static let earlierRevisions = 8
  /// A process that has run this long has not inherited the fault of the one before.
  static let provenAfter: Duration = .seconds(600)
  /// Records in the file: two each for several filters, and the steps of a revision.
  static let records = 16
  /// The most objects that one sentence names.
  static let namesShown = 10

  /// How long a round may take before the node is not ready. The largest configurations are served within a few seconds.
  static let notReadyAfter: Duration = .seconds(10)
  /// A round this long counts as a death, however the process ends. It is less than systemd waits for a start or a stop.
  static let stuckAfter: Duration = .seconds(60)

  /// The time between two looks at the node. It is shorter for a while after a new revision, when memory may run out fast.
  static let lookInterval: Duration = .milliseconds(250)
  static let closeLookInterval: Duration = .milliseconds(50)
  static let closeLookTime: Duration = .seconds(10)
  /// The time between two looks while the compiler rests and the process is small. A new revision ends the wait.
  static let restingLookInterval: Duration = .seconds(1)
  /// A process below this, and below a quarter of its limit, is not the one that the kernel kills for want of memory.
  static let suspectBytes = 128 << 20
}
