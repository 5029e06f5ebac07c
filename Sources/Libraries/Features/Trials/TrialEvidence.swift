import Inspection

/// The judge's sums for each pair that the trial nodes have.
struct TrialEvidence: Sendable {
  typealias Tallies = [TrialPair: Tally]

  private struct Case: Sendable {
    var judge: Judge = .init()
    /// The steps in which the other nodes were the baseline.
    var others: Tally = .init()
    /// The part of a failure that the past has not yet been given.
    var owed: Double = 0
  }

  private let scope: TrialScope
  private let past: Tallies
  /// Just before the trial.
  private let latest: Tallies
  private(set) var silence: TrialSilence
  private var cases: [TrialPair: Case] = [:]
  /// Of the pairs that the change concerns.
  private(set) var candidate: Tally = .init()
  private(set) var baseline: Tally = .init()

  /// - Parameter past: of the trial nodes, before the trial.
  init(scope: TrialScope, past: [TrialAnswer.Count]) {
    self.scope = scope
    self.past = Self.spread(Self.sum(past))
    latest = Self.spread(Self.sum(past) { $0.latest ?? Tally() })
    silence = TrialSilence(scope: scope, past: past)
  }

  static func sum(_ counts: some Sequence<TrialAnswer.Count>, of tally: (TrialAnswer.Count) -> Tally = { $0.tally }) -> Tallies
  {
    counts.reduce(into: [:]) { $0[$1.pair, default: Tally()].add(tally($1)) }
  }

  /// Requests that reach no destination always fail, on every node. So they are judged as a share of all that their caller sends.
  private static func spread(_ tallies: Tallies) -> Tallies {
    var spread = tallies
    for (pair, tally) in tallies where pair.side != .received && pair.called != TrialPair.nowhere {
      spread[TrialPair(pair.side, from: pair.caller, to: TrialPair.nowhere), default: Tally()].requests &+= tally.requests
    }
    return spread
  }

  mutating func observe(trialNodes: Tallies, others: Tallies) {
    for (pair, tally) in trialNodes where scope.contains(pair) { candidate.add(tally) }
    for (pair, tally) in others where scope.contains(pair) { baseline.add(tally) }
    silence.observe(trialNodes: trialNodes, others: others)
    let others = Self.spread(others)
    for (pair, tally) in Self.spread(trialNodes) {
      guard cases.hasRoom(for: pair) else { continue }
      var known = cases[pair] ?? Case()
      let excused = excusedShare(of: pair)
      // Beside far fewer requests, not even a pair that fails wholly looks worse.
      if let theirs = others[pair], theirs.requests > tally.requests / 4 {
        known.others.add(theirs)
        known.judge.observe(candidate: tally, baseline: Self.raise(theirs, to: excused))
      } else {
        let expected = Self.step(of: past[pair] ?? Tally(), beside: tally, owed: &known.owed)
        known.judge.observe(candidate: tally, baseline: Self.raise(expected, to: excused))
      }
      cases[pair] = known
    }
  }

  /// The share of a pair that failed on the trial nodes just before the trial, and so is not the change's doing.
  private func excusedShare(of pair: TrialPair) -> Double {
    guard let before = latest[pair].flatMap({ $0.requests > 0 ? $0 : nil }) ?? past[pair], before.failures > 0,
      before.failures >= TrialLimits.excusingFailuresMin || !scope.contains(pair)
    else { return 0 }
    return before.share
  }

  private static func raise(_ baseline: Tally, to share: Double) -> Tally {
    let failures = UInt64((Double(min(baseline.requests, 1 << 50)) * share).rounded())
    return Tally(requests: baseline.requests, failures: max(baseline.failures, failures))
  }

  /// A call that loses its service is counted under another name, so a new pair need not be a new call.
  private func origin(of pair: TrialPair) -> String {
    guard let former = silence.predecessor(of: pair), let before = past[former] else {
      return "and none was counted under this name there before the trial"
    }
    return "in place of \(former.text), with \(before.failedText) there before the trial"
  }

  /// The past as one step of a baseline nine times as large. A pair without a past has to keep the limit alone.
  private static func step(of past: Tally, beside tally: Tally, owed: inout Double) -> Tally {
    let requests = 9 * min(max(tally.requests, tally.failures), 1 << 40)
    owed += Double(requests) * past.share
    let failures = owed.rounded(.down)
    owed -= failures
    return Tally(requests: requests, failures: UInt64(failures))
  }

  /// The pair with the highest doubt, where the judge has any objection.
  func worst(on nodes: String) -> (doubt: Double, sentence: String)? {
    worst(among: cases.filter { $0.value.judge.doubt >= Judge.stepDoubtMax }, on: nodes)
  }

  /// A pair of the change that may yet prove broken. Beside a baseline that fails, too, one or two bad steps are chance.
  func doubtedAtTheEnd(on nodes: String) -> String? {
    let doubted = cases.filter { pair, known in
      let judge = known.judge
      return scope.contains(pair) && judge.doubt >= Judge.stepDoubtMax
        && (judge.baseline.failures == 0 || judge.doubt > 2 * Judge.stepDoubtMax)
    }
    return worst(among: doubted, on: nodes)?.sentence
  }

  private func worst(among doubted: [TrialPair: Case], on nodes: String) -> (doubt: Double, sentence: String)? {
    let found = doubted.max { a, b in
      (a.value.judge.doubt, a.value.judge.candidate.failures, b.key) < (
        b.value.judge.doubt, b.value.judge.candidate.failures, a.key
      )
    }
    guard let (pair, known) = found else { return nil }
    let comparison =
      known.others.requests > 0
      ? "\(known.others.failedText) on the other nodes"
      : past[pair].map { "\($0.failedText) there before the trial" } ?? origin(of: pair)
    return (
      known.judge.doubt,
      "\(pair.text): \(known.judge.candidate.failedText) requests failed or were refused on \(nodes), \(comparison)"
    )
  }
}
