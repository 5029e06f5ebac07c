/// A node's question to the one that keeps a budget for the mesh.
public struct RateLimitAsk: Codable, Sendable, Hashable {
  public var budget: [UInt8]
  /// In a window of so many seconds.
  public var limit: Int
  public var seconds: Int
  /// Requests that this node may have let through in this window before anything was lent to it.
  public var credit = 0
  /// What had been lent to all nodes when this one last heard, and in which window: a new owner begins with it.
  public var lent = 0
  public var window = 0
  /// Requests that wait for the answer.
  public var waiting = 0
  /// The node that borrows, where another one asks for it.
  public var borrower: String?
  /// Whoever is asked lends, whether it keeps the budget or not: its owner does not answer.
  public var isLastTry = false
}

/// Requests that a node may let through in what is left of a window.
public struct RateLimitLoan: Codable, Sendable, Hashable {
  /// Where counts of one window stop: far above the largest limit, which has 32 bits.
  public static let countMax = 1 << 40

  public var count: Int
  /// There is no more until the window ends.
  public var isLast: Bool
  /// The end of the window, in milliseconds since 1970.
  public var window: Int
  public var millisecondsLeft: Int
  /// In this window, to all nodes, and to this one.
  public var lent: Int
  public var borrowed: Int
  /// What this node had of the window before: its part when it is left alone.
  public var share: Int
  /// Among which the budget is divided.
  public var nodes: Int
}

/// How much of a budget is lent, for the node that keeps it when its owner is gone.
public struct RateLimitNote: Codable, Sendable, Hashable {
  public var budget: [UInt8]
  public var seconds: Int
  public var window: Int
  public var lent: Int

  public init(_ ask: RateLimitAsk, _ loan: RateLimitLoan) {
    budget = ask.budget
    seconds = ask.seconds
    window = loan.window
    lent = loan.lent
  }
}
