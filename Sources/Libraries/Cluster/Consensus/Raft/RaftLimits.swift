/// Bounds of the log and of what its members say to each other. Beyond a bound an error is returned; nothing traps.
public enum RaftLimits {
  /// Terms and indexes above this are refused on receipt, so that counting on from one never overflows.
  public static let numberMax: UInt64 = 1 << 62
  /// Bytes of one log entry's command: room for a change set of a few thousand Istio objects.
  public static let commandBytesMax = 2 << 20
  /// Entries in one append message; more only delays the first acknowledgement.
  public static let appendEntriesMax = 1024
  /// Bytes of an encoded `RaftMessage`: one largest command, or one full batch, and its header.
  public static let messageBytesMax = commandBytesMax + (512 << 10)
  /// Bytes of the state in one snapshot, on disk and in memory.
  public static let snapshotBytesMax = 64 << 20
  /// Bytes of one snapshot chunk: a bulk frame that delays an urgent one by about a millisecond at 1 Gbit/s.
  public static let chunkBytesMax = 256 << 10
  /// The silence after which a Raft member counts as absent: many heartbeats, but shorter than a role's lease.
  public static let memberSilence: Duration = .milliseconds(800)
  /// How often failed elections double their timeout: up to 13 s, which outlasts a vote on disks that take 3 s for a sync.
  static let electionDoublingsMax: Int = 4
  /// Voters and learners of one configuration.
  public static let membersMax = 64
  /// Linearizable reads waiting on the leader; further ones are refused and may be retried.
  public static let readsMax = 4096
  /// The most applied entries kept in memory for observers. An observer that lags further fetches the full state.
  public static let recentEntriesMax = 2_048
  /// The most bytes of applied entries kept in memory for observers.
  public static let recentBytesMax = 16 << 20
}
