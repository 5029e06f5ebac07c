import Primitives
import Synchronization

/// This node's quota from one global budget. All workers draw on it without a lock.
public final class RateLimitAllowance: Sendable {
  public enum Outcome: Sendable, Hashable {
    case admitted
    case refused
    /// The request must wait for a response from the budget's owner.
    case waits
    /// The budget's owner is unreachable, and the limit fails closed.
    case unavailable
  }

  public let budget: [UInt8]
  public let limit: Int
  private let seconds: Int
  /// The bits of a `Holding`.
  private let state: Atomic<UInt64>
  private let isAsking = Atomic(false)
  /// The size of the last quota grant. The next is requested when half of it is used.
  private let batch = Atomic(0)
  /// How many requests may pass in a new window before any quota is granted.
  private let credit: Atomic<Int>
  /// How many requests may pass in a window while the owner is unreachable.
  private let share: Atomic<Int>
  /// Milliseconds on the node's clock before which an owner that has failed is not asked again.
  private let restsUntil = Atomic<UInt64>(0)
  private let ownersClock: Mutex<OwnersClock>
  /// The latest grant, and the end of its window on this node's clock.
  private let last = Mutex<(endsAt: UInt64, loan: RateLimitLoan)?>(nil)
  private let alone = Mutex(Alone())

  /// Tracks the requests admitted in one window without the owner's knowledge, so that they can be reported.
  private struct Alone {
    var endsAt: UInt64 = 0
    /// The fallback quota that the node gave itself for this window.
    var share = 0
    /// Requests admitted before the owner's last response, beyond the quota that it granted.
    var owed = 0
    /// How many admitted requests the quota request in flight reports.
    var told = 0
  }

  /// - Parameters:
  ///   - nodes: the number of nodes among which the budget is divided.
  ///   - wallClock: the time in milliseconds since 1970, to which windows are aligned.
  public init(budget: [UInt8], limit: Int, seconds: Int, nodes: Int, at now: Instant, wallClock: Int) {
    self.budget = budget
    self.limit = limit
    self.seconds = max(1, seconds)
    credit = Atomic(limit / (RateLimitLimits.batchesMin * max(1, nodes)))
    share = Atomic(limit / max(1, nodes))
    // Start with an expired window, so that the first request opens the current one.
    let since = UInt64(max(0, wallClock) % (self.seconds * 1000))
    let start = max(now.milliseconds, since) - since
    state = Atomic(Holding(endsAt: start).bits)
    ownersClock = Mutex(OwnersClock(ahead: Int(clamping: start) - (wallClock - Int(since))))
  }

  /// Whether a quota request to the budget's owner is in flight.
  public var isWaitingForLoan: Bool { isAsking.load(ordering: .acquiring) }

  /// Decides on one request.
  ///
  /// - Returns: the outcome, and whether to ask the owner for more quota now. If so, call `ask`, and later `received` or `failed`.
  public func take(at now: Instant) -> (outcome: Outcome, asks: Bool) {
    let milliseconds = now.milliseconds
    var bits = state.load(ordering: .acquiring)
    while true {
      var holding = current(Holding(bits: bits), at: milliseconds)
      var outcome = Outcome.admitted
      if holding.count > 0 {
        holding.count -= 1
      } else {
        outcome = holding.source.outcomeWhenEmpty
      }
      let (exchanged, original) = state.compareExchange(expected: bits, desired: holding.bits, ordering: .acquiringAndReleasing)
      if exchanged { return (outcome, wantsMore(holding, at: milliseconds)) }
      bits = original
    }
  }

  /// Refunds a request's quota, because another check has rejected it.
  public func putBack(at now: Instant) { change { if now.milliseconds < $0.endsAt { $0.count += 1 } } }

  /// Releases the unused quota for other nodes, and returns the amount.
  public func giveBack(at now: Instant) -> Int {
    var returned = 0
    change { holding in
      returned = 0
      guard now.milliseconds < holding.endsAt, holding.source == .owner || holding.source == .ownerWithoutMore else { return }
      returned = holding.count
      // Allow asking for quota again, since the nodes may have returned more than is needed.
      holding = Holding(endsAt: holding.endsAt)
    }
    return returned
  }

  /// Builds the request for more quota. Its `credit` reports what the node has used without a grant: the credit of a window
  /// that has had no grant yet, and the requests that it has admitted alone.
  public func ask(at now: Instant, waiting: Int) -> QuotaRequest {
    let holding = current(Holding(bits: state.load(ordering: .acquiring)), at: now.milliseconds)
    let endsAt = holding.endsAt
    var request = QuotaRequest(budget: budget, limit: limit, seconds: seconds)
    if let last = last.withLock({ $0 }) {
      request.lent = last.loan.lent
      request.window = last.loan.window
      if !isSameWindow(last.endsAt, endsAt) { request.credit = credit.load(ordering: .relaxed) }
    } else {
      request.credit = credit.load(ordering: .relaxed)
    }
    let told = alone.withLock { own in
      own.told = untold(own, holding)
      return own.told
    }
    request.credit = holding.source == .ownShare ? told : request.credit + told
    request.waiting = waiting
    ownersClock.withLock { $0.askedAt = now.milliseconds }
    return request
  }

  /// Adds a grant to what is left of the window's quota. Requests that the owner does not know of are paid from the sum, and
  /// what the sum cannot cover is reported with the next request.
  public func received(_ loan: RateLimitLoan, at now: Instant) {
    let endsAt = ownersClock.withLock { $0.end(of: loan, at: now.milliseconds) }
    // The grant arrived after its window had ended.
    guard now.milliseconds < endsAt else { return isAsking.store(false, ordering: .releasing) }
    last.withLock { $0 = (endsAt, loan) }
    batch.store(loan.count, ordering: .relaxed)
    share.store(loan.share, ordering: .relaxed)
    credit.store(limit / (RateLimitLimits.batchesMin * max(1, loan.nodes)), ordering: .relaxed)
    let own = alone.withLock { $0 }
    var owed = 0
    change { holding in
      let isSame = isSameWindow(holding.endsAt, endsAt)
      let rest = isSame && holding.source == .owner ? holding.count : 0
      // Deduct the requests admitted since the quota request was sent.
      let debt = isSame ? max(0, untold(own, holding) - own.told) : 0
      owed = max(0, debt - rest - loan.count)
      let count = max(0, rest + loan.count - debt)
      holding = Holding(endsAt: endsAt, source: loan.isLast ? .ownerWithoutMore : .owner, count: count)
    }
    alone.withLock { [owed] in $0 = Alone(endsAt: endsAt, owed: owed) }
    isAsking.store(false, ordering: .releasing)
  }

  /// Handles a quota request that got no response from the budget's owner.
  public func failed(at now: Instant, denies: Bool) {
    restsUntil.store(now.milliseconds + RateLimitLimits.ownerRestMilliseconds, ordering: .relaxed)
    goOnAlone(at: now, denies: denies)
    isAsking.store(false, ordering: .releasing)
  }

  /// Falls back to local decisions until the budget's owner responds.
  ///
  /// - Parameter denies: if true, only the quota that was already granted may be used. Otherwise the node also uses its fallback `share`.
  public func goOnAlone(at now: Instant, denies: Bool) {
    let last = last.withLock { $0 }
    let before = alone.withLock { $0 }
    var own: Alone?
    change { holding in
      holding = current(holding, at: now.milliseconds)
      own = nil
      guard holding.source == .owner else { return }
      holding.source = denies ? .nobody : .ownShare
      if denies { return }
      let loan = last.flatMap { isSameWindow($0.endsAt, holding.endsAt) ? $0.loan : nil }
      let owed = isSameWindow(before.endsAt, holding.endsAt) ? before.owed : 0
      let share = share.load(ordering: .relaxed)
      // This node's share of the budget that remained at the owner's last response.
      let left = Int(clamping: Int128(share) * Int128(max(0, limit - (loan?.lent ?? 0))) / Int128(max(1, limit)))
      let rest = max(0, min(left, share - (loan?.borrowed ?? 0) - owed))
      own = Alone(endsAt: holding.endsAt, share: rest, owed: owed)
      holding.count += rest
    }
    if let own { alone.withLock { $0 = own } }
  }

  /// How many requests this node has admitted without reporting them to the owner.
  private func untold(_ own: Alone, _ holding: Holding) -> Int {
    let isSame = isSameWindow(own.endsAt, holding.endsAt)
    let owed = isSame ? own.owed : 0
    if holding.source != .ownShare { return owed }
    // In the windows after the owner was lost, only the node's fallback share is available.
    return owed + max(0, (isSame ? own.share : share.load(ordering: .relaxed)) - holding.count)
  }

  /// The remaining quota as far as this node knows, and the seconds until the window ends.
  public func status(at now: Instant) -> (remaining: Int, resetSeconds: Int) {
    let holding = current(Holding(bits: state.load(ordering: .acquiring)), at: now.milliseconds)
    let lent = last.withLock { $0.flatMap { isSameWindow($0.endsAt, holding.endsAt) ? $0.loan.lent : nil } } ?? 0
    let left = holding.endsAt - min(holding.endsAt, now.milliseconds)
    let remaining = holding.source == .ownerWithoutMore ? holding.count : max(0, limit - lent) + holding.count
    return (min(limit, remaining), Int((left + 999) / 1000))
  }

  // MARK: The window

  private func wantsMore(_ holding: Holding, at now: UInt64) -> Bool {
    switch holding.source {
    case .ownerWithoutMore: return false
    case .owner: if holding.count * 2 > batch.load(ordering: .relaxed) { return false }
    case .ownShare, .nobody: if now < restsUntil.load(ordering: .relaxed) { return false }
    }
    return !isAsking.exchange(true, ordering: .acquiringAndReleasing)
  }

  /// The quota for the current window. Nothing carries over from an expired one.
  private func current(_ holding: Holding, at now: UInt64) -> Holding {
    if now < holding.endsAt { return holding }
    let length = UInt64(seconds) * 1000
    let endsAt = holding.endsAt + ((now - holding.endsAt) / length + 1) * length
    switch holding.source {
    case .owner, .ownerWithoutMore: return Holding(endsAt: endsAt, count: credit.load(ordering: .relaxed))
    case .ownShare: return Holding(endsAt: endsAt, source: .ownShare, count: share.load(ordering: .relaxed))
    case .nobody: return Holding(endsAt: endsAt, source: .nobody)
    }
  }

  /// Compares window ends with a tolerance for clock skew and message delay.
  private func isSameWindow(_ a: UInt64, _ b: UInt64) -> Bool { max(a, b) - min(a, b) < UInt64(seconds) * 500 }

  /// Updates the holding atomically. `body` runs again if another thread has changed the holding meanwhile.
  private func change(_ body: (inout Holding) -> Void) {
    var bits = state.load(ordering: .acquiring)
    while true {
      var holding = Holding(bits: bits)
      body(&holding)
      let (exchanged, original) = state.compareExchange(expected: bits, desired: holding.bits, ordering: .acquiringAndReleasing)
      if exchanged { return }
      bits = original
    }
  }
}

/// Converts the ends of a budget's windows from its owner's clock to this node's.
private struct OwnersClock {
  /// Milliseconds from the owner's clock to this node's.
  var ahead: Int
  var askedAt: UInt64 = 0
  /// The delay of the response from which `ahead` was estimated; initially, the assumed clock skew. Fast responses give the best
  /// estimate (NTP's clock filter).
  private var delay = 100

  init(ahead: Int) { self.ahead = ahead }

  mutating func end(of loan: RateLimitLoan, at now: UInt64) -> UInt64 {
    let took = Int(clamping: now - min(now, askedAt))
    // Age the estimate to allow for clock drift, so that a newer response eventually replaces it.
    delay += 1 + delay / 16
    if took <= delay {
      ahead = Int(clamping: now) - took / 2 + loan.millisecondsLeft - loan.window
      delay = took
    }
    return UInt64(max(0, loan.window + ahead))
  }
}

/// An allowance's state, packed into one integer for atomic updates.
private struct Holding {
  enum Source: UInt64 {
    /// The owner grants the quota, and may grant more.
    case owner
    /// The owner has made its last grant of this window.
    case ownerWithoutMore
    /// The owner is unreachable, and the node uses its fallback share.
    case ownShare
    /// The owner is unreachable, and the limit fails closed.
    case nobody

    var outcomeWhenEmpty: RateLimitAllowance.Outcome {
      switch self {
      case .owner: .waits
      case .ownerWithoutMore, .ownShare: .refused
      case .nobody: .unavailable
      }
    }
  }

  private static let countBits: UInt64 = 22

  /// The end of the window, in milliseconds on this node's clock.
  var endsAt: UInt64
  var source: Source
  var count: Int

  init(endsAt: UInt64, source: Source = .owner, count: Int = 0) {
    self.endsAt = endsAt
    self.source = source
    self.count = count
  }

  init(bits: UInt64) {
    count = Int(bits & (1 << Self.countBits - 1))
    source = Source(rawValue: bits >> Self.countBits & 3) ?? .owner
    endsAt = bits >> (Self.countBits + 2)
  }

  var bits: UInt64 {
    endsAt << (Self.countBits + 2) | source.rawValue << Self.countBits | UInt64(min(max(0, count), 1 << Self.countBits - 1))
  }
}

extension Instant {
  fileprivate var milliseconds: UInt64 { nanoseconds / 1_000_000 }
}
