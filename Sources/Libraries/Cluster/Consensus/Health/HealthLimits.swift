/// Times and bounds of the roll call. The grace period of an overloaded node is added to each timeout.
public enum HealthLimits {
  /// Between two roll calls. A large cluster takes twice as long, since the leader reads an answer of every member.
  public static let callInterval: Duration = .seconds(1)
  static let smallClusterMax: Int = 32
  /// Between the looks of a leader that waits for its first majority: two heartbeats.
  static let firstCallInterval: Duration = .milliseconds(150)
  /// A roll or report that is older than this says nothing about the present.
  static let freshness: Duration = .seconds(4)
  /// A silence or a lag becomes a problem after this.
  public static let memberTimeout: Duration = .seconds(8)
  /// A time without a possible write does so after this: many failovers, and with the intervals of probes and calls less than 10 s.
  static let outageTimeout: Duration = .seconds(6)
  /// A leader hands over to a better connected voter at most this often, since that one may be cut off from another.
  static let handoverPause: Duration = .seconds(300)
  /// Members, refusals or names in one message: more than people read, and about a kilobyte for each member of a large cluster.
  static let listMax: Int = 16
  /// Bytes of a reason. Those of the links have at most as many.
  static let textBytesMax: Int = 512

  /// A sync that takes this long lengthens Raft's timeouts: a vote needs four in a row within 400 ms.
  static let noticeableSync: Duration = .milliseconds(100)
  static let syncGraceMax: Duration = .seconds(10)
  /// A disk is called slow after that many such syncs in a row. A single one is usual on a shared disk.
  static let slowSync: Duration = .milliseconds(200)
  static let slowSyncsMin: Int = 4
  static let stalledSync: Duration = .seconds(4)
  /// An idle voter tries its disk at every second call, so that a fault is known before the next change needs the disk.
  static let probeInterval: Duration = .milliseconds(1_500)

  /// Nodes that start or join together refuse each other for a moment.
  static let refusalDelay: Duration = .seconds(5)
  /// A refused node dials again within 10 s.
  static let refusalLife: Duration = .seconds(22)
  static let refusalsMax: Int = 256
}
