/// Bounds of changes of the configuration on their way into the log.
enum ConfigurationLimits {
  /// Up to this many changed objects, validation decodes them itself in a few milliseconds instead of awaiting the snapshot.
  static let decodedAloneMax = 32
  /// A change is small if its sources have at most these bytes and are read in this time, and if it deletes at most this many
  /// objects by name. Other changes are validated beside the queue.
  static let smallSourcesBytesMax = 32 << 10
  static let smallReadingTime: Duration = .milliseconds(20)
  static let smallDeletionsMax = 32
  /// The most long computations at once, since each can hold a copy of the configuration. Others poll for a free place.
  static let longWorksMax = 4
  static let longWorkPollInterval: Duration = .milliseconds(20)
  /// The most queued changes. Each can hold a whole set of documents in memory.
  static let submissionsWaitingMax = 256
  /// How many times a change is validated again after losing a race with other changes.
  static let submissionAttemptsMax = 8
  /// The most bytes of Secrets re-encrypted in one change, a fraction of the size limit of a Raft entry.
  static let sealedAnewBytesMax = 1 << 20
}
