/// A node's request for quota from the owner of a global budget.
public struct QuotaRequest: Codable, Sendable, Hashable {
  public var budget: [UInt8]
  /// The number of requests allowed in each window.
  public var limit: Int
  public var seconds: Int
  /// The requests that this node may already have admitted in this window before it was granted any quota.
  public var credit = 0
  /// The total granted to all nodes at this node's last update, and its window. A new owner starts from it.
  public var lent = 0
  public var window = 0
  /// The number of requests waiting for this quota.
  public var waiting = 0
  /// The node that receives the quota, if another node requests it on its behalf.
  public var borrower: String?
  /// The owner is not responding, so the receiver must grant quota whether or not it owns the budget.
  public var isLastTry = false
}

/// A quota grant: the number of requests that a node may admit in the rest of a window.
public struct RateLimitLoan: Codable, Sendable, Hashable {
  /// The cap on a window's counts, far above the largest limit, which has 32 bits.
  public static let countMax = 1 << 40

  public var count: Int
  /// Whether the budget is exhausted until the window ends.
  public var isLast: Bool
  /// The end of the window, in milliseconds since 1970.
  public var window: Int
  public var millisecondsLeft: Int
  /// The quota granted in this window to all nodes, and to this one.
  public var lent: Int
  public var borrowed: Int
  /// This node's quota in the previous window, which is its share if the owner becomes unreachable.
  public var share: Int
  /// The number of nodes among which the budget is divided.
  public var nodes: Int
}

/// Tells an owner's successor how much of a budget has been granted.
public struct RateLimitNote: Codable, Sendable, Hashable {
  public var budget: [UInt8]
  public var seconds: Int
  public var window: Int
  public var lent: Int

  public init(_ request: QuotaRequest, _ loan: RateLimitLoan) {
    budget = request.budget
    seconds = request.seconds
    window = loan.window
    lent = loan.lent
  }
}
