import Inspection

/// The calls of one caller-service pair, summed over nodes or time steps.
struct PairCalls: Sendable {
  typealias ByPair = [TrialPair: PairCalls]

  /// The request and failure counts. Refusals count as failures.
  var tally = Tally()
  /// Nil if no node has reported response counts.
  private(set) var answers: AnswerCounts?
  /// A tally in which the failures are the calls aborted by a timeout.
  private(set) var cuts = Tally()

  /// The response counts without the failures in `tally`, but including calls that the caller abandoned.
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
  /// Unrouted requests always fail on every node, so this counts them as a fraction of all their caller's requests.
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
