import Primitives

/// Whether this node gets through to the proxy of another.
public enum Reach: Sendable, Comparable {
  case reached
  /// The peer is unresponsive. Requests go to other endpoints if possible, and otherwise wait.
  case silent
  /// The silence has lasted so long that calls stop waiting.
  case lost
}

/// Decides whether one peer is reachable. A late response on a connection raises a suspicion (`doubt`), which probes resolve.
///
/// A probe is a new TCP connection. Several of them lose their packets independently, whereas one connection backs off.
public struct PeerReachability: Sendable {
  public enum Input: Sendable {
    /// The peer's response is overdue on a connection with this round-trip time.
    case doubt(roundTrip: Duration)
    /// A connection that reported an overdue response has received data.
    case traffic
    case probeAnswered(roundTrip: Duration)
    case probeRefused
    /// Gossip says whether the peer runs, and whether it has restarted since it fell silent.
    case gossip(isLive: Bool, isNewProcess: Bool)
    case tick
  }

  public private(set) var reach: Reach = .reached
  /// When the peer was first suspected or became unresponsive.
  public private(set) var silentSince: Instant?
  /// The end of the latest outage.
  public private(set) var returnedAt: Instant?
  public private(set) var isLive: Bool = true
  private var roundTrip: Duration = .zero
  private var unansweredProbes: Int = 0
  private var lastProbe: Instant?
  private var nextProbe: Instant?

  public init() {}

  /// When to feed `tick` next.
  public var nextDeadline: Instant? {
    guard reach == .silent, let silentSince else { return nextProbe }
    return min(nextProbe ?? .distantFuture, silentSince + ReachLimits.lostAfter)
  }

  /// Returns whether to send a probe now.
  public mutating func handle(_ input: Input, at now: Instant) -> Bool {
    switch input {
    case .doubt(let measured):
      if measured > .zero { roundTrip = measured }
      if reach == .reached, silentSince != nil { break }
      silentSince = silentSince ?? now
      nextProbe = lastProbe.map { $0 + ReachLimits.awaitedProbeInterval } ?? now
    case .traffic: if reach == .reached { recover(at: now) }
    case .probeAnswered(let measured):
      roundTrip = measured
      recover(at: now)
    case .probeRefused: if silentSince != nil { reach = max(reach, .silent) }
    case .gossip(let isNowLive, let isNewProcess):
      guard isLive != isNowLive else { break }
      isLive = isNowLive
      if isLive {
        // Gossip may come by way of other nodes, so it cannot overrule failed probes. A new process may have another port.
        if unansweredProbes == 0 || isNewProcess { recover(at: now) } else { nextProbe = now }
        returnedAt = now
      } else {
        silentSince = silentSince ?? now
        reach = max(reach, .silent)
      }
    case .tick: break
    }
    if reach == .silent, let silentSince, now - silentSince >= ReachLimits.lostAfter { reach = .lost }
    guard let due = nextProbe, now >= due else { return false }
    // Count probes instead of time, since this node itself may have been stalled.
    if unansweredProbes >= ReachLimits.probes { reach = max(reach, .silent) }
    unansweredProbes += 1
    lastProbe = now
    nextProbe = pauseAfterProbe.map { now + $0 }
    return true
  }

  private var pauseAfterProbe: Duration? {
    // A peer that gossip reports as dead needs no probes, because gossip announces its return.
    guard reach == .reached else { return isLive ? ReachLimits.silentProbeInterval : nil }
    return ReachLimits.probeInterval + (unansweredProbes < ReachLimits.probes ? .zero : roundTrip * 2)
  }

  private mutating func recover(at now: Instant) {
    if reach != .reached, let silentSince, now - silentSince >= ReachLimits.outageMin { returnedAt = now }
    reach = .reached
    silentSince = nil
    unansweredProbes = 0
    nextProbe = nil
  }
}
