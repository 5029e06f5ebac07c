import Telemetry

/// The calls of a pair in its last good time.
struct UsualCalls: Hashable, Sendable {
  /// So many calls show the 99th percentile.
  static let enoughCalls: UInt64 = 1_000

  var answers: AnswerCounts = .init()
  var successesAnHour: UInt64 = 0
  /// When that time ended, in milliseconds since 1970; nil while it lasts.
  var worseSince: UInt64?

  var hasLongPolls: Bool { answers.durations.count(above: Double(CallOutcome.unansweredAfterSeconds * 1000)) > 0 }

  /// A node that has begun to call during a fault takes the fault for usual, so those that know better prevail.
  func adding(_ other: UsualCalls) -> UsualCalls {
    guard (worseSince == nil) == (other.worseSince == nil) else {
      var known = worseSince == nil ? other : self
      known.successesAnHour = successesAnHour + other.successesAnHour
      return known
    }
    var sum = self
    sum.answers.add(other.answers)
    sum.successesAnHour += other.successesAnHour
    sum.worseSince = worseSince.map { min($0, other.worseSince ?? $0) }
    return sum
  }
}

/// Learns what is usual for a pair. Calls that are worse than the earlier ones are not learnt, so a fault does not become usual.
struct UsualLearner: Sendable {
  /// A call that began so soon after the pair's first is usual however late it ends, as a long poll does.
  private static let beginningMilliseconds: UInt64 = 5_000
  /// A change that lasts is meant. It becomes usual once it has outlasted the good time so often, which is about a day at most.
  private static let outlasting: UInt64 = 60

  private let began: UInt64
  private(set) var lastCalled: UInt64
  private var good: AnswerCounts = .init()
  private var goodSteps: UInt64 = 0
  /// The calls of which it is not clear yet whether they are worse.
  private var pending: AnswerCounts = .init()
  private var pendingSteps: UInt64 = 0
  private var worseSince: UInt64?

  init(at milliseconds: UInt64) {
    began = milliseconds
    lastCalled = milliseconds
  }

  var usual: UsualCalls {
    UsualCalls(answers: good, successesAnHour: good.successes * 360 / max(1, goodSteps), worseSince: worseSince)
  }

  /// Whether the latest calls are worse than usual, or may turn out so.
  var isDoubtful: Bool { worseSince != nil || good.successes == 0 || isPendingDoubtful }

  private var isPendingDoubtful: Bool {
    Regression.ofPairs.contains { regression in
      let (now, before) = regression.tallies(pending, good)
      return now.share - before.share >= Regression.tolerance && now.evidence(beside: before) >= Judge.stepDoubtMax
    }
  }

  /// - Parameter start: when the earliest of these calls began.
  mutating func add(_ result: CallResult, _ durations: DurationCounts, start: UInt64) {
    lastCalled = max(lastCalled, start)
    let isOfBeginning = start <= began + Self.beginningMilliseconds
    switch result.kind {
    case .retriedAttempt, .connectionOpened, .connectionUsed: break
    case .waiting: if isOfBeginning { good.durations.add(durations) }
    case .request, .connectionEnded, .handshake:
      let answers = AnswerCounts(result.answer, count: durations.total, durations: durations)
      if isOfBeginning { good.add(answers) } else { pending.add(answers) }
    }
  }

  mutating func closeStep(at milliseconds: UInt64) {
    pendingSteps += 1
    guard pending.total > 0 else { return }
    let isWorse = Regression.ofPairs.contains { regression in
      let (now, before) = regression.tallies(pending, good)
      return regression.isClear(now, after: before)
    }
    if isWorse {
      let since = worseSince ?? milliseconds - min(milliseconds, CallSeriesSteps.milliseconds)
      worseSince = since
      if milliseconds > since + Self.outlasting * max(1, goodSteps) * CallSeriesSteps.milliseconds { learn(anew: true) }
    } else if isPendingDoubtful, pendingSteps < CallSeriesSteps.count {
      return
    } else {
      learn(anew: hadBadStart)
    }
    pending = AnswerCounts()
    pendingSteps = 0
  }

  /// Whether the first calls were worse than those since, as at a cold start. Long polls may only have yet to end.
  private var hadBadStart: Bool {
    guard !usual.hasLongPolls, pending.successes > 0 else { return false }
    let (first, since) = Regression.slowTail.tallies(good, pending)
    return good.successes == 0 || goodSteps <= CallSeriesSteps.minute && first.evidence(beside: since) >= Tally.notableEvidence
  }

  private mutating func learn(anew: Bool) {
    if anew {
      good = AnswerCounts()
      goodSteps = 0
    }
    good.add(pending)
    goodSteps += pendingSteps
    worseSince = nil
    // The past fades, unless too few calls would be left to compare with.
    guard goodSteps >= 2 * CallSeriesSteps.count, good.total >= 2 * UsualCalls.enoughCalls else { return }
    goodSteps /= 2
    good.successes /= 2
    good.redirects /= 2
    good.rejections /= 2
    good.failures /= 2
    good.durations = DurationCounts(good.durations.counts.map { $0 / 2 })
  }
}

extension Regression {
  /// Those by which a pair is compared with its own past.
  static let ofPairs: [Regression] = [.lostSuccesses, .slowTail, .slowness]

  /// Two times differ more by nature than two versions that serve side by side.
  func isClear(_ now: Tally, after before: Tally) -> Bool {
    isClear(now, beside: before) && now.share - before.share >= Self.tolerance
  }
}
