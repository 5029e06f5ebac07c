import Primitives

/// When a document is asked for again (SPIFFE Federation 4.1, 6.2).
///
/// Pauses vary, so that a cluster's nodes, which learn of a document at the same moment, do not come together for ever.
struct RefreshSchedule: Hashable, Sendable {
  private var backoff = FetchLimits.backoff

  /// The pause after a response: the wanted interval, within bounds, or up to a tenth less.
  mutating func pauseAfterAnswer(_ wanted: Duration, _ generator: inout SeededGenerator) -> Duration {
    backoff.reset()
    let interval = min(max(wanted, FetchLimits.intervals.lowerBound), FetchLimits.intervals.upperBound)
    return generator.duration(in: interval * 9 / 10...interval)
  }

  mutating func pauseAfterFailure(_ generator: inout SeededGenerator) -> Duration { generator.jittered(backoff.next()) }
}
