/// Limits on what rate limits themselves cost. Each value has its unit and its reason.
public enum RateLimitLimits {
  /// Bytes of one value by which requests are told apart; longer ones that begin alike count together. A path or a token's subject is
  /// shorter, and what clients write is kept for each budget.
  static let countedBytesMax = 1024
  /// Bytes of all values in the descriptors of one request, each of which may copy a header: with hundreds of actions, values are cut
  /// to an equal share, but no shorter than an address or a name.
  static let descriptorBytesMax = 4 << 20
  static let valueBytesMin = 128
  /// Loans in which a whole budget is lent, at least: a node whose load goes elsewhere keeps no more than a twentieth from the others.
  static let batchesMin = 20
  /// The same of those to the owner itself, which asks at less cost: what it holds is lost when it dies.
  static let ownBatchesMin = 50
  /// Requests in one loan: what an allowance counts, and a second's worth of a very busy node.
  static let batchMax = 1_000_000
  /// Before an owner that has not answered is asked again: it is back, or has a successor, within about this time.
  static let ownerRestMilliseconds: UInt64 = 100
  /// Budgets that one node keeps: as many clients as a limit of their own may have in one window, at some 250 bytes each.
  public static let budgetsMax = 100_000
  /// For a node to give back what it has not used: a message over any distance.
  public static let recallTime: Duration = .milliseconds(100)
  /// Before the node that follows an owner is asked instead. One that is only slow has lent already, and both would lend the same.
  public static let answerTime: Duration = .seconds(1)
  /// That requests wait at least for a loan, whatever the filter's time limit for a service is.
  public static let waitingTime: Duration = .milliseconds(250)
}
