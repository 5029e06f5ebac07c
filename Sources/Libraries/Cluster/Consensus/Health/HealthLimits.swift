/// Timings and limits of the health poll. An overloaded node adds its grace period to each timeout.
public enum HealthLimits {
  /// The interval between health polls. Large clusters double it, since the leader reads a response from every member.
  public static let callInterval: Duration = .seconds(1)
  static let smallClusterMax: Int = 32
  /// The polling interval while a leader waits for its first majority: two heartbeats.
  static let firstCallInterval: Duration = .milliseconds(150)
  /// A poll result or report older than this is stale.
  static let freshness: Duration = .seconds(4)
  /// How long a member may be unresponsive or lagging before that is reported as a problem.
  public static let memberTimeout: Duration = .seconds(8)
  /// How long commits may be impossible before an outage is reported. It spans many failovers, yet reports within 10 s.
  static let outageTimeout: Duration = .seconds(6)
  /// A leader hands over to a better connected voter at most this often, since that one may be cut off from another.
  static let handoverPause: Duration = .seconds(300)
  /// The most members, refusals or names in one message. It keeps each member's message to about 1 kB in a large cluster.
  static let listMax: Int = 16
  /// The most bytes in a reason. The reasons for link refusals fit within this.
  static let textBytesMax: Int = 512

  /// A sync that takes this long lengthens Raft's timeouts: a vote needs four in a row within 400 ms.
  static let noticeableSync: Duration = .milliseconds(100)
  static let syncGraceMax: Duration = .seconds(10)
  /// A disk is reported as slow after several consecutive fsyncs take this long. A single one is normal on a shared disk.
  static let slowSync: Duration = .milliseconds(200)
  static let slowSyncsMin: Int = 4
  static let stalledSync: Duration = .seconds(4)
  /// An idle voter probes its disk at every second poll, to detect a fault before the next change needs the disk.
  static let probeInterval: Duration = .milliseconds(1_500)

  /// The delay before a refused connection is reported, since nodes that start or join together briefly refuse each other.
  static let refusalDelay: Duration = .seconds(5)
  /// How long a refused connection is remembered unless it recurs. A refused node dials again within 10 s.
  static let refusalLife: Duration = .seconds(22)
  static let refusalsMax: Int = 256
}
