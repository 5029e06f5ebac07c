import Inspection
import Primitives
import Telemetry

/// Compares the calls upstream and downstream of the affected calls with their own history, on all nodes.
///
/// A changed request does its harm wherever it goes, so no node is a baseline for these.
struct TrialChain: Sendable {
  private typealias Party = TrialPair.Party

  private let scope: TrialScope
  private let past: [TrialPair: AnswerCounts]
  /// The calls just before the trial. Every call that did not succeed counts as a failure.
  private let latest: PairCalls.ByPair
  private var calls: [TrialPair: TriedCalls] = [:]
  /// The caller-service pairs affected by the change that have had requests.
  private var changed: Set<TrialPair> = []

  /// - Parameter past: the counts from before the trial, of all nodes that take part.
  init(scope: TrialScope, past: [TrialAnswer.Count]) {
    self.scope = scope
    self.past = past.byPair.compactMapValues(\.answers)
    latest = past.byPair { count in
      guard let latest = count.latest, let successes = count.latestSuccesses else { return Tally() }
      return Tally(requests: latest.requests, failures: max(latest.failures, latest.requests - min(latest.requests, successes)))
    }
  }

  /// The services that the affected calls go to, as `namespace/name`.
  var changedServices: Set<String> { Set(changed.map(\.called.id)) }

  mutating func observe(_ step: [TrialAnswer.Count]) {
    for (pair, answers) in step.byPair.compactMapValues(\.answers) {
      if scope.contains(pair) {
        if changed.count < TrialLimits.judgedPairsMax { changed.insert(pair) }
      } else if let before = past[pair] {
        calls[pair, default: TriedCalls()].add(step: answers, beside: before)
      }
    }
  }

  /// Describes the first pair in the call chain whose success rate has dropped since the trial began.
  var regression: String? {
    let kind = Regression.lostSuccesses
    let worse = calls.filter { $0.value.lasting.contains(kind) }
    guard !worse.isEmpty else { return nil }
    let downstream = reach(from: \.caller, to: \.called)
    let upstream = reach(from: \.called, to: \.caller)
    // Skip the affected calls as counted at their other end, which adds no information.
    let judged = Set(changed.map { [$0.caller, $0.called] })
    for (pair, tried) in worse.sorted(by: { $0.key < $1.key }) where !judged.contains([pair.caller, pair.called]) {
      let isInChain: Bool = downstream.contains(pair.caller) || upstream.contains(pair.called)
      // The calls must be worse than their whole history, and also than the last seconds before the trial.
      guard isInChain, let usual = past[pair],
        kind.isLikely(tried.answers, beside: usual),
        kind.isLarge(tried.answers, beside: AnswerCounts(latest[pair]?.tally ?? Tally()))
      else { continue }
      return "\(pair.text): \(kind.sentence(tried.answers, "during the trial", beside: usual, "before it"))"
    }
    return nil
  }

  /// The parties that the changed calls lead to, in one direction.
  private func reach(from near: (TrialPair) -> Party, to far: (TrialPair) -> Party) -> Set<Party> {
    let pairs = Dictionary(grouping: calls.keys, by: near)
    var open = changed.map(far)
    var reached = Set(open)
    while let party = open.popLast() { open += (pairs[party] ?? []).map(far).filter { reached.insert($0).inserted } }
    return reached
  }
}
