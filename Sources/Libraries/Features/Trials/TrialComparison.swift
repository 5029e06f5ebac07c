import Inspection
import Primitives
import Telemetry

/// Compares each pair's calls on the trial nodes with those of the other nodes, or with their own past. As in a release, a `Judge`
/// weighs the failures, and `Regression` all else.
struct TrialComparison: Sendable {
  /// The state of one caller-service pair on the trial nodes.
  private struct Case: Sendable {
    var judge = Judge()
    /// The other nodes' counts, summed over the steps in which they served as the baseline.
    var others = Tally()
    /// The fractional failure that is carried over to the next baseline step derived from history.
    var owed: Double = 0
    /// These two properties stay empty for pairs that the change does not affect.
    var calls = TriedCalls()
    var cuts = Tally()

    /// Scales the history to a baseline step with nine times the requests. Without history, the baseline has no failures.
    mutating func step(of past: Tally, beside tally: Tally) -> Tally {
      let requests = 9 * min(max(tally.requests, tally.failures), 1 << 40)
      owed += Double(requests) * past.share
      let failures = owed.rounded(.down)
      owed -= failures
      return Tally(requests: requests, failures: UInt64(failures))
    }
  }

  private let scope: TrialScope
  private let past: PairCalls.ByPair
  /// The calls of each caller-service pair just before the trial.
  private let latest: PairCalls.ByPair
  /// The affected pairs that have to get requests on the trial nodes before the change counts as tried.
  private let expected: [TrialPair]
  private var onTrialNodes: [TrialPair: Case] = [:]
  /// The affected pairs' calls on the other nodes during the trial.
  private var onOtherNodes: PairCalls.ByPair = [:]
  /// Pairs with any request, also a failed one.
  private var seen: Set<TrialPair> = []
  /// Pairs that were active as the trial began: the first step may count their requests from before it.
  private var straddling: Set<TrialPair>
  private(set) var silence: TrialSilence
  /// The totals of the pairs that the change affects.
  private(set) var candidate = Tally()
  private(set) var baseline = Tally()

  /// - Parameters:
  ///   - past: the trial nodes' counts from before the trial.
  ///   - uncovered: the affected pairs that have had calls only on other nodes.
  init(scope: TrialScope, past: [TrialAnswer.Count], uncovered: [TrialPair]) {
    self.scope = scope
    self.past = past.byPair.spread
    latest = past.byPair { $0.latest ?? Tally() }.spread
    silence = TrialSilence(scope: scope, past: past)
    straddling = Set(past.filter { ($0.pace ?? 0) > 0 }.map(\.pair))
    expected = Set(past.filter { scope.contains($0.pair) && $0.hasToBeTried }.map(\.pair) + uncovered).sorted()
  }

  mutating func observe(trialNodes: [TrialAnswer.Count], others otherNodes: [TrialAnswer.Count]) {
    for count in trialNodes where scope.contains(count.pair) { candidate.add(count.tally) }
    for count in otherNodes where scope.contains(count.pair) {
      baseline.add(count.tally)
      if onOtherNodes.hasRoom(for: count.pair) { onOtherNodes[count.pair, default: PairCalls()].add(count) }
    }
    let tried = trialNodes.byPair
    let compared = otherNodes.byPair
    silence.observe(trialNodes: tried, others: compared)
    let theirs = compared.spread
    for (pair, step) in tried.spread where onTrialNodes.hasRoom(for: pair) {
      observe(step, of: pair, beside: theirs[pair]?.tally ?? Tally())
    }
    let active = Set(trialNodes.filter { $0.tally.requests > 0 }.map(\.pair)).subtracting(straddling)
    straddling = []
    if seen.count < TrialLimits.judgedPairsMax { seen.formUnion(active) }
  }

  /// Judges one step of a pair against the other nodes or, if those had too few requests, against the pair's own history.
  private mutating func observe(_ step: PairCalls, of pair: TrialPair, beside theirs: Tally) {
    var state = onTrialNodes[pair] ?? Case()
    var usual = theirs
    if Self.isBaseline(theirs.requests, for: step.tally.requests) {
      state.others.add(theirs)
    } else {
      usual = state.step(of: past[pair]?.tally ?? Tally(), beside: step.tally)
    }
    let excused = Double(min(usual.requests, 1 << 50)) * excusedShare(of: pair)
    usual.failures = max(usual.failures, UInt64(excused.rounded()))
    state.judge.observe(candidate: step.tally, baseline: usual)
    if scope.contains(pair), let answers = step.remainingAnswers {
      // The baseline includes its failures, so that failures which turn into 4xx do not count as a regression.
      state.calls.add(step: answers, beside: onOtherNodes[pair]?.answers ?? past[pair]?.answers ?? AnswerCounts())
      state.cuts.add(step.cuts)
    }
    onTrialNodes[pair] = state
  }

  /// A baseline needs enough requests: against far fewer, even a pair that always fails does not look worse.
  private static func isBaseline(_ requests: UInt64, for tried: UInt64) -> Bool { requests > tried / 4 }

  // MARK: Failures

  /// The pair's failure rate on the trial nodes just before the trial, which is not blamed on the change.
  private func excusedShare(of pair: TrialPair) -> Double {
    let justBefore: Tally? = latest[pair].flatMap { $0.tally.requests > 0 ? $0.tally : nil }
    guard let beforeTrial = justBefore ?? past[pair]?.tally else { return 0 }
    // A few stray failures do not excuse a pair that the change affects.
    let isExcused: Bool = beforeTrial.failures >= TrialLimits.excusingFailuresMin || !scope.contains(pair)
    return isExcused ? beforeTrial.share : 0
  }

  /// Describes the pair with the strongest evidence of failure (`doubt`), if that reaches `least`.
  func failures(on nodes: String, doubted least: Double) -> String? {
    worst(among: onTrialNodes.filter { $0.value.judge.doubt >= least }, on: nodes)
  }

  /// Describes an affected pair that is still suspect. If the baseline also fails, one or two bad steps count as noise.
  func doubtedAtTheEnd(on nodes: String) -> String? {
    let doubted = onTrialNodes.filter { pair, state in
      let judge = state.judge
      return scope.contains(pair) && judge.doubt >= Tally.weakEvidence
        && (judge.baseline.failures == 0 || judge.doubt > Tally.notableEvidence)
    }
    return worst(among: doubted, on: nodes)
  }

  private func worst(among doubted: [TrialPair: Case], on nodes: String) -> String? {
    // The keys are crossed, so that the first pair in sort order wins a tie.
    let found = doubted.max { a, b in
      (a.value.judge.doubt, a.value.judge.candidate.failures, b.key) < (
        b.value.judge.doubt, b.value.judge.candidate.failures, a.key
      )
    }
    guard let (pair, state) = found else { return nil }
    let usual = state.others.requests > 0 ? "\(state.others.failedText) on the other nodes" : earlierFailures(of: pair)
    return "\(pair.text): \(state.judge.candidate.failedText) requests failed or were refused on \(nodes), \(usual)"
  }

  /// Describes pre-trial failures. A call that loses its service counts as a new pair, though the call is not new.
  private func earlierFailures(of pair: TrialPair) -> String {
    if let before = past[pair] { return "\(before.tally.failedText) there before the trial" }
    guard let former = silence.predecessor(of: pair), let before = past[former] else {
      return "and none was counted under this name there before the trial"
    }
    return "in place of \(former.text), with \(before.tally.failedText) there before the trial"
  }

  // MARK: Other differences

  /// Describes the first affected pair whose responses are clearly worse, or probably worse at the end of the trial.
  func regression(on nodes: String, isAtEnd: Bool) -> String? {
    let pairsByCountingEnd = Dictionary(grouping: expected.filter { past[$0]?.answers != nil }, by: \.countingEnd)
    for (pair, tried) in onTrialNodes.mapValues(\.calls).sorted(by: { $0.key < $1.key }) where tried.answers.total > 0 {
      let answers = tried.answers
      // A pair whose calls have grown may have taken over those of another pair that is counted at the same end.
      let siblings: [TrialPair] = hasGrown(pair, by: \.total) ? pairsByCountingEnd[pair.countingEnd] ?? [] : []
      let baselines = baselines(of: pair, beside: siblings)
      // Each step used the pair's own baseline, which is meaningless if the pair has taken over another pair's calls.
      let isMoved = baselines.contains { $0.answers != onOtherNodes[pair]?.answers && $0.answers != past[pair]?.answers }
      let candidates = isMoved ? Regression.allCases : tried.lasting
      // Blame the change only if the pair is worse than every baseline: the other nodes and its own history.
      guard let first = baselines.first,
        let found = candidates.first(where: { kind in
          baselines.allSatisfy {
            isAtEnd ? kind.isLikely(answers, beside: $0.answers) : kind.isClear(answers, beside: $0.answers)
          }
        })
      else { continue }
      return "\(pair.text): \(found.sentence(answers, "on \(nodes)", beside: first.answers, first.place))"
    }
    return nil
  }

  /// Describes calls aborted by a timeout. Streams and sessions are rare and long-lived, so even one is significant.
  func cutCalls(on nodes: String) -> String? {
    for (pair, tally) in onTrialNodes.mapValues(\.cuts).sorted(by: { $0.key < $1.key }) where tally.failures > 0 {
      var usual = past[pair]?.cuts ?? Tally()
      usual.add(onOtherNodes[pair]?.cuts ?? Tally())
      guard usual.failures == 0 || tally.evidence(beside: usual) >= Tally.clearEvidence else { continue }
      return "\(pair.text): a timeout has cut \(tally.failures) of its responses or connections on \(nodes), "
        + "and \(usual.failures) without the change"
    }
    return nil
  }

  /// Whether the count is at least twice that of the history, which spans up to ten minutes, so this errs towards false.
  private func hasGrown(_ pair: TrialPair, by count: (AnswerCounts) -> UInt64) -> Bool {
    let duringTrial: UInt64 = onTrialNodes[pair].map { count($0.calls.answers) } ?? 0
    let beforeTrial: UInt64 = past[pair]?.answers.map(count) ?? 0
    return duringTrial / 2 >= max(1, beforeTrial)
  }

  /// The counts with which a pair is compared, each with the words that say where they come from.
  ///
  /// A pair that has taken over other pairs' calls is compared with their history. Any other pair is compared with the other
  /// nodes if they had enough calls, and with its own history if that has enough calls or is all there is.
  ///
  /// - Parameter siblings: pairs whose calls may have become this one's, as a whole or in part.
  private func baselines(of pair: TrialPair, beside siblings: [TrialPair]) -> [(answers: AnswerCounts, place: String)] {
    let isNew = (past[pair]?.answers?.total ?? 0) == 0 && (onOtherNodes[pair]?.answers?.total ?? 0) == 0
    let ceased = siblings.filter { !seen.contains($0) }
    let former = isNew && ceased.isEmpty ? siblings : ceased
    if let first = former.first {
      let all = former.reduce(into: AnswerCounts()) { $0.add(past[$1]?.answers ?? AnswerCounts()) }
      return [(all, "of \(first.text) before the trial")]
    }
    let tried = onTrialNodes[pair]?.calls.answers.total ?? 0
    let theirs = onOtherNodes[pair]?.answers.flatMap {
      Self.isBaseline($0.total, for: tried) ? ($0, "on the other nodes") : nil
    }
    let before = past[pair]?.answers.flatMap {
      $0.total >= TrialLimits.requestsMin || theirs == nil ? ($0, "there before the trial") : nil
    }
    return [theirs, before].compactMap(\.self)
  }

  /// Pairs that the change concerns and that have had no request on the trial nodes, unless their calls now succeed as another pair.
  var untried: [TrialPair] {
    let successors = onTrialNodes.keys.filter { hasGrown($0, by: \.successes) }
    let working = onTrialNodes.filter { $0.value.calls.answers.successes > $0.value.calls.answers.total / 2 }.keys
    let endsWithMoreSuccesses = Set(successors.map(\.countingEnd))
    let endsThatMostlySucceed = Set(working.map(\.countingEnd))
    return expected.filter { pair in
      guard !seen.contains(pair) else { return false }
      if past[pair]?.answers == nil { return true }
      let succeedsAsAnother =
        endsWithMoreSuccesses.contains(pair.countingEnd)
        || (endsThatMostlySucceed.contains(pair.countingEnd) && silence.hasMoved(pair))
      return !succeedsAsAnother
    }
  }

  /// The latency of all pairs that the change concerns.
  func latency(on nodes: String, withDifferences: Bool = false) -> String {
    func sum(_ all: PairCalls.ByPair) -> AnswerCounts {
      all.reduce(into: AnswerCounts()) { if scope.contains($1.key), let answers = $1.value.answers { $0.add(answers) } }
    }
    let theirs = sum(onOtherNodes)
    let (usual, place) = theirs.total > 0 ? (theirs, "on the other nodes") : (sum(past), "before")
    let all = onTrialNodes.values.reduce(into: AnswerCounts()) { $0.add($1.calls.answers) }
    return all.latency("on \(nodes)", beside: usual, place)
      + (withDifferences ? all.differences("on \(nodes)", beside: usual, place) : "")
  }
}

extension Dictionary where Key == TrialPair {
  func hasRoom(for pair: TrialPair) -> Bool { count < TrialLimits.judgedPairsMax || self[pair] != nil }
}

extension TrialAnswer.Count {
  /// False for calls that reach no service or never succeed, since a change cannot break them.
  var hasToBeTried: Bool {
    pair.called != TrialPair.nowhere && pair.called != .other
      && (answers.map { $0.successes > 0 } ?? (tally.requests > tally.failures))
  }
}
