import Primitives

/// Applies a peer's reachability to one end of a connection, and reports late responses as evidence for it.
///
/// A PING tells a slow application from a silent node. A connection that answers is never given up, whatever is said of its peer.
public struct ConnectionReach: Sendable {
  public struct Verdict: Sendable {
    public var sendsPing: Bool = false
    /// The peer's answer is late.
    public var isLate: Bool = false
    /// `silent` is a suspicion, which ends no call. `lost` ends the connection.
    public var reach: Reach = .reached
    /// The peer is lost, and the connection has not shown since that it works all the same.
    public var sharesLoss: Bool = false
    /// The time until the next check.
    public var again: Duration = ReachLimits.quietCheckInterval
  }

  /// What the kernel knows of the connection.
  public struct Line: Sendable {
    let roundTrip: Duration
    /// A lower bound on how long the connection's keepalives or retransmissions have been unanswered; nil if none is outstanding.
    let unanswered: Duration?
    /// How long ago the kernel sent a packet that has had time enough for an answer, and has got none.
    let sinceFailedTry: Duration?
    let sinceAcknowledgement: Duration

    /// - Parameter sinceRetransmission: nil unless the latest retransmission is unanswered.
    public init(
      roundTrip: Duration, unansweredKeepAlives: Int = 0, sinceRetransmission: Duration? = nil,
      sinceAcknowledgement: Duration = .zero
    ) {
      self.roundTrip = roundTrip
      self.sinceAcknowledgement = sinceAcknowledgement
      let isUnanswered: Bool = unansweredKeepAlives > 0 || sinceRetransmission != nil
      unanswered = isUnanswered ? ReachLimits.keepAliveInterval * max(0, unansweredKeepAlives - 1) : nil
      if let sinceRetransmission {
        sinceFailedTry = sinceRetransmission >= ReachLimits.proofIfLost ? sinceRetransmission : nil
      } else {
        // The latest keepalive may have left just now, so the one before it counts.
        sinceFailedTry = unansweredKeepAlives > 1 ? ReachLimits.keepAliveInterval * 2 : nil
      }
    }
  }

  private enum Return { case sameProcess, newProcess }

  public private(set) var peer: Reach = .reached
  private var peerLostAt: Instant?
  /// How the peer has come back, until the connection has answered.
  private var peerReturn: Return?
  private let shortestInterval: Duration
  private var calledAt: Instant
  /// When the SYN or the PING was sent that has had no answer.
  private var askedAt: Instant?
  private var unacknowledgedSince: Instant?
  /// When the peer last came back. If it has fallen silent again since, when the longest such gap would end.
  private var gapEndsAt: Instant = .zero
  /// The next check is due within `shortestInterval`, so a new call need not bring it forward.
  private var isCheckNear: Bool = true
  private var checkDueAt: Instant?

  /// - Parameter toleratesPings: false for a workload's own Envoy or gRPC server, which may take many pings for an attack.
  public init(connectingAt now: Instant, toleratesPings: Bool) {
    shortestInterval = toleratesPings ? ReachLimits.pingInterval.lowerBound : ReachLimits.pingInterval.upperBound
    calledAt = now
    askedAt = now
  }

  /// The peer is back from a silence, but has not answered on this connection since.
  public var awaitsProofOfReturn: Bool { peerReturn != nil && askedAt != nil }

  @inline(__always) public mutating func hear() { askedAt = nil }

  /// Records that a request is waiting. Returns the delay until the next check if that must be brought forward.
  @inline(__always) public mutating func noteCall(at now: Instant) -> Duration? {
    calledAt = now
    return exchange(&isCheckNear, with: true) ? nil : shortestInterval
  }

  /// Applies a change of the peer's reachability. When the peer returns, the owner must send a PING.
  public mutating func follow(_ new: Reach, isNewProcess: Bool, at now: Instant) {
    if awaitsProofOfReturn { gapEndsAt = now + ReachLimits.gapMax }
    peer = new
    peerLostAt = new == .lost ? now : nil
    peerReturn = nil
    guard new == .reached else { return }
    peerReturn = isNewProcess ? .newProcess : .sameProcess
    askedAt = now
    gapEndsAt = now
  }

  /// Stops the checks until the next `noteCall`, because the connection carries nothing.
  public mutating func rest() {
    isCheckNear = false
    checkDueAt = nil
  }

  /// Decides what the connection does next. If an answer is needed and no PING is outstanding, the verdict says when to send
  /// one. Otherwise it judges how long a PING or the kernel has waited beyond the round-trip time: the connection is first
  /// late, then silent, and finally lost. It is silent and lost sooner if the peer's whole node is.
  ///
  /// - Parameters:
  ///   - isAwaited: a call waits for the peer. Other connections are left to the kernel's keepalives, because TCP would
  ///     retransmit a lost PING ever more slowly, and stall the connection long after a cut has ended.
  ///   - patience: the silence that ends the connection; nil if something else decides that.
  public mutating func check(
    at now: Instant, heardAt: Instant, isAwaited: Bool, patience: () -> Duration?, line: () -> Line
  ) -> Verdict {
    var verdict = Verdict()
    defer {
      isCheckNear = verdict.again <= shortestInterval
      checkDueAt = now + verdict.again
    }
    discountOwnStall(at: now)
    if askedAt == nil { peerReturn = nil }
    if let since = unacknowledgedSince, heardAt > since { unacknowledgedSince = nil }
    // The peer's node has been silent for longer than the patience. It had been so for `lostAfter` when it counted as lost.
    let isPeerOverdue = peerLostAt.flatMap { lostAt in patience().map { now - lostAt + ReachLimits.lostAfter >= $0 } } ?? false
    if askedAt == nil, isAwaited || isPeerOverdue {
      // The longer the peer has kept answering since the last call, the more rarely it is asked.
      let interval = min(max(heardAt - calledAt, shortestInterval), ReachLimits.pingInterval.upperBound)
      verdict.sendsPing = now - heardAt >= interval
      verdict.again = verdict.sendsPing ? ReachLimits.probeInterval : interval - (now - heardAt)
      if verdict.sendsPing { askedAt = now }
      return verdict
    }
    let line = line()
    guard let silence = silence(on: line, at: now) else { return verdict }
    // A peer that has just come back is not late for what it missed.
    let overdue = (peerReturn == nil ? silence : min(silence, now - (askedAt ?? now))) - line.roundTrip
    let longestPause = isAwaited ? ReachLimits.awaitedProbeInterval : ReachLimits.silentProbeInterval
    verdict.isLate = overdue >= ReachLimits.probeInterval
    verdict.again = min(max(overdue / 4, ReachLimits.probeInterval), longestPause)
    let isSuspected = peer != .reached || peerReturn != nil
    if overdue >= (isSuspected ? ReachLimits.proofIfSilent : ReachLimits.stalledAfter) { verdict.reach = .silent }
    verdict.sharesLoss = peerLostAt.map { heardAt <= $0 } ?? false
    let isLost: Bool =
      if isPeerOverdue && verdict.sharesLoss {
        overdue >= ReachLimits.proofIfLost
      } else if peerReturn == .newProcess {
        // A firewall on the restarted host may drop this connection's packets, so that no reset ever comes.
        overdue >= ReachLimits.proofIfRestarted
      } else if let patience = patience().map({ max($0, ReachLimits.lostAfter) }) {
        silence - line.roundTrip >= patience && !mayResume(line, after: patience, at: now)
      } else {
        false
      }
    if isLost { verdict.reach = .lost }
    return verdict
  }

  /// Time during which this node itself was stalled does not count against the peer.
  private mutating func discountOwnStall(at now: Instant) {
    guard let checkDueAt, now > checkDueAt else { return }
    askedAt = askedAt.map { min(now, $0 + (now - checkDueAt)) }
    unacknowledgedSince = unacknowledgedSince.map { min(now, $0 + (now - checkDueAt)) }
  }

  /// How long a PING or the kernel has waited for an answer.
  private mutating func silence(on line: Line, at now: Instant) -> Duration? {
    unacknowledgedSince = line.unanswered.map { atLeast in
      let silence = min(unacknowledgedSince.map { now - $0 } ?? atLeast, line.sinceAcknowledgement)
      return now + silence * -1
    }
    return [askedAt, unacknowledgedSince].compactMap { $0.map { now - $0 } }.max()
  }

  /// Before Linux 6.15, TCP doubles its pauses without a useful bound, so a connection stays silent long after a gap. It is
  /// therefore kept until the kernel has tried in vain after the gap's end. Gossip may report a return by way of other nodes,
  /// so a return earns the connection only that one try, and all returns together add at most one gap to its patience.
  private func mayResume(_ line: Line, after patience: Duration, at now: Instant) -> Bool {
    guard let unacknowledgedSince else { return false }
    guard let sinceFailedTry = line.sinceFailedTry else { return true }
    let firstGapEnd: Instant = unacknowledgedSince + ReachLimits.gapMax
    let lastGapEnd: Instant = min(max(firstGapEnd, gapEndsAt), firstGapEnd + patience)
    return now - lastGapEnd < sinceFailedTry
  }
}
