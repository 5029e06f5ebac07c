import Primitives
import Synchronization

/// What this node has borrowed of one budget. All workers take from it without a lock.
public final class RateLimitAllowance: Sendable {
  public enum Outcome: Sendable, Hashable {
    case admitted
    case refused
    /// Until the owner has answered.
    case waits
    /// The owner cannot be reached, and nothing may pass without it.
    case unavailable
  }

  public let budget: [UInt8]
  public let limit: Int
  private let seconds: Int
  private let state: Atomic<UInt64>
  private let isAsking = Atomic(false)
  /// The size of the last loan: when half of it is gone, the next one is asked for.
  private let batch = Atomic(0)
  /// What may pass in a new window before anything is lent.
  private let credit: Atomic<Int>
  /// What passes in a window without the owner.
  private let share: Atomic<Int>
  /// Milliseconds on the node's clock before which an owner that has failed is not asked again.
  private let restsUntil = Atomic<UInt64>(0)
  private let ownersClock: Mutex<OwnersClock>
  private let last = Mutex<(endsAt: UInt64, loan: RateLimitLoan)?>(nil)
  private let alone = Mutex(Alone())

  /// What passes without the owner's knowledge in one window, so that it can be told.
  private struct Alone {
    var endsAt: UInt64 = 0
    var share = 0
    /// Passed before the owner answered last, and more than it lent then.
    var owed = 0
    /// Of all that has passed, in the question that is under way.
    var told = 0
  }

  /// - Parameters:
  ///   - nodes: among which the budget is divided.
  ///   - wallClock: in milliseconds since 1970: windows begin by it.
  public init(budget: [UInt8], limit: Int, seconds: Int, nodes: Int, at now: Instant, wallClock: Int) {
    self.budget = budget
    self.limit = limit
    self.seconds = max(1, seconds)
    credit = Atomic(limit / (RateLimitLimits.batchesMin * max(1, nodes)))
    share = Atomic(limit / max(1, nodes))
    // As if the last window had just ended: the first request begins the present one.
    let since = UInt64(max(0, wallClock) % (self.seconds * 1000))
    let start = max(now.milliseconds, since) - since
    state = Atomic(Holding(endsAt: start).bits)
    ownersClock = Mutex(OwnersClock(ahead: Int(clamping: start) - (wallClock - Int(since))))
  }

  /// Whether the owner's answer is still to come.
  public var isWaitingForLoan: Bool { isAsking.load(ordering: .acquiring) }

  /// Decides on one request.
  ///
  /// - Returns: and whether the owner is to be asked for more now: with `ask`, and then `received` or `failed`.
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

  /// Gives a request's place to another one, as something else has refused it.
  public func putBack(at now: Instant) { change { if now.milliseconds < $0.endsAt { $0.count += 1 } } }

  /// What is left of loans, for others.
  public func giveBack(at now: Instant) -> Int {
    var returned = 0
    change { holding in
      returned = 0
      guard now.milliseconds < holding.endsAt, holding.source == .owner || holding.source == .ownerWithoutMore else { return }
      returned = holding.count
      // It may ask again: others may have given back more than is needed.
      holding = Holding(endsAt: holding.endsAt)
    }
    return returned
  }

  public func ask(at now: Instant, waiting: Int) -> RateLimitAsk {
    let holding = current(Holding(bits: state.load(ordering: .acquiring)), at: now.milliseconds)
    let endsAt = holding.endsAt
    var ask = RateLimitAsk(budget: budget, limit: limit, seconds: seconds)
    if let last = last.withLock({ $0 }) {
      ask.lent = last.loan.lent
      ask.window = last.loan.window
      if !isSameWindow(last.endsAt, endsAt) { ask.credit = credit.load(ordering: .relaxed) }
    } else {
      ask.credit = credit.load(ordering: .relaxed)
    }
    let told = alone.withLock { own in
      own.told = untold(own, holding)
      return own.told
    }
    ask.credit = holding.source == .ownShare ? told : ask.credit + told
    ask.waiting = waiting
    ownersClock.withLock { $0.askedAt = now.milliseconds }
    return ask
  }

  public func received(_ loan: RateLimitLoan, at now: Instant) {
    let endsAt = ownersClock.withLock { $0.end(of: loan, at: now.milliseconds) }
    // It came too late to be of use.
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
      // What has passed since the question was sent is paid back.
      let debt = isSame ? max(0, untold(own, holding) - own.told) : 0
      owed = max(0, debt - rest - loan.count)
      let count = max(0, rest + loan.count - debt)
      holding = Holding(endsAt: endsAt, source: loan.isLast ? .ownerWithoutMore : .owner, count: count)
    }
    alone.withLock { [owed] in $0 = Alone(endsAt: endsAt, owed: owed) }
    isAsking.store(false, ordering: .releasing)
  }

  /// The owner has not answered.
  public func failed(at now: Instant, denies: Bool) {
    restsUntil.store(now.milliseconds + RateLimitLimits.ownerRestMilliseconds, ordering: .relaxed)
    goOnAlone(at: now, denies: denies)
    isAsking.store(false, ordering: .releasing)
  }

  /// Decides without the owner until that answers.
  ///
  /// - Parameter denies: nothing passes then but what was borrowed before; else what this node had of the window before.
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
      // Its part of what there was for all when the owner was heard last.
      let left = Int(clamping: Int128(share) * Int128(max(0, limit - (loan?.lent ?? 0))) / Int128(max(1, limit)))
      let rest = max(0, min(left, share - (loan?.borrowed ?? 0) - owed))
      own = Alone(endsAt: holding.endsAt, share: rest, owed: owed)
      holding.count += rest
    }
    if let own { alone.withLock { $0 = own } }
  }

  /// How many requests this node has let through that the owner has not heard of.
  private func untold(_ own: Alone, _ holding: Holding) -> Int {
    let isSame = isSameWindow(own.endsAt, holding.endsAt)
    let owed = isSame ? own.owed : 0
    if holding.source != .ownShare { return owed }
    // In the windows after the one in which the owner was lost there is nothing but the share.
    return owed + max(0, (isSame ? own.share : share.load(ordering: .relaxed)) - holding.count)
  }

  /// Until the window ends, and what this node knows to be left.
  public func standing(at now: Instant) -> (remaining: Int, resetSeconds: Int) {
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

  /// What there is now: a window that is over leaves nothing to the next one.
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

  /// Clocks and messages are not exact.
  private func isSameWindow(_ a: UInt64, _ b: UInt64) -> Bool { max(a, b) - min(a, b) < UInt64(seconds) * 500 }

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

/// When the windows of a budget end on this node's clock, as its owner counts them by another one.
private struct OwnersClock {
  /// Milliseconds from the owner's clock to this node's.
  var ahead: Int
  var askedAt: UInt64 = 0
  /// What the answer took that `ahead` is from; before the first, the two clocks are taken to be this close. Quick answers tell the time
  /// best (NTP's clock filter).
  private var delay = 100

  init(ahead: Int) { self.ahead = ahead }

  mutating func end(of loan: RateLimitLoan, at now: UInt64) -> UInt64 {
    let took = Int(clamping: now - min(now, askedAt))
    // Clocks drift: an old answer counts for less and less.
    delay += 1 + delay / 16
    if took <= delay {
      ahead = Int(clamping: now) - took / 2 + loan.millisecondsLeft - loan.window
      delay = took
    }
    return UInt64(max(0, loan.window + ahead))
  }
}

/// An allowance's state in one number.
private struct Holding {
  enum Source: UInt64 {
    case owner, ownerWithoutMore, ownShare, nobody

    var outcomeWhenEmpty: RateLimitAllowance.Outcome {
      switch self {
      case .owner: .waits
      case .ownerWithoutMore, .ownShare: .refused
      case .nobody: .unavailable
      }
    }
  }

  private static let countBits: UInt64 = 22

  /// Milliseconds on the node's clock.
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
