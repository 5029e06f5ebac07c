import Consensus
import Primitives

/// Tells from the large messages of Raft whether the leader is bringing this node up to date, so that it need not pull.
struct CatchUpWatch {
  /// A broken link or a new leader repeats a message or two. A leader of 0.5.0 fills a slow link with copies, and may never finish.
  private static let repeatsMax: Int = 3

  private var until: Instant = .zero
  private var term: Term = .zero
  private var repeats: Int = 0

  mutating func noteLargeMessage(in term: Term, at now: Instant) {
    if term != self.term || now >= until + ClusterLimits.catchUpPause { repeats = 0 }
    self.term = term
    until = now + ClusterLimits.catchUpPause
  }

  /// The last large message has brought nothing new.
  mutating func noteRepeat() { repeats += 1 }

  func isUnderWay(at now: Instant) -> Bool { now < until && repeats < Self.repeatsMax }
}
