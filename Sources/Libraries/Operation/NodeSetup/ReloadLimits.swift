import Primitives

/// Timeouts and size limits for replacing a node's process.
public enum ReloadLimits {
  /// The time for the new binary to load and read the cluster file. The node works as usual meanwhile.
  public static let preparation: Duration = .seconds(20)
  /// The time for the new process to open the data directory and compile a snapshot: seconds for the largest configuration.
  public static let start: Duration = .seconds(60)
  /// The longest possible reload: a failed start, followed by a start of the previous binary.
  public static let total = (preparation + start) * 2
  /// The backoff for restarting the old binary after a failed reload: quick for transient faults, without flooding the log.
  public static let fallbackBackoff = Backoff(from: .seconds(1), upTo: .seconds(15))
  /// The interval between checks for a signal during that backoff.
  public static let signalInterval: Duration = .milliseconds(100)
  /// Bytes that the data directory must have free before a reload begins: as many as a voter needs to vote again after a full
  /// disk.
  public static let roomBytesMin = 1 << 20
  /// How long a replaced process serves without learning of changed policies: Envoy's parent shutdown time.
  public static let withoutFollowing: Duration = .seconds(15 * 60)
  /// How often a replaced process checks whether its last connection has ended.
  public static let connectionPoll: Duration = .milliseconds(200)
  /// The timeout for a replaced process to deliver its final counts.
  public static let lastReport: Duration = .seconds(2)
  /// A replaced process reports every second, so a gap this long is a problem.
  public static let silence: Duration = .seconds(8)
  /// The longest drain time. For anything longer, set no drain time at all.
  public static let drainMax: Duration = .seconds(24 * 3600)
  /// The drain time at a restart, first for inbound requests and again for the rest. Peers wait 10 s to connect.
  public static let restartDrain: Duration = .seconds(1)
  /// The time in which busy keep-alive clients are told to reconnect.
  public static let keepAliveNotice: Duration = .milliseconds(250)
  /// How long listeners wait for workloads to re-register. `mesh-node run` retries four times a second.
  public static let workloadReturn: Duration = .seconds(5)
  /// After that, listeners keep waiting while workloads return at least this often, up to `workloadReturnMax` in total.
  public static let workloadReturnPause: Duration = .seconds(2)
  public static let workloadReturnMax: Duration = .seconds(20)
  /// How long listeners wait for plug-in modules, which may need recompiling. The old process serves meanwhile.
  public static let modulesAtReload: Duration = .seconds(30)
  /// The wait for modules at a restart, which is shorter because callers are waiting.
  public static let modulesAtRestart: Duration = .seconds(5)
  /// The delay before dropping the sockets and registry entries of workloads that did not return. Links are up by then.
  public static let cleanupDelay: Duration = .seconds(5)
  /// Bytes of one message between the two processes: a descriptor's name or an error.
  public static let messageBytesMax = 4_096
}
