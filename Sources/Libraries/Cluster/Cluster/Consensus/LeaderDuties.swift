import Consensus
import Networking
import Primitives

/// Paces the work that only the Raft leader does: announcing the log's head, and listing the candidates for roles. Confined to the
/// control loop.
final class LeaderDuties {
  private let loop: EventLoop
  private let announcements: Throttle
  private let candidateUpdates: Throttle
  /// The Raft term in which this node is leader, as last reported to role assignment. Nil while it is not the leader.
  private(set) var term: Term?
  /// The members that had caught up when the candidates were last listed.
  var caughtUp: Set<NodeName> = []
  /// The live members without a registry entry here, and since when they have lacked one.
  private var entryMissingSince: [NodeName: Instant] = [:]

  init(on loop: EventLoop) {
    self.loop = loop
    announcements = Throttle(on: loop)
    candidateUpdates = Throttle(on: loop)
  }

  /// Notes the term in which this node leads now, and returns the one before.
  func change(to new: Term?) -> Term? { exchange(&term, with: new) }

  func announce(by observer: ObserverDriver, gap: Duration) { announcements.run(gap: gap) { observer.announce() } }

  func updateCandidates(gap: Duration, after delay: Duration, _ update: @escaping () -> Void) {
    candidateUpdates.run(gap: gap, after: delay, update)
  }

  /// The trust bundle version that each live member reports. Members that have long had no registry entry are skipped, because
  /// they carry no mesh traffic in which certificates could be refused.
  ///
  /// - Parameter timedOut: is called when a member has lacked its entry for long enough to change the result.
  func bundleVersions(of live: Set<NodeName>, known: [NodeName: UInt64], timedOut: @escaping () -> Void) -> [UInt64] {
    let now = EventLoop.monotonicNow()
    entryMissingSince = entryMissingSince.filter { known[$0.key] == nil && live.contains($0.key) }
    return live.compactMap { name in
      if let version = known[name] { return version }
      let since = entryMissingSince[name] ?? now
      if entryMissingSince[name] == nil {
        entryMissingSince[name] = now
        loop.schedule(after: ClusterLimits.entryTimeout + .milliseconds(10), timedOut)
      }
      return now - since < ClusterLimits.entryTimeout ? 0 : nil
    }
  }
}
