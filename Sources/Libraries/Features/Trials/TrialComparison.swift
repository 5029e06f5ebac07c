import Inspection
import Telemetry

/// Compares the responses on the trial nodes that are no failures with those of the other nodes, or of their own past. It also
/// knows which pairs have not been tried.
struct TrialComparison: Sendable {
  private typealias Answers = [TrialPair: AnswerCounts]

  private let scope: TrialScope
  private let past: Answers
  private let expected: [TrialPair]
  private var own: [TrialPair: TriedCalls] = [:]
  private var others: Answers = [:]
  /// The calls of the scope that a timeout has cut: on the trial nodes, and before or beside them.
  private var cuts: (own: TrialEvidence.Tallies, usual: TrialEvidence.Tallies) = ([:], [:])
  /// Pairs with any request, also a failed one.
  private var seen: Set<TrialPair> = []
  /// Pairs that were active as the trial began: the first step may count their requests from before it.
  private var straddling: Set<TrialPair>

  /// - Parameter past: of the trial nodes.
  init(of trial: Trial, past: [TrialAnswer.Count]) {
    scope = trial.scope
    self.past = past.answers()
    straddling = Set(past.filter { $0.pace ?? 0 > 0 }.map(\.pair))
    expected = Set(past.filter { trial.scope.contains($0.pair) && $0.hasToBeTried }.map(\.pair) + trial.uncovered).sorted()
    cuts.usual = adding(past, to: [:])
  }

  private func adding(_ counts: [TrialAnswer.Count], to cuts: TrialEvidence.Tallies) -> TrialEvidence.Tallies {
    counts.reduce(into: cuts) { sums, count in
      guard scope.contains(count.pair), sums.hasRoom(for: count.pair) else { return }
      sums[count.pair, default: Tally()].add(Tally(requests: count.tally.requests, failures: UInt64(count.cuts ?? 0)))
    }
  }

  mutating func observe(trialNodes: [TrialAnswer.Count], others: [TrialAnswer.Count]) {
    for (pair, answers) in others.answers() where scope.contains(pair) && self.others.hasRoom(for: pair) {
      self.others[pair, default: AnswerCounts()].add(answers)
    }
    // The baseline keeps its failures, so that those which have become 4xx are no loss.
    for (pair, answers) in trialNodes.answers(withFailures: false) where scope.contains(pair) && own.hasRoom(for: pair) {
      let usual = self.others[pair] ?? past[pair] ?? AnswerCounts()
      own[pair, default: TriedCalls()].add(step: answers, beside: usual)
    }
    cuts = (adding(trialNodes, to: cuts.own), adding(others, to: cuts.usual))
    let active = Set(trialNodes.filter { $0.tally.requests > 0 }.map(\.pair)).subtracting(exchange(&straddling, with: []))
    if seen.count < TrialLimits.judgedPairsMax { seen.formUnion(active) }
  }

  /// The first pair of the change whose responses have become worse: clearly, or at the end of the trial probably.
  func regression(on nodes: String, isAtEnd: Bool) -> String? {
    let former = Dictionary(grouping: expected.filter { past[$0] != nil }, by: \.countingEnd)
    for (pair, tried) in own.sorted(by: { $0.key < $1.key }) {
      let answers = tried.answers
      let baselines = baselines(of: pair, beside: hasGrown(pair, by: \.total) ? former[pair.countingEnd] ?? [] : [])
      // The steps were compared with the pair itself, which says nothing where it has taken over the calls of another.
      let isMoved = baselines.contains { $0.answers != others[pair] && $0.answers != past[pair] }
      // What the other nodes have, too, or what the pair had before, is not the change's doing.
      guard let first = baselines.first,
        let found = (isMoved ? Regression.allCases : tried.lasting).first(where: { kind in
          baselines.allSatisfy {
            isAtEnd ? kind.isLikely(answers, beside: $0.answers) : kind.isClear(answers, beside: $0.answers)
          }
        })
      else { continue }
      return "\(pair.text): \(found.sentence(answers, "on \(nodes)", beside: first.answers, first.place))"
    }
    return nil
  }

  /// Streams and sessions are few among the calls and last long, so one that is cut stands for many.
  func cutCalls(on nodes: String) -> String? {
    for (pair, tally) in cuts.own.sorted(by: { $0.key < $1.key }) where tally.failures > 0 {
      let usual = cuts.usual[pair] ?? Tally()
      guard usual.failures == 0 || tally.isClearlyWorse(than: usual, by: 0) else { continue }
      return "\(pair.text): a timeout has cut \(tally.failures) of its responses or connections on \(nodes), "
        + "and \(usual.failures) without the change"
    }
    return nil
  }

  /// The past is up to ten minutes long, so this errs towards no.
  private func hasGrown(_ pair: TrialPair, by count: (AnswerCounts) -> UInt64) -> Bool {
    (own[pair].map { count($0.answers) } ?? 0) / 2 >= max(1, past[pair].map(count) ?? 0)
  }

  /// - Parameter siblings: pairs whose calls may have become this one's, as a whole or in part.
  private func baselines(of pair: TrialPair, beside siblings: [TrialPair]) -> [(answers: AnswerCounts, place: String)] {
    let isNew = past[pair]?.total ?? 0 == 0 && others[pair]?.total ?? 0 == 0
    let ceased = siblings.filter { !seen.contains($0) }
    if case let former = isNew && ceased.isEmpty ? siblings : ceased, let first = former.first {
      let all = former.reduce(into: AnswerCounts()) { $0.add(past[$1] ?? AnswerCounts()) }
      return [(all, "of \(first.text) before the trial")]
    }
    let theirs = others[pair].flatMap { $0.total > (own[pair]?.answers.total ?? 0) / 4 ? ($0, "on the other nodes") : nil }
    let before = past[pair].flatMap {
      $0.total >= TrialLimits.requestsMin || theirs == nil ? ($0, "there before the trial") : nil
    }
    return [theirs, before].compactMap(\.self)
  }

  /// Pairs that the change concerns and that have had no request on the trial nodes, unless their calls now succeed as another pair.
  ///
  /// - Parameter hasMoved: whether another pair has gained the pace that a pair had just before the trial.
  func untried(hasMoved: (TrialPair) -> Bool) -> [TrialPair] {
    let successors = own.keys.filter { hasGrown($0, by: \.successes) }
    let working = own.filter { $0.value.answers.successes > $0.value.answers.total / 2 }.keys
    let grown = Set(successors.map(\.countingEnd))
    let busy = Set(working.map(\.countingEnd))
    return expected.filter { pair in
      guard !seen.contains(pair) else { return false }
      return past[pair] == nil || !(grown.contains(pair.countingEnd) || busy.contains(pair.countingEnd) && hasMoved(pair))
    }
  }

  /// The latency of all pairs that the change concerns.
  func latency(on nodes: String, withDifferences: Bool = false) -> String {
    func sum(_ all: Answers) -> AnswerCounts {
      all.reduce(into: AnswerCounts()) { if scope.contains($1.key) { $0.add($1.value) } }
    }
    let theirs = sum(others)
    let (usual, place) = theirs.total > 0 ? (theirs, "on the other nodes") : (sum(past), "before")
    let all = sum(own.mapValues(\.answers))
    return all.latency("on \(nodes)", beside: usual, place)
      + (withDifferences ? all.differences("on \(nodes)", beside: usual, place) : "")
  }
}

extension Dictionary where Key == TrialPair {
  func hasRoom(for pair: TrialPair) -> Bool { count < TrialLimits.judgedPairsMax || self[pair] != nil }
}

extension TrialAnswer.Count {
  /// Calls that reach no service or never work are nothing that a change could break.
  var hasToBeTried: Bool {
    pair.called != TrialPair.nowhere && pair.called != .other
      && (answers.map { $0.successes > 0 } ?? (tally.requests > tally.failures))
  }
}
