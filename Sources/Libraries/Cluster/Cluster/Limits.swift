import Consensus
import Networking
import Primitives

/// Limits for the cluster's I/O drivers. The protocol state machines and the transport define their own.
public enum ClusterLimits {
  /// Bytes that have to be free before a node whose disk was full takes part in consensus again: a few hundred changes, so that it
  /// does not fall out at the next one.
  static let roomBytesMin: UInt64 = 1 << 20
  /// The backoff between checks for free disk space.
  static let roomBackoff = Backoff(from: .milliseconds(250), upTo: .seconds(4))
  /// The number of applied entries that triggers a snapshot, which keeps the log short and restarts fast.
  static let entriesBetweenSnapshots = 2_000
  /// A Raft message of this size shows that a member is catching up. A usual change has a few kilobytes.
  static let catchUpMessageBytes: Int = 32 << 10
  /// The longest pause between such messages, in which a batch passes a link of 0.5 Mbit/s.
  static let catchUpPause: Duration = .seconds(5)
  /// The largest snapshot stored inside the Raft database, where writing it blocks appends. Larger ones get their own file.
  static let inlineSnapshotBytesMax = 256 << 10
  /// The most Raft effects queued behind a disk write (minutes of heartbeats). Beyond it, Raft messages are dropped.
  static let effectsWaitingMax: Int = 8_192
  /// Proposals that wait for their entry to be applied; more are refused as overloaded.
  static let proposalsWaitingMax = 4_096
  /// The polling interval while there is no leader. It is well below the duration of an election.
  static let leaderPoll: Duration = .milliseconds(15)
  /// How long to await the trust bundle version of a live member with no registry entry. An initial sync takes far less.
  static let entryTimeout: Duration = .seconds(10)
  /// How long after start a member not yet seen is shown as dead. Hosts that boot together appear within this time.
  public static let unheardTime: Duration = .seconds(30)
  /// How long a node counts as one of another cluster after its last refused link. A seed is dialled again much sooner.
  static let foreignNodeLife: Duration = .seconds(600)
  /// A timer this late means that the process was stopped: its registry may be far behind.
  static let stall: Duration = .seconds(5)
  /// The delay before a node reports new progress to the voters, and before the leader evaluates the reports.
  static let reportDelay: Duration = .milliseconds(20)
  /// The minimum delay before progress is written to this node's registry entry, if needed. Random jitter is added.
  static let entryDelay: Duration = .milliseconds(400)
  static let entrySpreadPerMember: Duration = .milliseconds(20)
  /// The timeout for a voter's progress table, and the number of voters tried, so that `members` returns within a second.
  static let progressTimeout: Duration = .milliseconds(450)
  static let progressSourcesMax: Int = 2
  /// The approximate size of one node's entry in a voter's progress table.
  static let progressEntryBytes: Int = 32
  /// The most housekeeping rounds in a row that a follower skips while nothing changes. Each scans all members.
  static let quietLooksMax: Int = 4
  /// The longest an overloaded node delays notifying its actors of joins. It is below a workload's certificate timeout.
  static let batchDelayMax: Duration = .seconds(5)
  /// The gap between batches of joins in a large cluster, per member. A batch takes a few ms, so under 1% of a core.
  static let batchGapPerMember: Duration = .milliseconds(5)
  static let batchGapMax: Duration = .seconds(1)
  /// The interval of the leader's announcements to observers. Changes and returning nodes also trigger one at once.
  static let headInterval: Duration = .seconds(3)
  /// An observer forgets its leader after this much silence, unless membership declares it dead sooner.
  static let leaderSilence: Duration = .seconds(10)
  /// The size limit of a catch-up request, which holds only a log position and two numbers.
  static let catchUpRequestBytesMax = 128
  /// The pause after serving a worker node's pull, which grows with the size. 25 MB a second barely loads the control loop.
  static let pullPause: Duration = .milliseconds(2)
  static let pulledBytesPerMicrosecond = 25
  /// The interval between checks of the voter set.
  static let voterInterval: Duration = .milliseconds(500)
  /// Entries that a learner may lack when it becomes a voter.
  static let learnerLagMax: UInt64 = 64
  /// How long a proposal waits while too few voters are alive: longer than a failover, shorter than a person would wait.
  static let quorumTimeout: Duration = .seconds(3)
  /// The size of the cache of verified chains: twice the members, for each one's current and next certificate.
  static let verifiedChainsMax = 8_192
  /// The most removed CAs kept in the parsed certificate cache. Each takes a few kB, and evicting them scans the cache.
  static let removedAnchorsParsedMax: Int = 64
  /// The clock skew in seconds beyond which a node stops issuing certificates. They are back-dated by this much, so a faster
  /// clock's would be rejected, and a slower clock's would expire too soon.
  static let clockErrorSeconds = TLSLimits.certificateBackdateSeconds

  /// The size limit of a backup: the largest Raft snapshot plus the backup's header.
  public static let backupBytesMax = RaftLimits.snapshotBytesMax + 4_096
  /// The most bytes of a name in a backup's header.
  static let backupTextBytesMax = 256
  /// The delay before saving member addresses after a change, so that nodes starting together cause a single write.
  static let addressBookDelay: Duration = .milliseconds(100)
  /// The most contact nodes listed in a join token, enough that one of them should be reachable.
  static let tokenContactsMax = 8
  /// The maximum length of a join token, enough for `tokenContactsMax` contacts with the longest names.
  static let tokenTextBytesMax = 4_096
  /// Bytes of the file with the join secret.
  public static let secretFileBytesMax = 4_096
  /// The most pending join secrets that are kept during rotations.
  static let preparedSecretsMax = 4
}
