import Inspection

/// The calls of one pair, summed over nodes or steps.
struct PairCalls: Sendable {
  typealias ByPair = [TrialPair: PairCalls]

  /// Its failures include the refusals.
  var tally: Tally = .init()
  /// Nil where no node has told any.
  private(set) var answers: AnswerCounts?
  /// Its failures are the calls that a timeout has cut.
  private(set) var cuts: Tally = .init()

  /// Without what `tally` has as failed, but with the callers that have given up.
  var remainingAnswers: AnswerCounts? {
    guard var rest = answers else { return nil }
    rest.failures -= min(rest.failures, tally.failures)
    return rest
  }

  mutating func add(_ count: TrialAnswer.Count) {
    tally.add(count.tally)
    cuts.add(Tally(requests: count.tally.requests, failures: UInt64(count.cuts ?? 0)))
    guard var sum = count.answers else { return }
    sum.failures = max(sum.failures, count.tally.failures)
    if let answers { sum.add(answers) }
    answers = sum
  }
}

extension PairCalls.ByPair {
  /// Requests that reach no destination always fail, on every node. So they are judged as a share of all that their caller sends.
  var spread: Self {
    var all = self
    for (pair, calls) in self where pair.side != .received && pair.called != TrialPair.nowhere {
      all[pair.countingEnd, default: PairCalls()].tally.requests &+= calls.tally.requests
    }
    return all
  }
}

extension [TrialAnswer.Count] {
  var byPair: PairCalls.ByPair { reduce(into: [:]) { $0[$1.pair, default: PairCalls()].add($1) } }

  func byPair(of tally: (TrialAnswer.Count) -> Tally) -> PairCalls.ByPair {
    reduce(into: [:]) { $0[$1.pair, default: PairCalls()].tally.add(tally($1)) }
  }
}
