import Primitives

/// Times and sizes of replacing a node's process.
public enum ReloadLimits {
  /// For the new program to load and read the cluster file. The node works as usual meanwhile.
  static let preparation: Duration = .seconds(20)
  /// For it to open the data directory and compile a snapshot: seconds with the largest configuration.
  static let start: Duration = .seconds(60)
  /// The longest reload: a start that fails, then one of the previous program.
  public static let total = (preparation + start) * 2
  /// Between two starts of the running program after a reload that failed: a cause that passes costs little, one that stays fills no log.
  static let fallbackBackoff = Backoff(from: .seconds(1), upTo: .seconds(15))
  /// Between two looks for a signal in such a pause.
  static let signalInterval: Duration = .milliseconds(100)
  /// Bytes that the data directory must have free before a reload begins: as many as a voter needs to vote again after a full
  /// disk.
  static let roomBytesMin = 1 << 20
  /// How long a replaced process serves without learning of changed policies: Envoy's parent shutdown time.
  static let withoutFollowing: Duration = .seconds(15 * 60)
  /// Between its looks for its last connection's end.
  static let connectionPoll: Duration = .milliseconds(200)
  /// For its last counts to be taken.
  static let lastReport: Duration = .seconds(2)
  /// It reports every second, so this long a silence is a problem.
  static let silence: Duration = .seconds(8)
  /// Whoever wants longer needs no drain time.
  static let drainMax: Duration = .seconds(24 * 3600)
  /// For incoming requests to finish at a restart, and again for all others. Other nodes wait ten seconds for a connection.
  static let restartDrain: Duration = .seconds(1)
  /// Busy clients are told in this time to open another connection.
  static let keepAliveNotice: Duration = .milliseconds(250)
  /// Listeners wait so long for the workloads of the previous process. `mesh-node run` tries four times a second.
  static let workloadReturn: Duration = .seconds(5)
  /// Beyond that they wait while no pause between two returns is longer than this, and for at most the second time in all.
  static let workloadReturnPause: Duration = .seconds(2)
  static let workloadReturnMax: Duration = .seconds(20)
  /// Listeners wait so long for the modules of plug-ins, which may have to be compiled again. The old process serves meanwhile.
  static let modulesAtReload: Duration = .seconds(30)
  /// The same while callers wait.
  static let modulesAtRestart: Duration = .seconds(5)
  /// Until the sockets and rows of workloads that have not returned are dropped. By then the links to other nodes are up.
  static let cleanupDelay: Duration = .seconds(5)
  /// Bytes of one message between the two processes: a descriptor's name or an error.
  static let messageBytesMax = 4_096
}
