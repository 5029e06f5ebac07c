/// The evaluation of a candidate so far, with the reason.
struct Verdict: Hashable, Sendable {
  enum Decision: Hashable, Sendable {
    case goOn, takeBack
    /// There is too little to judge by.
    case wait
    /// The candidate seems worse, but not clearly enough for a rollback.
    case object
  }

  var decision: Decision
  /// A clause with no initial capital and no full stop: `212 of 212 requests failed on v2, 0 of 1900 on v1`.
  var sentence: String

  init(_ decision: Decision, _ sentence: String) {
    self.decision = decision
    self.sentence = sentence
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
    // A single peer has the same counts as the whole service, so do not report it twice.
    let peer = doubted.isEmpty || peers.count > 1 ? peers.objection(plan, place, otherPlace) : nil
    let reasons = [loss, peer, slowness].compactMap(\.self).joined(separator: "; ")
    if verdict.decision != .takeBack, !reasons.isEmpty {
      verdict = regressions.reasonToTakeBack == nil ? Verdict(.object, "inconclusive: \(reasons)") : Verdict(.takeBack, reasons)
    }
    // Do not promote a failing candidate just because the baseline fails as often or has no endpoint.
    if verdict.decision == .goOn, failures.candidate.failures > failures.candidate.requests / 2 {
      verdict = Verdict(.wait, "most requests fail: \(verdict.sentence)")
    }
    verdict.sentence += regressions.candidate.latency(place, beside: regressions.baseline, otherPlace)
    return verdict
  }

  /// The verdict for the metric with the stronger evidence against the candidate.
  private func verdictOfLimits(at weight: Int, _ plan: ReleasePlan, _ names: (baseline: String, candidate: String)) -> Verdict {
    let needed = plan.requestsNeeded(at: weight)
    guard let limit = plan.slowAfter, slowness.doubt > failures.doubt else { return failures.verdict(needing: needed, names) }
    return slowness.verdict(needing: needed, names, failed: "took more than \(Int(limit / .milliseconds(1))) ms")
  }
}
