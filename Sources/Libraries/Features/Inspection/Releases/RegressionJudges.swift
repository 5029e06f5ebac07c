import Primitives

/// The sequential tests of a release for each `Regression`, over all calls to the service.
public struct RegressionJudges: Hashable, Sendable, Codable {
  private var judges: [Judge] = Regression.allCases.map { _ in Judge() }
  /// The candidate's response counts, summed over all time steps so far.
  public private(set) var candidate = AnswerCounts()
  public private(set) var baseline = AnswerCounts()

  /// - Parameter failures: the judge that has counted them so far.
  init(failures: Judge = Judge()) {
    candidate.failures = failures.candidate.failures
    baseline.failures = failures.baseline.failures
  }

  mutating func observe(candidate: AnswerCounts, baseline: AnswerCounts, failureLimit: Double) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    for (index, kind) in zip(judges.indices, Regression.allCases) {
      let bound = kind.slowMilliseconds(beside: self.baseline)
      let own = kind.tally(of: candidate, slowAbove: bound)
      let usual = kind.tally(of: baseline, slowAbove: bound)
      // Skip the tail-latency test if most calls are slow, as in a warm-up. `slowness` then briefly delays the release.
      guard usual.requests > 0, kind != .slowTail || own.share <= HealthRules.majority else { continue }
      // The tolerance for any kind of regression is at least the fraction of calls that may fail.
      judges[index].observe(candidate: own, baseline: usual, limit: max(failureLimit, min(kind.margin, Regression.tolerance)))
      if kind == .slowness, own.requests > 0, !candidate.isTwiceAsSlow(as: baseline) { judges[index].acquit() }
    }
  }

  var doubt: Double {
    zip(Regression.allCases, judges).map { min($1.doubt, $0.isAboutTime ? Tally.notableEvidence : .infinity) }.max() ?? 0
  }

  /// A rollback also needs a clear difference, so that these extra tests do not reject more good releases.
  var reasonToTakeBack: Regression? {
    zip(Regression.allCases, judges).first { kind, judge in
      !kind.isAboutTime && judge.doubt >= Tally.clearEvidence && kind.isClear(candidate, beside: baseline)
    }?.0
  }

  func reasonsToWait(at weight: Int, _ plan: ReleasePlan) -> [Regression] {
    let isLast = !plan.weights.contains { $0 > weight }
    return zip(Regression.allCases, judges).filter { kind, judge in
      // A regression that the old version never showed must be within the limit at the last weight, even after a few good steps.
      let isNew =
        kind == .slowness
        ? kind.isLikely(candidate, beside: baseline)
        : judge.baseline.failures == 0 && judge.candidate.share > max(kind.margin, plan.failureLimit)
      return plan.compares(kind) && (judge.doubt >= Tally.weakEvidence || isLast && isNew)
    }.map(\.0)
  }

  func encode(to writer: inout ByteWriter) {
    for side in [candidate, baseline] { side.encode(to: &writer) }
    for judge in judges { judge.encode(to: &writer) }
  }

  init(from reader: inout ByteReader, failures: Judge) throws(ByteError) {
    candidate = try AnswerCounts(from: &reader, failures: failures.candidate.failures)
    baseline = try AnswerCounts(from: &reader, failures: failures.baseline.failures)
    for index in judges.indices { judges[index] = try Judge(from: &reader) }
  }
}
