import Networking
import Primitives
import SnapshotModel
import Synchronization
import Traffic

/// Requests quota from the nodes that own the mesh's global rate limit budgets.
public protocol RateLimitLender: Sendable {
  /// Among how many nodes budgets are divided.
  var nodes: Int { get }
  /// - Parameter then: gets the loan on any thread, or nil if no owner of the budget answers.
  func lend(_ ask: QuotaRequest, then: @escaping @Sendable (RateLimitLoan?) -> Void)
}

/// The global rate limit budgets from which this node has obtained quota, shared by all workers.
public final class RateLimitBudgets: Sendable {
  private struct Book {
    var lender: (any RateLimitLender)?
    var found = Generations<RateLimitBudget>()
  }
  private let book = Mutex(Book())

  public func borrow(from lender: any RateLimitLender) { book.withLock { $0.lender = lender } }

  /// Returns the tokens that the node has borrowed and not used, for other nodes.
  public func giveBack(_ budget: [UInt8]) -> Int {
    let found = book.withLock { $0.found[budget] }
    return found?.allowance.giveBack(at: EventLoop.monotonicNow()) ?? 0
  }

  /// The budget's remaining quota as this node knows it; nil if the node has not used the budget recently.
  public func status(of budget: [UInt8]) -> (remaining: Int, resetSeconds: Int)? {
    book.withLock { $0.found[budget] }?.allowance.status(at: EventLoop.monotonicNow())
  }

  /// Nil while the node has no cluster to ask.
  func budget(for match: RateLimitMatch, limit: Int, at now: Instant) -> RateLimitBudget? {
    book.withLock { book in
      if let known = book.found[match.budget], known.allowance.limit == limit { return known }
      guard let lender = book.lender else { return nil }
      let allowance = RateLimitAllowance(
        budget: match.budget, limit: limit, seconds: match.limit.unit.seconds, nodes: lender.nodes, at: now,
        wallClock: Int(clamping: wallClockMilliseconds()))
      let budget = RateLimitBudget(allowance, lender)
      book.found.insert(budget, for: match.budget)
      return budget
    }
  }
}

/// A cache for client-controlled keys. Entries that are not used are evicted at the next change of generation.
struct Generations<Value> {
  private var recent: [[UInt8]: Value] = [:]
  private var older: [[UInt8]: Value] = [:]

  subscript(key: [UInt8]) -> Value? {
    mutating get {
      if let value = recent[key] { return value }
      guard let value = older[key] else { return nil }
      insert(value, for: key)
      return value
    }
  }

  mutating func insert(_ value: Value, for key: [UInt8]) {
    if recent.count >= ProxyLimits.rateLimitBudgets / 2 {
      older = recent
      recent = [:]
    }
    recent[key] = value
  }
}

/// This node's quota from one budget, and the workers whose requests wait for more.
final class RateLimitBudget: Sendable {
  let allowance: RateLimitAllowance
  private let lender: any RateLimitLender
  private let waiting = Mutex<[LoopBound<Worker>]>([])

  init(_ allowance: RateLimitAllowance, _ lender: any RateLimitLender) {
    self.allowance = allowance
    self.lender = lender
  }

  /// Registers the worker to be woken when the next quota response arrives.
  func wake(_ worker: LoopBound<Worker>) { waiting.withLock { $0.append(worker) } }

  /// Asks the budget's owner for more quota, and then wakes the waiting workers.
  ///
  /// - Parameter denies: whether requests are denied if the owner does not answer.
  func borrow(for count: Int, denies: Bool, at now: Instant) {
    lender.lend(allowance.ask(at: now, waiting: count)) { [self] loan in
      let now = EventLoop.monotonicNow()
      if let loan { allowance.received(loan, at: now) } else { allowance.failed(at: now, denies: denies) }
      let workers = waiting.withLock { waiting in
        defer { waiting = [] }
        return waiting
      }
      for worker in workers { worker.loop.post { worker.value.rateLimiter.wakeRequests(waitingFor: self) } }
    }
  }
}
