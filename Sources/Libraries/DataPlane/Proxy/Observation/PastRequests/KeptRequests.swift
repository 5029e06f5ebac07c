import Primitives
import Telemetry
import Traffic

/// One worker's store of requests that have ended, and its taps.
struct KeptRequests {
  /// Ordinary requests that end before this time are not considered for keeping.
  private(set) var nextOrdinary = Instant.zero
  /// Traced requests that end before this time are not considered for keeping.
  private(set) var nextTraced = Instant.zero
  private(set) var isTapped = false

  private(set) var store = PastRequestStore()
  private var failures = AuditBudget(burst: PastRequestLimits.failuresAtOnce)
  private var ordinary = AuditBudget(burst: PastRequestLimits.othersAtOnce)
  private var slow = AuditBudget(burst: PastRequestLimits.othersAtOnce)
  private var traced = AuditBudget(burst: PastRequestLimits.othersAtOnce)
  private var accounts = AuditBudget(burst: PastRequestLimits.accountsAtOnce)
  /// How long requests to a cluster take, in nanoseconds: an average over the latest that were kept.
  private var usual: [Int: UInt64] = [:]
  private var taps: [Tap] = []

  /// A subscriber that watches live requests.
  private struct Tap {
    var question: TapQuestion
    var until: Instant
    var budget = AuditBudget(burst: PastRequestLimits.tappedPerSecond)
    var requests: [PastRequest] = []
  }

  // MARK: Keeping

  private static func share(of rate: Int, _ workers: Int) -> Int { max(1, rate / max(1, workers)) }

  /// Why a request is kept; nil: it is not.
  ///
  /// - Parameters:
  ///   - took: the request's duration in nanoseconds.
  ///   - isTraced: whether the request is sampled for tracing. All nodes on its way share that decision.
  ///   - cluster: the index of the request's cluster, or a negative number for an application of this node.
  ///   - workers: the number of workers among which the node's limits are divided.
  mutating func interest(
    isFailed: Bool, took: UInt64, isTraced: Bool, cluster: Int, at now: Instant, workers: Int
  ) -> PastRequest.Interest? {
    if isFailed {
      return failures.admits(at: now, perSecond: Self.share(of: PastRequestLimits.failuresPerSecond, workers)) ? .failed : nil
    }
    let isSlow = PastRequestLimits.isSlow(took, usual: usual[cluster])
    let rate = Self.share(of: PastRequestLimits.othersPerSecond, workers)
    let tracedRate = Self.share(of: PastRequestLimits.tracedPerSecond, workers)
    let isSampled = isTraced && traced.admits(at: now, perSecond: tracedRate)
    if isTraced, !isSampled { nextTraced = now + .nanoseconds(1_000_000_000 / Int64(tracedRate)) }
    // A traced request also counts against the budget for ordinary requests.
    if isSampled { ordinary.charge(at: now, perSecond: rate) }
    guard isSampled || ordinary.admits(at: now, perSecond: rate) else {
      if !isTapped { nextOrdinary = now + .nanoseconds(1_000_000_000 / Int64(rate)) }
      // Slow requests have their own budget, because on a busy node the ordinary budget is always used up.
      return isSlow && slow.admits(at: now, perSecond: rate) ? .slow : nil
    }
    // A moving average, in which this request weighs one eighth.
    let average = usual[cluster] ?? took
    usual[cluster] = average - average / 8 + took / 8
    return isSlow ? .slow : .sampled
  }

  /// Whether the budget allows adding the request's rules and policies to its record.
  mutating func hasRoomForAccount(at now: Instant, workers: Int) -> Bool {
    accounts.admits(at: now, perSecond: Self.share(of: PastRequestLimits.accountsPerSecond, workers))
  }

  mutating func keep(_ request: PastRequest, workers: Int) { store.add(request, workers: workers) }

  /// Resets the average durations, because cluster indices change with the snapshot.
  mutating func forgetUsual() { usual.removeAll(keepingCapacity: true) }

  // MARK: Taps

  /// Starts or renews a tap, and returns the requests seen since the last poll.
  mutating func look(_ question: TapQuestion, at now: Instant) -> TapReport {
    dropEnded(at: now)
    var index = taps.firstIndex { $0.question == question }
    if index == nil, taps.count < PastRequestLimits.tapsMax {
      index = taps.count
      taps.append(Tap(question: question, until: now))
      isTapped = true
      nextOrdinary = .zero
    }
    guard let index else { return TapReport() }
    taps[index].until = now + PastRequestLimits.tapLasts
    defer { taps[index].requests = [] }
    return TapReport(taps[index].requests, missed: taps[index].budget.takeLeftOut())
  }

  private mutating func dropEnded(at now: Instant) {
    taps.removeAll { $0.until < now }
    isTapped = !taps.isEmpty
  }

  /// Delivers a request to the taps that match it.
  ///
  /// - Parameter request: builds the record. It is called at most once, and only if a tap takes the request.
  mutating func pass(
    at now: Instant, workers: Int, isWanted: (TapFilter) -> Bool, _ request: () -> PastRequest
  ) {
    dropEnded(at: now)
    var made: PastRequest?
    for index in taps.indices where isWanted(taps[index].question.filter) {
      guard taps[index].budget.admits(at: now, perSecond: Self.share(of: PastRequestLimits.tappedPerSecond, workers)) else {
        continue
      }
      let one = made ?? request()
      made = one
      taps[index].requests.append(one)
    }
  }
}
