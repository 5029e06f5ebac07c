/// Bounds of the workloads of a node.
public enum WorkloadLimits {
  /// Each asks once a second, and takes one of the labels of the workload's row. Patroni has four kinds of member.
  public static let serviceChecksMax: Int = 8
  /// Workloads one node fronts: each has a listener for every worker.
  static let workloadsMax = 1_000
  /// Workloads of one user who has only a grant: a tenth of the node's.
  public static let workloadsPerGranteeMax = 100
  /// Outbound ports from the first one on that are given out before one changes hands: those that are there and those that have just
  /// gone all keep theirs.
  public static let outboundPortSpan = 2 * workloadsMax
  /// Owners of outbound ports that are remembered; ports that applications ask for may lie outside the span.
  static let outboundPortsMax = 2 * outboundPortSpan
  /// Arguments of a command that asks for health, and bytes of all of them.
  public static let commandArgumentsMax = 64
  public static let commandBytesMax = 8 * 1024
  /// Bytes of the place of an application's metrics.
  public static let metricsPathBytesMax = 1024
  /// Bytes kept of what such a command writes: the last line tells why it is not content.
  static let commandOutputBytesMax = 1024
  /// Seconds for which a token says who a workload is: who finds one in a log has little of it (SPIRE's own value).
  static let tokenSeconds: Int64 = 300
  /// Processes between an application and the command that registered it: shells and runtimes make a few.
  public static let lineageMax = 64
}
