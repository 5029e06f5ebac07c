/// Bounds of changes of the configuration on their way into the log.
enum ConfigurationLimits {
  /// Changed objects that validation decodes itself, in a few milliseconds, instead of waiting for those of the snapshot.
  static let decodedAloneMax = 32
  /// Changes that wait for their turn; each can hold a whole document set in memory.
  static let submissionsWaitingMax = 256
  /// How often a change is decided again because others came first.
  static let submissionAttemptsMax = 8
  /// Bytes of Secrets that are sealed anew in one change: several fit into what one entry of the log may have.
  static let sealedAnewBytesMax = 1 << 20
}
