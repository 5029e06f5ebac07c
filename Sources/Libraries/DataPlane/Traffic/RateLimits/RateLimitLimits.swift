/// Limits on what rate limits themselves cost. Each value has its unit and its reason.
public enum RateLimitLimits {
  /// Bytes of one descriptor value; longer values with the same beginning count together. Paths and token subjects are shorter,
  /// and each budget stores this client-supplied text.
  static let countedBytesMax = 1024
  /// The total size of one request's descriptor values, each of which may copy a header. With hundreds of actions, values are
  /// truncated equally, but never below the length of an address or name.
  static let descriptorBytesMax = 4 << 20
  static let valueBytesMin = 128
  /// A budget is granted in at least this many batches, so a node whose load moves away strands at most a twentieth.
  static let batchesMin = 20
  /// The owner grants itself smaller batches: asking is cheaper for it, and the quota it holds is lost if it dies.
  static let ownBatchesMin = 50
  /// The most requests in one quota grant: what `RateLimitAllowance` can store, and one second of a very busy node.
  static let batchMax = 1_000_000
  /// The pause before retrying an unresponsive owner. It recovers or has a successor within about this time.
  static let ownerRestMilliseconds: UInt64 = 100
  /// The most budgets that one node owns, which bounds individually limited clients in a window. Each takes about 250 bytes.
  public static let budgetsMax = 100_000
  /// The time allowed for a node to return unused quota, enough for a message over any distance.
  public static let recallTime: Duration = .milliseconds(100)
  /// How long to wait for a budget's owner before asking its successor. If the owner is only slow, both grant the same quota.
  public static let answerTime: Duration = .seconds(1)
  /// The minimum time that requests wait for quota, whatever the filter's timeout for an external service.
  public static let waitingTime: Duration = .milliseconds(250)
}
