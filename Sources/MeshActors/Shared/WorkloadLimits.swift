/// Bounds of the workloads of a node.
public enum WorkloadLimits {
  /// The most service checks per workload. Each runs every second and uses a label. Patroni needs four member roles.
  public static let serviceChecksMax: Int = 8
  /// The most workloads that one node proxies. Each needs a listener on every proxy thread.
  static let workloadsMax = 1_000
  /// The most workloads for one non-admin user with a grant: a tenth of the node's limit.
  public static let workloadsPerGranteeMax = 100
  /// How many outbound ports are allocated before one is reused, so that running and recently stopped workloads keep theirs.
  public static let outboundPortSpan = 2 * workloadsMax
  /// The most outbound port assignments remembered. Applications may request ports outside `outboundPortSpan`.
  static let outboundPortsMax = 2 * outboundPortSpan
  /// The most arguments of a health check's command, and the most bytes in all of them.
  public static let commandArgumentsMax = 64
  public static let commandBytesMax = 8 * 1024
  public static let metricsPathBytesMax = 1024
  /// The bytes that are kept of the output of a health check's command. Its last line tells why it failed.
  static let commandOutputBytesMax = 1024
  /// The most runs of one command that may have outlived SIGKILL. No further one starts until one of them has ended.
  static let stuckCommandsMax: Int = 4
  /// The lifetime of a workload's token, as in SPIRE. It is short, so that a token found in a log is of little use.
  static let tokenSeconds: Int64 = 300
  /// The most ancestors searched for the process that registered an application. Shells and runtimes add a few.
  public static let lineageMax = 64
  /// The most processes of a command whose users are looked up. Workers share a user, and are near the top.
  static let descendantsMax: Int = 64
  /// How long a user counts as an application's before that is verified again. systemd gives a `DynamicUser=` to other units later.
  static let userVerifiedFor: Duration = .seconds(5)
  /// After a search for a user's process has failed, that user is in debt for this multiple of the search's CPU time.
  static let searchDebtFactor: Int = 50
  /// No search is made for a user with more debt, nor for a further user while so many are in debt.
  static let searchDebtMax: Duration = .seconds(5)
  static let searchDebtorsMax: Int = 16
  /// How long a refused connection to a stranger is reported, if no health check looks at its address.
  static let strangerReportedFor: Duration = .seconds(60)
}
