/// The budget of one global rate limit, kept at its owner node, which grants quota to the other nodes in batches.
///
/// If nodes only exchanged their counts, the counts would arrive too late to enforce the limit. If each node had an equal
/// share, a node that gets most of the load would run out early. Granting quota on demand keeps the limit exact, however the
/// load is spread.
public struct RateLimitLedger<Node: Hashable & Sendable>: Sendable {
  public enum Answer: Sendable, Hashable {
    case loan(RateLimitLoan)
    /// The budget is fully granted, but these nodes may have unused quota. Retry after recalling it.
    case recall([Node])
  }

  private let keeper: Node
  /// The end of the current window, in Unix milliseconds.
  private(set) var endsAt = 0
  /// The total quota granted to all nodes in this window.
  private var lent = 0
  private var loans: [Node: Int] = [:]
  /// The nodes whose quota has not been recalled since their last grant.
  private var holders: Set<Node> = []
  private var loansBefore: [Node: Int] = [:]
  private var lentBefore = 0

  init(of keeper: Node) { self.keeper = keeper }

  /// Charges what the node has used without a grant, and grants it a batch of the remaining budget. If nothing remains and
  /// other nodes may have unused quota, the answer is to recall that first.
  ///
  /// - Parameter count: the number of nodes that share the budget.
  mutating func lend(_ request: QuotaRequest, to node: Node, among count: Int, mayRecall: Bool, at now: Int) -> Answer {
    turn(to: now, seconds: request.seconds)
    // Another node owned the budget until now, so continue from the total that the requester last saw.
    if loans.isEmpty && request.window == endsAt { lent = max(lent, request.lent) }
    lent = min(lent + request.credit, RateLimitLoan.countMax)
    loans[node] = min((loans[node] ?? 0) + request.credit, RateLimitLoan.countMax)
    let rest = max(0, request.limit - lent)
    let others = holders.subtracting([node])
    if mayRecall && rest == 0 && !others.isEmpty {
      holders.subtract(others)
      return .recall(Array(others))
    }
    let nodes = max(1, count)
    // Batches shrink with the remaining budget, so that little lies unused. Waiting requests may raise one to
    // the node's equal share.
    let batches = node == keeper ? RateLimitLimits.ownBatchesMin : RateLimitLimits.batchesMin
    let usual = min(rest / (2 * nodes), request.limit / batches)
    let batch = min(rest, max(1, usual, min(request.waiting, rest / nodes)), RateLimitLimits.batchMax)
    lent += batch
    loans[node] = min((loans[node] ?? 0) + batch, RateLimitLoan.countMax)
    if batch > 0 { holders.insert(node) }
    return .loan(
      RateLimitLoan(
        count: batch, isLast: rest == batch && (others.isEmpty || !mayRecall), window: endsAt, millisecondsLeft: endsAt - now,
        lent: lent, borrowed: loans[node] ?? 0, share: share(of: node, request.limit, among: nodes), nodes: nodes))
  }

  /// A node's fallback share: its quota in the previous window, scaled down if the total exceeded the limit.
  private func share(of node: Node, _ limit: Int, among nodes: Int) -> Int {
    guard let before = loansBefore[node] else { return limit / nodes }
    return min(limit, lentBefore > limit ? Int(Int128(before) * Int128(limit) / Int128(lentBefore)) : before)
  }

  /// Returns a node's unused quota to the budget.
  mutating func takeBack(_ count: Int, from node: Node, at now: Int) {
    guard now < endsAt else { return }
    let returned = max(0, min(count, loans[node] ?? 0, lent))
    lent -= returned
    loans[node, default: 0] -= returned
  }

  /// On the owner's successor, records how much quota the owner has granted.
  mutating func note(_ note: RateLimitNote, at now: Int) {
    turn(to: now, seconds: note.seconds)
    if loans.isEmpty && note.window == endsAt { lent = note.lent }
  }

  private mutating func turn(to now: Int, seconds: Int) {
    let length = max(1, seconds) * 1000
    // Also start a new window if the clock was set back, or the current one would last until the clock caught up.
    guard now >= endsAt || endsAt - now > 2 * length else { return }
    let followsOn = (0..<length).contains(now - endsAt)
    loansBefore = followsOn ? loans : [:]
    lentBefore = followsOn ? lent : 0
    loans = [:]
    holders = []
    lent = 0
    endsAt = (now / length + 1) * length
  }
}
