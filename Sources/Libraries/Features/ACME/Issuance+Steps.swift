import Primitives

extension Issuance {
  /// A step of an issuance. Another node may repeat it if this one dies before its outcome is in the Raft log.
  public enum Step: Hashable, Sendable {
    /// Wait until the given time or, if that is nil, until something changes.
    case rest(until: Int64?)
    /// Only the record needs updating; there is no external action.
    case note
    case cleanUp([Challenge])
    /// Read the certificate that the Secret holds.
    case inspect
    /// Ask the CA when to renew the certificate with this ARI identifier.
    case askForWindow(String)
    /// Begin an order by making its key. This step and those down to `download` move the order through its `Phase`s.
    case makeKey
    case place(replacing: String?)
    /// Fetch the order and its authorizations from the CA.
    case read
    /// Publish the answers to the challenges.
    case present
    /// Check that those answers can be reached.
    case check
    /// Tell the CA to validate the challenges.
    case tell
    case finalize
    case download
    /// Delete the record: the certificate is no longer configured, and nothing remains to clean up.
    case forget
  }

  public enum Outcome: Sendable {
    case done
    case inspected(Held?)
    case window(Range<Int64>?, retryAfter: Int64?)
    case key([UInt8])
    case placed(HTTPURL)
    case order(ACMEOrder, [ACMEAuthorization])
    /// The zone's authoritative servers do not return a record that the validation needs.
    case unpublished(ACMEProblem)
    /// The order cannot lead to a certificate for its key.
    case lost(ACMEProblem)
    case failed(ACMEProblem)
  }

  /// The step that is due. Cleaning up comes first, then a changed request or Secret, then the order under way, then renewal.
  ///
  /// - Parameter goal: nil when the certificate is gone, or cannot be ordered.
  public func next(_ goal: IssuanceGoal?, at now: Int64) -> Step {
    if !leftovers.isEmpty { return .cleanUp(leftovers) }
    if let order, goal?.request != request {
      // The settings have changed. Noting that drops the order, unless its certificate may already exist and would still fit.
      let isWorthKeeping: Bool = order.mayBeSigned && order.subject == goal?.subject
      if !isWorthKeeping { return .note }
    }
    guard let goal else {
      // Keep the record until its limits expire, or deleting and re-applying a Certificate would reset them.
      let end = max(validations.map { $0.time + ACMELimits.validationWindow }.max() ?? 0, embargo)
      return end > now ? .rest(until: end) : .forget
    }
    if goal.request != request || goal.secretVersion != secretVersion { return .inspect }
    guard goal.thumbprint != nil else { return .rest(until: nil) }
    if let order { return pauseEnd > now ? .rest(until: pauseEnd) : next(in: order, goal, at: now) }
    let start = max(renewalTime(goal.renewal) ?? 0, pauseEnd, validationsFree(goal, at: now))
    if start <= now { return .makeKey }
    guard goal.renewal.asksAuthority, let held, let identifier = held.identifier, now < held.notAfter else {
      return .rest(until: start)
    }
    return advice.nextQuestion <= now ? .askForWindow(identifier) : .rest(until: min(start, advice.nextQuestion))
  }

  private func next(in order: Order, _ goal: IssuanceGoal, at now: Int64) -> Step {
    switch order.phase {
    case .keyed: return .place(replacing: goal.renewal.asksAuthority ? held?.identifier : nil)
    case .placed, .told: return .read
    case .chosen: return .present
    case .presented:
      let end = order.since + (order.challenges.compactMap { goal.ways[$0.name]?.wait }.max() ?? 0)
      return end > now ? .rest(until: end) : .check
    case .checked: return .tell
    case .validated: return .finalize
    case .issued: return .download
    }
  }

  /// The earliest time at which the account may validate all names again without exceeding the limit on failures.
  public func validationsFree(_ goal: IssuanceGoal, at now: Int64) -> Int64 {
    let accounts: [String] = [goal.thumbprint ?? "", goal.issuer].map { Validation.account($0, at: goal.server) }
    let recent = (validations + goal.validations).filter {
      goal.ways[$0.name] != nil && $0.time + ACMELimits.validationWindow > now && accounts.contains($0.account)
    }
    return Dictionary(grouping: recent, by: \.name).values.compactMap { ofOneName in
      // A name is free again once the oldest of its latest `validationsMax` validations has left the window.
      ofOneName.map(\.time).sorted(by: >).dropFirst(ACMELimits.validationsMax - 1).first.map {
        $0 + ACMELimits.validationWindow
      }
    }.max() ?? 0
  }

  /// Records the outcome of a step.
  ///
  /// - Parameter draw: a random number from 0 up to 1, which chooses the time within a renewal window.
  public mutating func take(_ outcome: Outcome, of step: Step, _ goal: IssuanceGoal?, at now: Int64, draw: Double) {
    if case .cleanUp = step {
      // A TXT record that cannot be deleted is harmless, and must not block the certificate.
      leftovers = []
      return
    }
    guard let goal, step != .note else { return dropOrder() }
    switch (step, outcome) {
    case (_, .inspected(let found)): takeInspection(found, goal, at: now)
    case (_, .window(let window, let retryAfter)): takeWindow(window, retryAfter: retryAfter, at: now, draw: draw)
    case (.askForWindow, _): takeWindow(nil, retryAfter: nil, at: now, draw: draw)
    case (_, .key(let key)): order = Order(key: key, since: now, subject: goal.subject)
    case (_, .placed(let url)):
      order?.url = url.description
      enter(.placed, at: now)
    case (_, .order(let state, let authorizations)): takeOrder(state, authorizations, goal, at: now)
    case (_, .unpublished(let warning)): wait(with: warning, for: ACMELimits.propagationMax, goal, at: now)
    case (.check, .failed(let warning)): wait(with: warning, for: ACMELimits.selfCheckMax, goal, at: now)
    case (_, .lost(let problem)): fail(problem.text, at: now)
    case (_, .failed(let problem)): stumble(over: problem, goal, at: now)
    case (.present, .done): enter(.presented, at: now)
    case (.check, .done):
      order?.warning = nil
      beginValidation(goal, at: now)
    case (.tell, .done): enter(.told, at: now)
    case (.download, .done):
      dropOrder()
      failures = 0
      problem = nil
      pauseEnd = 0
      issuedAt = now
      secretVersion = nil
    case (_, .done): break
    }
  }

  private mutating func wait(with warning: ACMEProblem, for timeout: Int64, _ goal: IssuanceGoal, at now: Int64) {
    order?.warning = warning.text
    if now - (order?.since ?? 0) >= timeout { beginValidation(goal, at: now) }
  }

  private mutating func takeInspection(_ found: Held?, _ goal: IssuanceGoal, at now: Int64) {
    // Corrected settings skip the back-off, unless the CA has demanded the wait.
    if goal.request != request, embargo > now, embargoScope == goal.scope {
      problem = problem ?? "the authority has asked for a pause"
      pauseEnd = embargo
    } else if goal.request != request {
      failures = 0
      problem = nil
      pauseEnd = 0
    }
    if found != held { advice = Advice() }
    request = goal.request
    issuer = goal.issuer
    server = goal.server
    secretVersion = goal.secretVersion
    held = found
  }

  private mutating func takeWindow(_ window: Range<Int64>?, retryAfter: Int64?, at now: Int64, draw: Double) {
    let bounds = ACMELimits.adviceIntervals
    let asked = min(max(retryAfter ?? ACMELimits.adviceInterval, bounds.lowerBound), bounds.upperBound)
    advice.nextQuestion = now + min(asked, max(2, held.map { ($0.notAfter - $0.notBefore) / 20 } ?? asked))
    // Pick a random renewal time only once for each window, since repeated draws would favour its start.
    guard let window, window != advice.window else { return }
    advice.window = window
    advice.renewal = window.lowerBound + Int64(Double(window.upperBound - window.lowerBound) * draw)
  }

  /// Follows the CA's view of the order: fails it, moves it to a later phase, or leaves it to be read again.
  private mutating func takeOrder(
    _ state: ACMEOrder, _ authorizations: [ACMEAuthorization], _ goal: IssuanceGoal, at now: Int64
  ) {
    guard var current = order else { return }
    if current.stumbles + current.failures > 0 { current.warning = nil }
    current.stumbles = 0
    current.failures = 0
    current.refusals = 0
    order = current
    let valid = Set(authorizations.filter { $0.status == .valid }.map(\.name))
    let isProven = state.status != .pending && state.status != .invalid
    if current.phase == .told {
      // Validations that have succeeded do not count.
      let proven = current.challenges.map(\.name).filter { isProven || valid.contains($0) }
      validations.removeAll { proven.contains($0.name) && $0.time == current.since }
    }
    if let refused = authorizations.first(where: { $0.status == .invalid }) { return fail(validating: refused, at: now) }
    if state.status == .invalid {
      return fail("the authority has given up the order: \(state.problem ?? "it has expired")", at: now)
    }
    if state.status == .valid, let certificate = state.certificate {
      withdrawChallenges()
      order?.url = certificate.description
      enter(.issued, at: now)
    } else if isProven, current.phase != .validated {
      withdrawChallenges()
      enter(.validated, at: now)
    } else if current.phase == .placed {
      choose(among: authorizations.filter { $0.status == .pending }, goal, at: now)
    } else if current.mayBeSigned, state.status == .processing || state.status == .valid {
      awaitIssuance(since: current.since, retryAfter: state.retryAfter, at: now)
    } else if now - current.since >= ACMELimits.pollingMax {
      if let open = authorizations.first(where: { $0.status != .valid }) { return fail(validating: open, at: now) }
      fail("the authority has not issued the certificate within \(ACMELimits.pollingMax) s", at: now)
    }
  }

  private mutating func awaitIssuance(since: Int64, retryAfter: Int64?, at now: Int64) {
    guard now - since < ACMELimits.issuanceMax else { return fail("the authority has not issued it within a week", at: now) }
    let isSlow: Bool = now - since >= ACMELimits.pollingMax
    if isSlow { order?.warning = "it takes longer than usual, and the order is kept" }
    let usual: Int64 = isSlow ? ACMELimits.issuancePauses.lowerBound : 0
    let pause: Int64 = min(retryAfter ?? usual, ACMELimits.issuancePauses.upperBound)
    if pause > 0 { pauseEnd = now + pause }
  }

  private mutating func choose(among authorizations: [ACMEAuthorization], _ goal: IssuanceGoal, at now: Int64) {
    var challenges: [Challenge] = []
    for authorization in authorizations {
      guard let way = goal.ways[authorization.name], !challenges.contains(where: { $0.name == authorization.name }) else {
        return fail("the authority asks for a proof of \(authorization.name), which was not ordered", at: now)
      }
      // The type of challenge that failed most recently is tried last.
      let kinds = way.kinds.filter { $0 != failedKind } + way.kinds.filter { $0 == failedKind }
      guard let offer = kinds.lazy.compactMap({ kind in authorization.offers.first { $0.kind == kind } }).first else {
        let wanted = way.kinds.map(\.rawValue).joined(separator: " or ")
        return fail("the authority does not offer \(wanted) for \(authorization.name): use another solver", at: now)
      }
      challenges.append(
        Challenge(
          kind: offer.kind, name: authorization.name, url: offer.url.description,
          proof: "\(offer.token).\(goal.thumbprint ?? "")", solver: way.solver))
    }
    order?.challenges = challenges
    enter(.chosen, at: now)
  }

  /// Validations are counted before they are requested from the CA.
  private mutating func beginValidation(_ goal: IssuanceGoal, at now: Int64) {
    guard validationsFree(goal, at: now) <= now else {
      return fail("other certificates are validating the same names", at: now)
    }
    validations.removeAll { $0.time + ACMELimits.validationWindow <= now }
    let account: String = Validation.account(goal.thumbprint ?? "", at: goal.server)
    validations += order?.challenges.map { Validation(name: $0.name, time: now, account: account) } ?? []
    validations = validations.suffix(ACMELimits.keptValidationsMax)
    enter(.checked, at: now)
  }

  private mutating func enter(_ phase: Phase, at now: Int64) {
    guard var current = order else { return }
    if phase == .told {
      // The CA counts a validation from when it receives the request, which is later if another node has taken over.
      let names: Set<String> = Set(current.challenges.map(\.name))
      for index in validations.indices where validations[index].time == current.since && names.contains(validations[index].name)
      {
        validations[index].time = now
      }
    }
    if current.stumbles > 0 || phase == .validated { current.warning = nil }
    current.phase = phase
    current.since = now
    current.stumbles = 0
    order = current
  }

  /// Handles a failed step. A transient error keeps the order, with a pause that doubles each time. Any other error, or too
  /// many transient ones, fail the attempt.
  private mutating func stumble(over error: ACMEProblem, _ goal: IssuanceGoal, at now: Int64) {
    if var current = order, error.mayPass(ofPlacedOrder: current.phase != .keyed), current.stumbles < ACMELimits.stumblesMax {
      pauseEnd = now + max(1 << Int64(current.stumbles), error.retryAfter ?? 0)
      current.warning = error.text
      current.stumbles += 1
      order = current
      return
    }
    let failedOrder: Order? = order
    fail(error.text, at: now)
    if let retryAfter = error.retryAfter {
      embargo = now + retryAfter
      embargoScope = goal.scope
      pauseEnd = max(pauseEnd, now + retryAfter)
    }
    // `fail` has dropped the order. Restore one that the CA may have signed, since a new order would count against its limits.
    guard var kept = failedOrder, kept.mayBeSigned, now - kept.since < ACMELimits.issuanceMax else { return }
    kept.warning = error.text
    kept.stumbles = 0
    kept.failures += 1
    if error.isRefusal { kept.refusals += 1 }
    if kept.refusals <= ACMELimits.refusalsMax { order = kept }
  }

  private mutating func fail(validating authorization: ACMEAuthorization, at now: Int64) {
    let kind = order?.challenges.first { $0.name == authorization.name }?.kind
    if kind != .dns { failedKind = kind }
    let advice =
      switch kind {
      case .http: "; all its A and AAAA records have to lead to port 80 of a gateway"
      case .tls: "; all its A and AAAA records have to lead to port 443 of a gateway"
      case .dns: "; if the name servers are slow to follow, set waitInsteadOfSelfCheck"
      case nil: ""
      }
    let reason = authorization.problem ?? "no verdict within \(ACMELimits.pollingMax) s"
    fail("\(authorization.name) has failed \(kind?.rawValue ?? "its validation"): \(reason.prefix(400))\(advice)", at: now)
  }

  private mutating func fail(_ reason: String, at now: Int64) {
    dropOrder()
    problem = ACMEProblem(reason).text
    var pause: Int64 = ACMELimits.pauses[min(failures, ACMELimits.pauses.count - 1)]
    if let held, held.notAfter > now { pause = min(pause, max(ACMELimits.urgentPause, (held.notAfter - now) / 4)) }
    pauseEnd = now + pause
    failures += 1
  }

  private mutating func withdrawChallenges() {
    leftovers += order?.challenges.filter { $0.kind == .dns } ?? []
    order?.challenges = []
  }

  private mutating func dropOrder() {
    withdrawChallenges()
    order = nil
  }
}
