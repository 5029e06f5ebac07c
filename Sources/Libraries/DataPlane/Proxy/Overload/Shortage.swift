import Primitives

/// How much of a resource is in use now.
struct Supply {
  let limit: Int
  /// The use beyond the limit; zero or less while there is none.
  let excess: Int
  /// How far new clients may go beyond the limit, so that the node learns whom they call before it refuses any.
  var overdraft: Int = .max

  var isBlocked: Bool { excess >= overdraft }
  /// Whether half of the overdraft is used.
  var isTight: Bool { excess >= min(overdraft, limit / OverloadLimits.overdraftShare) / 2 }
}

/// Decides who pays while one resource is at its limit.
///
/// The service that holds the most gets no new calls beyond the limit. It keeps its calls until other services need much of the
/// overdraft. Then it loses some that are stuck, or any if new clients have no room.
struct Shortage: Sendable {
  /// Which of the holder's calls have to end.
  enum Debt: Equatable {
    /// Those that have stood still longest, because other services need the room.
    case stillest(Int)
    /// Those that came last, because they have taken the room of new clients.
    case newest(Int)
  }

  private let resource: Resource
  private let began: Instant
  /// When the resource was last seen at its limit.
  var lastSeen: Instant
  private var byWorker: [Int: HoldingSums] = [:]
  /// The workers that have counted since the resource was last within its limit.
  private var current: Set<Int> = []
  private var workers: Int = 1
  private var sums: HoldingSums
  /// Nil if nobody holds enough to be the cause.
  private(set) var holder: Holder?
  /// Whether all workers have counted, or have had the time to.
  private(set) var isCounted: Bool = false
  private var heldUntil: Instant = .zero
  private var contestedUntil: Instant = .zero
  private var cloggedSince: Instant?
  private var payment: (holder: Holder, barredUntil: Instant)?

  init(of resource: Resource, at now: Instant) {
    self.resource = resource
    began = now
    lastSeen = now
    sums = HoldingSums(of: resource)
  }

  func hasCount(of worker: Int) -> Bool { current.contains(worker) }

  mutating func noteRoom() {
    current = []
    cloggedSince = nil
  }

  mutating func count(_ own: HoldingSums, of worker: Int, among workers: Int, _ supply: Supply, at now: Instant) {
    self.workers = workers
    if supply.excess > 0 { current.insert(worker) }
    byWorker[worker] = own
    sums = HoldingSums(of: resource)
    for part in byWorker.values { sums.add(part) }
    if byWorker.count >= workers || now - began >= OverloadLimits.clientGrace { isCounted = true }
    // A service wins a tie with the waiting clients, which are then its own.
    let shares: [Holder: Int] = isCounted ? sums.blame : sums.held
    let biggest = shares.max { ($0.value, $0.key.service == nil ? 0 : 1) < ($1.value, $1.key.service == nil ? 0 : 1) }
    let least: Int = max(1, supply.limit / (isCounted ? OverloadLimits.holderShare : OverloadLimits.evidentHolderShare))
    holder = biggest.flatMap { $0.value >= least ? $0.key : nil }
    if holder != nil { heldUntil = now + OverloadLimits.barTime }
  }

  /// The holder that has just lost calls for memory, if any. It gets no new ones for a moment, since they would fill before the next measurement.
  func payer(at now: Instant) -> Holder? { payment.flatMap { now < $0.barredUntil ? $0.holder : nil } }

  mutating func notePayment(by holder: Holder, at now: Instant) { payment = (holder, now + OverloadLimits.barTime) }

  /// Whether ending one holder's calls would not help. The gauge of memory lags, so a holder that has just gone may still be the cause.
  func isOfNobody(at now: Instant) -> Bool { current.count >= workers && holder == nil && now >= heldUntil }

  private func hasEnoughSpare(beside holder: Holder, _ supply: Supply) -> Bool {
    sums.spare(beside: holder) >= min(supply.excess, max(1, supply.limit / OverloadLimits.ampleSpareShare))
  }

  /// Whether a new call for this service may begin.
  mutating func admits(_ service: Holder, _ supply: Supply, at now: Instant) -> Bool {
    if payer(at: now) == service { return false }
    guard supply.excess > 0 else { return true }
    guard let holder else { return resource != .memory || !isOfNobody(at: now) }
    if holder == service { return hasEnoughSpare(beside: holder, supply) }
    contestedUntil = now + OverloadLimits.barTime
    return true
  }

  mutating func debt(_ supply: Supply, at now: Instant) -> Debt? {
    let wasCloggedSince: Instant? = cloggedSince.take()
    guard let holder, holder.service != nil, !hasEnoughSpare(beside: holder, supply) else { return nil }
    if now < contestedUntil, resource == .memory || supply.isTight {
      return .stillest(supply.excess + supply.limit / OverloadLimits.evictionShare)
    }
    guard supply.isBlocked, sums.held[.waitingClients, default: 0] <= supply.overdraft / 2 else { return nil }
    cloggedSince = wasCloggedSince ?? now
    return now - (cloggedSince ?? now) >= OverloadLimits.clogTime ? .newest(supply.excess - supply.overdraft / 2) : nil
  }
}
