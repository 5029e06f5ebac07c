import Primitives

/// Applies a peer's reachability to one connection, and reports late responses as evidence for it.
///
/// A PING tells a slow application from a silent node. A connection that answers is never given up, whatever is said of its peer.
public struct ConnectionReach: Sendable {
  public struct Verdict: Sendable {
    public var sendsPing: Bool = false
    /// The peer's answer is late.
    public var isLate: Bool = false
    public var reach: Reach = .reached
    /// The time until the next check.
    public var again: Duration?
  }

  private let shortestInterval: Duration
  private var calledAt: Instant
  /// When the SYN or the PING was sent that has had no answer.
  private var askedAt: Instant?
  private var isCheckNear: Bool = true
  private var checkDueAt: Instant?

  /// - Parameter toleratesPings: false for a workload's own Envoy or gRPC server, which may take many pings for an attack.
  public init(connectingAt now: Instant, toleratesPings: Bool) {
    shortestInterval = toleratesPings ? ReachLimits.pingInterval.lowerBound : ReachLimits.pingInterval.upperBound
    calledAt = now
    askedAt = now
  }

  @inline(__always) public mutating func hear() { askedAt = nil }

  /// Records that a request is waiting. Returns the delay until the next check if that must be brought forward.
  @inline(__always) public mutating func noteCall(at now: Instant) -> Duration? {
    calledAt = now
    return exchange(&isCheckNear, with: true) ? nil : shortestInterval
  }

  /// Restarts the response timer. The caller must send a PING.
  public mutating func ask(at now: Instant) { askedAt = now }

  public mutating func check(
    at now: Instant, heardAt: Instant, peer: Reach, isAwaited: Bool, roundTrip: () -> Duration
  ) -> Verdict {
    var verdict = Verdict()
    defer {
      isCheckNear = verdict.again.map { $0 <= shortestInterval } ?? false
      checkDueAt = verdict.again.map { now + $0 }
    }
    // Time during which this node itself was stalled does not count against the peer.
    if let checkDueAt, now > checkDueAt { askedAt = askedAt.map { min(now, $0 + (now - checkDueAt)) } }
    guard isAwaited else { return verdict }
    guard let askedAt else {
      let interval = min(max(heardAt - calledAt, shortestInterval), ReachLimits.pingInterval.upperBound)
      verdict.sendsPing = now - heardAt >= interval
      verdict.again = verdict.sendsPing ? ReachLimits.probeInterval : interval - (now - heardAt)
      if verdict.sendsPing { ask(at: now) }
      return verdict
    }
    let overdue = now - askedAt - roundTrip()
    verdict.isLate = overdue >= ReachLimits.probeInterval
    verdict.again = min(max(overdue / 4, ReachLimits.probeInterval), ReachLimits.awaitedProbeInterval)
    if overdue >= (peer == .lost ? ReachLimits.proofIfLost : ReachLimits.lostAfter) {
      verdict.reach = .lost
    } else if overdue >= (peer == .reached ? ReachLimits.stalledAfter : ReachLimits.proofIfSilent) {
      verdict.reach = .silent
    }
    return verdict
  }
}
