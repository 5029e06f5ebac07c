/// All budgets that this node keeps for the mesh.
public struct RateLimitLedgers<Node: Hashable & Sendable>: Sendable {
  private var ledgers: [[UInt8]: RateLimitLedger<Node>] = [:]
  private var sweptAt = 0
  private let keeper: Node
  private let capacity: Int

  public init(of keeper: Node, capacity: Int = RateLimitLimits.budgetsMax) {
    self.keeper = keeper
    self.capacity = capacity
  }

  /// - Parameters:
  ///   - count: the number of nodes that may ask for quota.
  ///   - mayRecall: false if unused quota has already been recalled for this request.
  ///   - now: in milliseconds since 1970.
  public mutating func lend(
    _ request: QuotaRequest, to node: Node, among count: Int, mayRecall: Bool = true, at now: Int
  ) -> RateLimitLedger<Node>.Answer {
    let key = key(of: request.budget, at: now)
    let emptyLedger = RateLimitLedger(of: keeper)
    return ledgers[key, default: emptyLedger].lend(request, to: node, among: count, mayRecall: mayRecall, at: now)
  }

  public mutating func takeBack(_ count: Int, of budget: [UInt8], from node: Node, at now: Int) {
    let key = key(of: budget, at: now)
    ledgers[key]?.takeBack(count, from: node, at: now)
  }

  public mutating func note(_ note: RateLimitNote, at now: Int) {
    let key = key(of: note.budget, at: now)
    let emptyLedger = RateLimitLedger(of: keeper)
    ledgers[key, default: emptyLedger].note(note, at: now)
  }

  /// The key of a budget's ledger. Clients control the number of budgets, so beyond `capacity` new budgets share ledgers by hash.
  /// Heavy senders are then still limited, and existing ledgers are kept.
  private mutating func key(of budget: [UInt8], at now: Int) -> [UInt8] {
    if ledgers.count < capacity || ledgers[budget] != nil { return budget }
    if now - sweptAt >= 1000 || now < sweptAt {
      sweptAt = now
      ledgers = ledgers.filter { now < $0.value.endsAt }
      if ledgers.count < capacity { return budget }
    }
    let hash = budget.reduce(0) { (hash: UInt32, byte) in (hash ^ UInt32(byte)) &* 0x0100_0193 }
    return [UInt8(truncatingIfNeeded: hash >> 24), UInt8(truncatingIfNeeded: hash >> 16) & 3]
  }
}
