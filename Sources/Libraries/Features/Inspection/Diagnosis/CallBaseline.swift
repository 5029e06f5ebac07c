import Telemetry

/// The calls between a caller and a service during their last healthy period.
struct CallBaseline: Hashable, Sendable, Codable {
  /// Enough calls to estimate the 99th percentile.
  static let enoughCalls: UInt64 = 1_000

  var answers = AnswerCounts()
  var successesAnHour: UInt64 = 0
  /// When the healthy period ended, in Unix milliseconds; nil while it continues.
  var worseSince: UInt64?

  /// The time that the counts cover.
  var seconds: Double { 3600 * Double(answers.successes) / Double(max(1, successesAnHour)) }
  var callsASecond: Double { answers.successes == 0 ? 0 : Double(answers.total) / seconds }
  /// Whether a TCP server has answered at all. Answered round trips lie in the first bucket.
  var hasAnswered: Bool { answers.durations.buckets[0] > 0 }
  var hasLongPolls: Bool { answers.durations.count(above: Double(CallOutcome.unansweredAfterSeconds * 1000)) > 0 }

  /// The bucket bound above which a call is far slower than nearly all of the baseline.
  var tailMilliseconds: Double? {
    let wanted: Double = max(LatencyGap.longMilliseconds, 5 * (answers.durations.percentile(0.99) ?? 0))
    let bounds: [Double] = RequestMetrics.durationScale.shownBounds
    return bounds.first { $0 >= wanted } ?? bounds.last
  }

  /// Merges two nodes' baselines. One that saw a fault begin wins, since a node that started later treats it as normal.
  func adding(_ other: CallBaseline) -> CallBaseline {
    guard (worseSince == nil) == (other.worseSince == nil) else {
      var withFault = worseSince == nil ? other : self
      withFault.successesAnHour = successesAnHour + other.successesAnHour
      return withFault
    }
    var sum = self
    sum.answers.add(other.answers)
    sum.successesAnHour += other.successesAnHour
    sum.worseSince = worseSince.map { min($0, other.worseSince ?? $0) }
    return sum
  }
}

/// Learns the baseline of a caller and service. Calls worse than earlier ones are excluded, so a fault does not become the
/// baseline.
struct BaselineEstimator: Sendable {
  /// Calls that start this soon after the first one join the baseline however long they take, to allow for long polls.
  private static let beginningMilliseconds: UInt64 = 5_000
  /// Degraded behaviour becomes the new baseline once it has lasted this many times as long as the healthy period before it (at
  /// most about a day), because it is then assumed to be intentional.
  private static let outlasting: UInt64 = 60

  private let began: UInt64
  private(set) var lastCalled: UInt64
  private var good = AnswerCounts()
  private var goodSteps: UInt64 = 0
  /// Recent calls that are not yet known to be either normal or worse than the baseline.
  private var pending = AnswerCounts()
  private var pendingSteps: UInt64 = 0
  private var worseSince: UInt64?

  init(at milliseconds: UInt64) {
    began = milliseconds
    lastCalled = milliseconds
  }

  var usual: CallBaseline {
    CallBaseline(answers: good, successesAnHour: good.successes * 360 / max(1, goodSteps), worseSince: worseSince)
  }

  /// Whether the latest calls are worse than usual, or may turn out so.
  var isDoubtful: Bool { worseSince != nil || good.successes == 0 || isPendingDoubtful }

  private var isPendingDoubtful: Bool {
    Regression.ofPairs.contains { regression in
      let comparison = Regression.Comparison(regression, pending, beside: good)
      return comparison.excess >= Regression.tolerance && comparison.evidence >= Tally.weakEvidence / 2 && comparison.isLarge
    }
  }

  /// - Parameter start: when the earliest of these calls began.
  mutating func add(_ result: CallResult, _ durations: DurationCounts, start: UInt64) {
    lastCalled = max(lastCalled, start)
    let isOfBeginning = start <= began + Self.beginningMilliseconds
    switch result.kind {
    case .retriedAttempt, .connectionOpened, .connectionUsed: break
    case .waiting: if isOfBeginning { good.durations.add(durations) }
    case .connectionEnded where result.answer == .success: break
    case .request, .connectionEnded, .handshake, .roundTrip:
      let answers = AnswerCounts(result.answer, count: durations.total, durations: durations)
      if isOfBeginning { good.add(answers) } else { pending.add(answers) }
    }
  }

  /// Judges the pending calls at the end of a time step. Clearly worse calls are discarded and mark the start of a fault,
  /// doubtful ones stay pending for more evidence, and normal ones join the baseline.
  mutating func closeStep(at milliseconds: UInt64) {
    pendingSteps += 1
    guard pending.total > 0 else { return }
    let isWorse = Regression.ofPairs.contains { regression in
      let comparison = Regression.Comparison(regression, pending, beside: good)
      let (ofPending, ofBaseline) = comparison.tallies
      return regression.isClear(ofPending, after: ofBaseline) && comparison.isLarge
    }
    if isWorse {
      let since = worseSince ?? milliseconds - min(milliseconds, CallSeriesSteps.milliseconds)
      worseSince = since
      let healthyMilliseconds: UInt64 = max(1, goodSteps) * CallSeriesSteps.milliseconds
      if milliseconds > since + Self.outlasting * healthyMilliseconds { learn(anew: true) }
    } else if isPendingDoubtful, pendingSteps < CallSeriesSteps.count {
      return
    } else {
      learn(anew: hadBadStart)
    }
    pending = AnswerCounts()
    pendingSteps = 0
  }

  /// Whether the first calls were worse than later ones, as after a cold start. Never true with long polls.
  private var hadBadStart: Bool {
    guard !usual.hasLongPolls, pending.successes > 0 else { return false }
    return good.successes == 0 || (goodSteps <= CallSeriesSteps.minute && Regression.slowness.isLikely(good, beside: pending))
  }

  private mutating func learn(anew: Bool) {
    if anew {
      good = AnswerCounts()
      goodSteps = 0
    }
    good.add(pending)
    goodSteps += pendingSteps
    worseSince = nil
    // Decay the old counts, unless too few calls would remain for a comparison.
    guard goodSteps >= 2 * CallSeriesSteps.count, good.total >= 2 * CallBaseline.enoughCalls else { return }
    goodSteps /= 2
    good.successes /= 2
    good.redirects /= 2
    good.rejections /= 2
    good.failures /= 2
    good.durations = DurationCounts(good.durations.counts.map { $0 / 2 })
  }
}

extension Regression {
  /// The regressions checked when the calls between a caller and a service are compared with their own baseline.
  static let ofPairs: [Regression] = [.lostSuccesses, .slowness]

  /// Requires a larger difference, since two periods naturally differ more than two versions serving side by side.
  func isClear(_ now: Tally, after before: Tally) -> Bool {
    isClear(now, beside: before) && now.share - before.share >= Self.tolerance
  }
}
