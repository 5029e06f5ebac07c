import Primitives

/// The sequential tests of a release for each `Regression`, over all calls to the service.
public struct RegressionJudges: Hashable, Sendable, Codable {
  private var judges: [Judge] = Regression.allCases.map { _ in Judge() }
  /// All steps so far.
  public private(set) var candidate: AnswerCounts = .init()
  public private(set) var baseline: AnswerCounts = .init()

  /// - Parameter failures: the judge that has counted them so far.
  init(failures: Judge = Judge()) {
    candidate.failures = failures.candidate.failures
    baseline.failures = failures.baseline.failures
  }

  mutating func observe(candidate: AnswerCounts, baseline: AnswerCounts, failureLimit: Double) {
    self.candidate.add(candidate)
    self.baseline.add(baseline)
    for (index, kind) in zip(judges.indices, Regression.allCases) {
      // One step has too few calls for the percentile of a tail.
      let bound = kind.slowMilliseconds(beside: kind == .slowTail ? self.baseline : baseline)
      let own = kind.tally(of: candidate, slowAbove: bound)
      let usual = kind.tally(of: baseline, slowAbove: bound)
      // A version that warms up has no slow tail. `slowness` holds it, and soon forgets.
      guard usual.requests > 0, kind != .slowTail || own.share <= Regression.slowness.margin else { continue }
      let limit = Self.limit(of: kind, failureLimit)
      // The judge looks for a share that has doubled. Where successes are the fewer, only they can differ so much.
      if kind == .lostSuccesses, self.baseline.successes < self.baseline.total / 2 {
        judges[index].observe(candidate: usual.inverse, baseline: own.inverse, limit: limit)
      } else {
        judges[index].observe(candidate: own, baseline: usual, limit: limit)
      }
      if kind.isAboutTime { judges[index].limitDoubt(to: kind == .slowness ? 2 * Judge.stepDoubtMax : Judge.takeBackDoubt) }
    }
  }

  /// A share that may fail may also be worse in any other way.
  private static func limit(of kind: Regression, _ failureLimit: Double) -> Double {
    max(failureLimit, min(kind.margin, Regression.tolerance))
  }

  var doubt: Double { judges.map(\.doubt).max() ?? 0 }

  /// Taking back needs a clear difference besides the doubt, so that these tests do not add to the good releases that are lost.
  var reasonToTakeBack: Regression? {
    zip(Regression.allCases, judges).first { kind, judge in
      !kind.isAboutTime && judge.doubt >= Judge.takeBackDoubt && kind.isClear(candidate, beside: baseline)
    }?.0
  }

  func reasonsToWait(at weight: Int, _ plan: ReleasePlan) -> [Regression] {
    let isLast = !plan.weights.contains { $0 > weight }
    return zip(Regression.allCases, judges).filter { kind, judge in
      // What the old version never did has to be within the limit in the end, even if a few good steps have ended the doubt.
      let isNew = judge.baseline.failures == 0 && judge.candidate.share > max(kind.margin, plan.failureLimit)
      return plan.compares(kind) && (judge.doubt >= Judge.stepDoubtMax || isLast && isNew)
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
