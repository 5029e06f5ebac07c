import Primitives

/// The sequential tests of a release for each `Regression`, over all calls to the service.
public struct RegressionJudges: Hashable, Sendable, Codable {
  private var errors = Judge()
  private var lostSuccesses = Judge()
  private var slowness = Judge()
  /// The same test without the steps in which most calls were slow. A warm-up has only such steps, so this judge's sums can hold
  /// a release to the end.
  private var slownessWhenWarm = Judge()
  /// The candidate's response counts, summed over all time steps so far.
  public private(set) var candidate = AnswerCounts()
  public private(set) var baseline = AnswerCounts()

  /// - Parameter failures: the release's judge of failures, whose counts so far are taken over.
  init(failures: Judge = Judge()) {
    candidate.failures = failures.candidate.failures
    baseline.failures = failures.baseline.failures
  }

  mutating func observe(candidate: AnswerCounts, baseline: AnswerCounts, failureLimit: Double) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    func observe(_ judge: inout Judge, _ tallies: (worse: Tally, better: Tally), margin: Double) {
      guard tallies.better.requests > 0 else { return }
      // The tolerance for any kind of regression is at least the fraction of calls that may fail.
      judge.observe(candidate: tallies.worse, baseline: tallies.better, limit: max(failureLimit, margin))
    }
    let ofErrors = Regression.Comparison(.errors, candidate, beside: baseline)
    observe(&errors, ofErrors.tallies, margin: ofErrors.margin)
    let ofSuccesses = Regression.Comparison(.lostSuccesses, candidate, beside: baseline)
    observe(&lostSuccesses, ofSuccesses.tallies, margin: ofSuccesses.margin)
    let gap = LatencyGap(of: self.candidate, beside: self.baseline)
    let slow: (worse: Tally, better: Tally) = gap.tallies(candidate, baseline)
    observe(&slowness, slow, margin: gap.margin)
    if slow.worse.share <= HealthRules.majority { observe(&slownessWhenWarm, slow, margin: gap.margin) }
    // Either the warm-up is over, or only a minority is slow, which `slownessWhenWarm` detects.
    if slow.worse.requests > 0, !candidate.isTwiceAsSlow(as: baseline) { slowness.acquit() }
  }

  /// The strongest evidence of any regression. Slowness is capped below the evidence that a rollback needs.
  var doubt: Double {
    max(errors.doubt, lostSuccesses.doubt, min(max(slowness.doubt, slownessWhenWarm.doubt), Tally.notableEvidence))
  }

  /// A rollback also needs a clear difference, so that these extra tests do not reject more good releases.
  var reasonToTakeBack: Regression? {
    [(Regression.errors, errors), (.lostSuccesses, lostSuccesses)].first { kind, judge in
      judge.doubt >= Tally.clearEvidence && kind.isClear(candidate, beside: baseline)
    }?.0
  }

  func reasonsToWait(at weight: Int, _ plan: ReleasePlan) -> [Regression] {
    let isLast: Bool = !plan.weights.contains { $0 > weight }
    func objects(_ judge: Judge, margin: Double) -> Bool {
      // A regression that the old version never showed must be within the limit at the last weight, even after a few good steps.
      let isNew: Bool = judge.baseline.failures == 0 && judge.candidate.share > max(margin, plan.failureLimit)
      return judge.doubt >= Tally.weakEvidence || (isLast && isNew)
    }
    return Regression.allCases.filter(plan.compares).filter { kind in
      switch kind {
      case .errors: return objects(errors, margin: kind.margin)
      case .lostSuccesses: return objects(lostSuccesses, margin: kind.margin)
      case .slowness:
        let comparison = Regression.Comparison(kind, candidate, beside: baseline)
        let isMostlySlow: Bool = candidate.isTwiceAsSlow(as: baseline) && comparison.isLikely()
        return slowness.doubt >= Tally.weakEvidence || (isLast && isMostlySlow)
          || objects(slownessWhenWarm, margin: comparison.margin)
      }
    }
  }

  func encode(to writer: inout ByteWriter) {
    for side in [candidate, baseline] { side.encode(to: &writer) }
    for judge in [errors, slownessWhenWarm, lostSuccesses, slowness] { judge.encode(to: &writer) }
  }

  init(from reader: inout ByteReader, failures: Judge) throws(ByteError) {
    candidate = try AnswerCounts(from: &reader, failures: failures.candidate.failures)
    baseline = try AnswerCounts(from: &reader, failures: failures.baseline.failures)
    errors = try Judge(from: &reader)
    slownessWhenWarm = try Judge(from: &reader)
    lostSuccesses = try Judge(from: &reader)
    slowness = try Judge(from: &reader)
  }
}
