/// Bounds of the workloads of a node.
public enum WorkloadLimits {
  /// The most service checks of a workload. Each runs once a second and takes a label. Patroni has four kinds of member.
  public static let serviceChecksMax: Int = 8
  /// Workloads one node fronts: each has a listener for every worker.
  static let workloadsMax = 1_000
  /// Workloads of one user who has only a grant: a tenth of the node's.
  public static let workloadsPerGranteeMax = 100
  /// How many outbound ports are given out before one changes hands, so that running workloads and those that have just gone
  /// all keep theirs.
  public static let outboundPortSpan = 2 * workloadsMax
  /// Owners of outbound ports that are remembered; ports that applications ask for may lie outside the span.
  static let outboundPortsMax = 2 * outboundPortSpan
  /// The most arguments of a health check's command, and the most bytes in all of them.
  public static let commandArgumentsMax = 64
  public static let commandBytesMax = 8 * 1024
  public static let metricsPathBytesMax = 1024
  /// The bytes that are kept of the output of a health check's command. Its last line tells why it failed.
  static let commandOutputBytesMax = 1024
  /// The lifetime of a workload's token, as in SPIRE. It is short, so that a token found in a log is of little use.
  static let tokenSeconds: Int64 = 300
  /// Processes between an application and the command that registered it: shells and runtimes make a few.
  public static let lineageMax = 64
}
