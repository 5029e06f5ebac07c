import Primitives

/// Detects from large Raft messages that the leader is bringing this node up to date, so that the node need not pull entries too.
struct CatchUpWatch {
  private var until: Instant = .zero

  mutating func noteLargeMessage(at now: Instant) { until = now + ClusterLimits.catchUpPause }

  func isUnderWay(at now: Instant) -> Bool { now < until }
}
