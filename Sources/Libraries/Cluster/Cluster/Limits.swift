import Consensus
import Networking
import Primitives

/// Bounds of the drivers. What the cores and links bound themselves is not repeated here.
public enum ClusterLimits {
  /// Bytes of one sealed gossip datagram: the core's 1,200 with seal, below every common MTU.
  static let datagramBytesMax = 1_500
  /// Datagrams read before the control loop serves links and timers again.
  static let datagramsPerTurn = 64
  /// A worker node may send a kilobyte of gossip and rows this often: 2,500 rows a second, or fifty times its gossip in a storm.
  static let workerKilobyteGap: Duration = .milliseconds(1)
  /// How far a worker may be ahead of that rate: all rows that one node may have pass at once.
  static let workerBurst: Duration = .seconds(3)
  /// Pings in a row that a live member leaves unanswered before UDP is called blocked: more than fit into the longest stall that
  /// SWIM forgives.
  static let unansweredPingsMax = 12
  /// By then a newcomer has the gossip key, and a link that is cut as well has ended.
  static let unansweredPingsTime: Duration = .seconds(8)
  /// Bytes that have to be free before a node whose disk was full takes part in consensus again: a few hundred changes, so that it
  /// does not fall out at the next one.
  static let roomBytesMin: UInt64 = 1 << 20
  /// Between two looks for room: the first soon, later ones further apart.
  static let roomBackoff = Backoff(from: .milliseconds(250), upTo: .seconds(4))
  /// Entries applied since the last snapshot that cause the next: keeps the log, and a restart, short.
  static let entriesBetweenSnapshots = 2_000
  /// Bytes of a snapshot that is written into the log's database, which takes no entry meanwhile; a larger one gets a file.
  static let inlineSnapshotBytesMax = 256 << 10
  /// Raft's effects that wait for the disk before its messages are dropped, as a network might: minutes of heartbeats.
  static let effectsWaitingMax: Int = 8_192
  /// Proposals that wait for their entry to be applied; more are refused as overloaded.
  static let proposalsWaitingMax = 4_096
  /// Between two looks for a leader while there is none: well below an election.
  static let leaderPoll: Duration = .milliseconds(15)
  /// How long a live member may be without a row before nobody waits for its trust: many times what a first exchange takes.
  static let rowTimeout: Duration = .seconds(10)
  /// From a node's start until it shows a member that it has not heard of as dead: hosts that boot together come within it.
  public static let unheardTime: Duration = .seconds(30)
  /// A timer this late means that the process was stopped: its registry may be far behind.
  static let stall: Duration = .seconds(5)
  /// How long a new gossip key is known before it is used for sending: many times what the log takes to reach everybody.
  static let keySpread: Duration = .seconds(5)
  /// From a change of this node's progress until the voters are told, and from their reports until the leader looks at them.
  static let reportDelay: Duration = .milliseconds(20)
  /// Until progress is written into this node's row where that is needed: at least this, and a random part of the spread.
  static let rowDelay: Duration = .milliseconds(400)
  static let rowSpreadPerMember: Duration = .milliseconds(20)
  /// For a voter's table of progress, and the voters that are tried: `members` answers within a second.
  static let progressTimeout: Duration = .milliseconds(450)
  static let progressSourcesMax: Int = 2
  /// About the bytes of a node in that table.
  static let progressEntryBytes: Int = 32
  /// Looks for what no event shows that a follower leaves out in a row while nothing changes: each walks all members.
  static let quietLooksMax: Int = 4
  /// The longest that an overloaded node keeps news of arrivals from its actors: less than a workload waits for its certificate.
  static let newsDelayMax: Duration = .seconds(5)
  /// Between two batches of arrivals in a large cluster: a batch takes some milliseconds, so under a hundredth of a core.
  static let newsGapPerMember: Duration = .milliseconds(5)
  static let newsGapMax: Duration = .seconds(1)
  /// Between two words of the leader to nodes that follow from outside; each change is told at once besides, and so is who comes back.
  static let headInterval: Duration = .seconds(3)
  /// Without a word for this long a follower knows no leader, should membership not have called that one dead before.
  static let leaderSilence: Duration = .seconds(10)
  /// Bytes of a request to catch up: a head and two numbers.
  static let catchUpRequestBytesMax = 128
  /// After each response to a worker node's pull, and for its size: 25 MB a second take a small part of the control loop.
  static let pullPause: Duration = .milliseconds(2)
  static let pulledBytesPerMicrosecond = 25
  /// Between two looks whether the voters are the right ones.
  static let voterInterval: Duration = .milliseconds(500)
  /// Entries that a learner may lack when it becomes a voter.
  static let learnerLagMax: UInt64 = 64
  /// How long a proposal waits while too few voters are alive: longer than a failover, shorter than a person would wait.
  static let quorumTimeout: Duration = .seconds(3)
  /// Owners whose certificate chains are remembered as good: twice the members, the present and the next certificate of each.
  static let verifiedChainsMax = 8_192
  /// Parsed certificates of CAs that the log has no more: a few kB each, and dropping them looks at all.
  static let removedAnchorsParsedMax: Int = 64
  /// Seconds by which a wall clock may be off before its node issues nothing: new certificates are back-dated by this much, so whoever
  /// issues them further ahead is refused, further behind they end too soon.
  static let clockErrorSeconds = TLSLimits.certificateBackdateSeconds

  /// Bytes of a backup: the largest state, and its head.
  public static let backupBytesMax = RaftLimits.snapshotBytesMax + 4_096
  /// Bytes of a name in a backup's head.
  static let backupTextBytesMax = 256
  /// From a change of the members until their addresses are stored: nodes that start together make one write.
  static let addressBookDelay: Duration = .milliseconds(100)
  /// Nodes that a join token names, so that one of them is there.
  static let tokenContactsMax = 8
  /// Digits of a join token: that many contacts with longest names.
  static let tokenTextBytesMax = 4_096
  /// Bytes of the file with the join secret.
  public static let secretFileBytesMax = 4_096
  /// Join secrets that may come into force, kept at once.
  static let preparedSecretsMax = 4
}
