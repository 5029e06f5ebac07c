import Inspection
import Telemetry

/// Compares the responses on the trial nodes that are no failures with those of the other nodes, or of their own past. It also
/// knows which pairs have not been tried.
struct TrialComparison: Sendable {
  private typealias Answers = [TrialPair: AnswerCounts]

  private let scope: TrialScope
  private let past: Answers
  private let expected: [TrialPair]
  private var own: Answers = [:]
  private var others: Answers = [:]
  /// Pairs with any request, also a failed one.
  private var seen: Set<TrialPair> = []
  /// Pairs that were active as the trial began: the first step may count their requests from before it.
  private var straddling: Set<TrialPair>

  /// - Parameter past: of the trial nodes.
  init(of trial: Trial, past: [TrialAnswer.Count]) {
    scope = trial.scope
    var answers: Answers = [:]
    Self.add(past, to: &answers)
    self.past = answers
    straddling = Set(past.filter { $0.pace ?? 0 > 0 }.map(\.pair))
    expected = Set(past.filter { trial.scope.contains($0.pair) && $0.hasToBeTried }.map(\.pair) + trial.uncovered).sorted()
  }

  private static func add(_ counts: [TrialAnswer.Count], to answers: inout Answers) {
    for count in counts where answers[count.pair] != nil || answers.count < 4 * TrialLimits.pairsMax {
      if let more = count.answers { answers[count.pair, default: AnswerCounts()].add(more) }
    }
  }

  mutating func observe(trialNodes: [TrialAnswer.Count], others: [TrialAnswer.Count]) {
    Self.add(trialNodes, to: &own)
    Self.add(others, to: &self.others)
    let active = Set(trialNodes.filter { $0.tally.requests > 0 }.map(\.pair)).subtracting(exchange(&straddling, with: []))
    if seen.count < 4 * TrialLimits.pairsMax { seen.formUnion(active) }
  }

  /// The first pair of the change whose responses have clearly become worse.
  func regression(on nodes: String) -> String? {
    let former = Dictionary(grouping: expected.filter { past[$0] != nil }, by: \.countingEnd)
    for (pair, answers) in own.sorted(by: { $0.key < $1.key }) where scope.contains(pair) {
      let baselines = baselines(of: pair, beside: hasGrown(pair, by: \.total) ? former[pair.countingEnd] ?? [] : [])
      // What the other nodes have, too, or what the pair had before, is not the change's doing.
      guard let first = baselines.first,
        let found = Regression.allCases.first(where: { kind in
          baselines.allSatisfy { kind.isClear(answers, beside: $0.answers) }
        })
      else { continue }
      return "\(pair.text): \(found.sentence(answers, "on \(nodes)", beside: first.answers, first.place))"
    }
    return nil
  }

  /// The past is up to ten minutes long, so this errs towards no.
  private func hasGrown(_ pair: TrialPair, by count: (AnswerCounts) -> UInt64) -> Bool {
    (own[pair].map(count) ?? 0) / 2 >= max(1, past[pair].map(count) ?? 0)
  }

  /// - Parameter siblings: pairs whose calls may have become this one's, as a whole or in part.
  private func baselines(of pair: TrialPair, beside siblings: [TrialPair]) -> [(answers: AnswerCounts, place: String)] {
    let isNew = past[pair]?.total ?? 0 == 0 && others[pair]?.total ?? 0 == 0
    let ceased = siblings.filter { !seen.contains($0) }
    if case let former = isNew && ceased.isEmpty ? siblings : ceased, let first = former.first {
      let all = former.reduce(into: AnswerCounts()) { $0.add(past[$1] ?? AnswerCounts()) }
      return [(all, "of \(first.text) before the trial")]
    }
    let theirs = others[pair].flatMap { $0.total > (own[pair]?.total ?? 0) / 4 ? ($0, "on the other nodes") : nil }
    let before = past[pair].flatMap {
      $0.total >= TrialLimits.requestsMin || theirs == nil ? ($0, "there before the trial") : nil
    }
    return [theirs, before].compactMap(\.self)
  }

  /// Pairs that the change concerns and that have had no request on the trial nodes, unless their calls now succeed as another pair.
  ///
  /// - Parameter hasMoved: whether another pair has gained the pace that a pair had just before the trial.
  func untried(hasMoved: (TrialPair) -> Bool) -> [TrialPair] {
    let successors = own.keys.filter { scope.contains($0) && hasGrown($0, by: \.successes) }
    let working = own.filter { scope.contains($0.key) && $0.value.successes > $0.value.total / 2 }.keys
    let grown = Set(successors.map(\.countingEnd))
    let busy = Set(working.map(\.countingEnd))
    return expected.filter { pair in
      guard !seen.contains(pair) else { return false }
      return past[pair] == nil || !(grown.contains(pair.countingEnd) || busy.contains(pair.countingEnd) && hasMoved(pair))
    }
  }

  /// Of all pairs that the change concerns.
  func latency(on nodes: String) -> String {
    func sum(_ all: Answers) -> AnswerCounts {
      all.reduce(into: AnswerCounts()) { if scope.contains($1.key) { $0.add($1.value) } }
    }
    let theirs = sum(others)
    return sum(own).latency(
      "on \(nodes)", beside: theirs.total > 0 ? theirs : sum(past), theirs.total > 0 ? "on the other nodes" : "before")
  }
}

extension TrialAnswer.Count {
  /// Calls that reach no service or never work are nothing that a change could break.
  var hasToBeTried: Bool {
    pair.called != TrialPair.nowhere && pair.called != .other
      && (answers.map { $0.successes > 0 } ?? (tally.requests > tally.failures))
  }
}
