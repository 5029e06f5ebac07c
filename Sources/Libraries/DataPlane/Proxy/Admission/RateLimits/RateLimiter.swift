import Networking
import Primitives
import SnapshotModel
import Traffic

/// A request that waits until its node knows whether it is within its limits.
final class RateLimitWait: TimerHandler {
  private let worker: Worker
  private let question: RateLimitQuestion
  private var timer = TimerToken.none
  /// Nil once the wait has finished or was cancelled.
  private var completion: ((RateLimitResponse?) -> Void)?

  /// - Parameter then: gets the decision in a later turn of the loop, or nil if none was available in time.
  init(_ question: RateLimitQuestion, _ worker: Worker, then: @escaping (RateLimitResponse?) -> Void) {
    self.worker = worker
    self.question = question
    completion = then
    timer = worker.loop.schedule(after: max(question.filter.timeout, RateLimitLimits.waitingTime), self)
    worker.loop.schedule(after: .zero) { [self] in goOn() }
  }

  fileprivate func goOn() {
    guard completion != nil else { return }
    switch worker.rateLimiter.take(by: question) {
    case .decided(let response): finish(response)
    case .waits(let budget): wait(for: budget)
    }
  }

  private func wait(for budget: RateLimitBudget) {
    let key = ObjectIdentifier(budget)
    let isFirst = worker.rateLimiter.waiting[key] == nil
    worker.rateLimiter.waiting[key, default: []].append(self)
    guard isFirst, let thisWorker = worker.group.member(worker.group.ownIndex) else { return }
    budget.wake(thisWorker)
    // The quota response may have arrived before the worker was registered as waiting.
    if !budget.allowance.isWaitingForLoan {
      worker.loop.schedule(after: .zero) { [worker] in worker.rateLimiter.wakeRequests(waitingFor: budget) }
    }
  }

  func cancel() {
    completion = nil
    worker.loop.cancel(timer)
  }

  private func finish(_ response: RateLimitResponse?) {
    let completion = completion
    cancel()
    completion?(response)
  }

  /// On a timeout, do not fail open merely because the budget's owner is slow.
  func timerFired(_ token: TimerToken) {
    guard token == timer, completion != nil else { return }
    if case .decided(let response) = worker.rateLimiter.take(by: question, isLate: true) {
      finish(response)
    } else {
      finish(nil)
    }
  }
}

/// One worker's access to the node's budgets, and its requests that wait for one.
final class RateLimiter {
  private unowned let worker: Worker
  /// Shared by the node's workers.
  private let budgets: RateLimitBudgets
  private var cachedBudgets = Generations<RateLimitBudget>()
  fileprivate var waiting: [ObjectIdentifier: [RateLimitWait]] = [:]
  private(set) var counts = RateLimitCounts()

  init(of worker: Worker, _ budgets: RateLimitBudgets) {
    self.worker = worker
    self.budgets = budgets
  }

  fileprivate enum Taking {
    /// The response is nil if no decision is available, so that the filter's failure mode applies.
    case decided(RateLimitResponse?)
    case waits(RateLimitBudget)
  }

  func wakeRequests(waitingFor budget: RateLimitBudget) {
    for wait in waiting.removeValue(forKey: ObjectIdentifier(budget)) ?? [] { wait.goOn() }
  }

  /// The verdict where this node can give it at once; nil: a service or another node has to be asked.
  ///
  /// - Parameter local: the workload whose limits apply, as an index into the local workloads of `state`.
  func verdict(on question: RateLimitQuestion, for local: Int, in state: ServingState) -> AuthorizerVerdict? {
    // The fast path cannot add rate limit response headers, which need a `PendingCheck`.
    if question.filter.addsRateLimitHeaders || hasInstances(of: question.service, for: local, in: state) { return nil }
    guard case .decided(let response) = take(by: question) else { return nil }
    return verdict(of: question.filter, on: response)
  }

  /// Counts a decision and converts it to the filter's verdict. `response` is nil if no decision was available.
  func verdict(of filter: RateLimitFilter, on response: RateLimitResponse?) -> AuthorizerVerdict {
    counts.count(response, of: filter)
    return filter.verdict(on: response)
  }

  /// Queries the external rate limit service; nil if it has no instances, so that the mesh enforces the limits.
  func ask(
    _ question: RateLimitQuestion, for local: Int, in state: ServingState, _ parent: TraceSpan?, _ depth: CallDepth,
    then: @escaping (RateLimitResponse?) -> Void
  ) -> ServiceCall? {
    guard let service = question.service, hasInstances(of: service, for: local, in: state) else { return nil }
    let message = RateLimitRequest(domain: question.filter.domain, descriptors: question.descriptors).encoded
    var request = ServiceCall.Request(RateLimitRequest.method, of: service, message, timeout: question.filter.timeout)
    request?.parent = parent
    request?.depth = depth
    return request.flatMap { request in
      worker.serviceCalls.call(service, request, for: local, in: state) { answer in
        then(answer?.message.flatMap { try? RateLimitResponse(parsing: $0[...]) })
      }
    }
  }

  private func hasInstances(of service: CalledService?, for local: Int, in state: ServingState) -> Bool {
    guard let service, let cluster = state.snapshot.localWorkloads[local].calledServices[service] else { return false }
    // Ignore endpoints that are starting or stopping normally, which must not count as a failure of the service.
    return state.snapshot.clusters[cluster].endpoints.contains { $0.health != .starting && $0.health != .leaving }
  }

  /// Charges the request to all of its budgets or to none, so a client over its own limit consumes no shared quota.
  ///
  /// - Parameter isLate: the request has waited for as long as it may.
  fileprivate func take(by question: RateLimitQuestion, isLate: Bool = false) -> Taking {
    guard let limits = question.limits else { return .decided(nil) }
    let now = worker.loop.now
    let filter = question.filter
    var response = RateLimitResponse()
    var taken: [RateLimitAllowance] = []
    for match in limits {
      guard let budget = budget(for: match, at: now) else { return .decided(nil) }
      var (outcome, needsLoan) = budget.allowance.take(at: now)
      if isLate && outcome == .waits {
        budget.allowance.goOnAlone(at: now, denies: filter.deniesOnFailure)
        (outcome, _) = budget.allowance.take(at: now)
      }
      if needsLoan { budget.borrow(for: outcome == .waits ? 1 : 0, denies: filter.deniesOnFailure, at: now) }
      if filter.addsRateLimitHeaders {
        response.statuses.append(RateLimitResponse.DescriptorStatus(match.limit, budget.allowance, at: now))
      }
      if outcome == .admitted {
        taken.append(budget.allowance)
        continue
      }
      if match.limit.isShadow { continue }
      for allowance in taken { allowance.putBack(at: now) }
      switch outcome {
      case .waits: return .waits(budget)
      case .unavailable: return .decided(nil)
      case .refused, .admitted:
        response.isOverLimit = true
        return .decided(response)
      }
    }
    return .decided(response)
  }

  private func budget(for match: RateLimitMatch, at now: Instant) -> RateLimitBudget? {
    let limit = Int(match.limit.requests ?? 0)
    if let cached = cachedBudgets[match.budget], cached.allowance.limit == limit { return cached }
    guard let budget = budgets.budget(for: match, limit: limit, at: now) else { return nil }
    cachedBudgets.insert(budget, for: match.budget)
    return budget
  }
}

extension RateLimitResponse.DescriptorStatus {
  fileprivate init(_ limit: RateLimit, _ allowance: RateLimitAllowance, at now: Instant) {
    self.init(limit: allowance.limit, seconds: limit.unit.seconds)
    name = Array(limit.name.utf8)
    (remaining, resetSeconds) = allowance.status(at: now)
  }
}
