import Consensus
import Primitives

/// Detects from large Raft messages that the leader is bringing this node up to date, so that the node need not pull entries too.
struct CatchUpWatch {
  /// By how many the useless messages must outnumber the useful ones for this node to pull after all. Each broken link or new
  /// leader repeats one or two, but a leader that fills a slow link with copies may never finish.
  private static let repeatsMax: Int = 3

  private var until: Instant = .zero
  private var term: Term = .zero
  private var repeats: Int = 0

  mutating func noteLargeMessage(in term: Term, at now: Instant) {
    if term != self.term || now >= until + ClusterLimits.catchUpPause { repeats = 0 }
    self.term = term
    until = now + ClusterLimits.catchUpPause
  }

  /// Records whether the last large message contained anything new.
  mutating func noteOutcome(isRepeat: Bool) { repeats = isRepeat ? repeats + 1 : max(0, repeats - 1) }

  func isUnderWay(at now: Instant) -> Bool { now < until && repeats < Self.repeatsMax }
}
