/// What the judge makes of a candidate so far, and why.
public struct Verdict: Hashable, Sendable {
  public enum Decision: Hashable, Sendable {
    case goOn, wait, takeBack
  }

  /// The names of the two sides and of a failure, for the sentence.
  public struct Words: Sendable {
    var candidate: String
    var baseline: String
    var failed: String

    /// For example `v2`, `v1` and `took more than 500 ms`.
    public init(candidate: String, baseline: String, failed: String = "failed") {
      self.candidate = candidate
      self.baseline = baseline
      self.failed = failed
    }
  }

  public var decision: Decision
  /// Without a capital and a full stop: `212 of 212 requests failed on v2, 0 of 1900 on v1`.
  public var sentence: String

  public init(_ decision: Decision, _ sentence: String) {
    self.decision = decision
    self.sentence = sentence
  }
}

extension Judge {
  /// - Parameter needed: the requests that the candidate must have had before it may go on.
  public func verdict(needing needed: UInt64, _ words: Verdict.Words) -> Verdict {
    let counts =
      "\(candidate.failedText) requests \(words.failed) on \(words.candidate), \(baseline.failedText) on \(words.baseline)"
    if doubt >= Self.takeBackDoubt { return Verdict(.takeBack, counts) }
    if doubt >= Self.stepDoubtMax { return Verdict(.wait, "inconclusive: \(counts)") }
    if candidate.requests < needed { return Verdict(.wait, "\(candidate.requests) of \(needed) requests") }
    return Verdict(.goOn, counts)
  }
}

extension ReleaseJudges {
  func verdict(at weight: Int, _ plan: ReleasePlan, _ names: (baseline: String, candidate: String)) -> Verdict {
    let place = "on \(names.candidate)"
    let otherPlace = "on \(names.baseline)"
    var verdict = verdictOfLimits(at: weight, plan, names)
    func counts(_ kind: Regression) -> String {
      kind.sentence(regressions.candidate, place, beside: regressions.baseline, otherPlace)
    }
    let doubted = regressions.reasonsToWait(at: weight, plan)
    let slowness = doubted.last(where: \.isAboutTime).map { "\(counts($0)); if that is expected, give it a --max-duration" }
    let loss = (regressions.reasonToTakeBack ?? doubted.first { !$0.isAboutTime }).map(counts)
    // The only caller has the counts of the whole.
    let peer = doubted.isEmpty || peers.count > 1 ? peers.objection(plan, place, otherPlace) : nil
    let reasons = [loss, peer, slowness].compactMap(\.self).joined(separator: "; ")
    if verdict.decision != .takeBack, !reasons.isEmpty {
      verdict = regressions.reasonToTakeBack == nil ? Verdict(.wait, "inconclusive: \(reasons)") : Verdict(.takeBack, reasons)
    }
    // A baseline that fails as much, or has no endpoint, is no reason to promote.
    if verdict.decision == .goOn, failures.candidate.failures > failures.candidate.requests / 2 {
      verdict = Verdict(.wait, "most requests fail: \(verdict.sentence)")
    }
    verdict.sentence += regressions.candidate.latency(place, beside: regressions.baseline, otherPlace)
    return verdict
  }

  /// Of the metric with the greater doubt.
  private func verdictOfLimits(at weight: Int, _ plan: ReleasePlan, _ names: (baseline: String, candidate: String)) -> Verdict {
    var words = Verdict.Words(candidate: names.candidate, baseline: names.baseline)
    let needed = plan.requestsNeeded(at: weight)
    guard let limit = plan.slowAfter, slowness.doubt > failures.doubt else { return failures.verdict(needing: needed, words) }
    words.failed = "took more than \(Int(limit / .milliseconds(1))) ms"
    return slowness.verdict(needing: needed, words)
  }
}
