import Primitives
import SnapshotModel

/// Decides when to send a PING on an HTTP/2 connection, and when the peer has failed to answer. Any bytes count as an answer.
///
/// An application may be too busy to answer a PING, or may take PINGs for an attack (gRPC, `too_many_pings`). So an application
/// gets PINGs only if the operator has configured `http2KeepAlive`.
///
/// A connection to another site gets PINGs by default, but one connection cannot tell a short pause from a failure. So the
/// borders, which carry the traffic between sites, report when a path has changed or a peer is gone, and such a report sets a
/// new deadline for the answer.
struct SilenceWatch: Sendable {
  /// The reason for a liveness check.
  enum Cause: Sendable {
    case timer
    case request
    /// The borders report that the paths to the peer's site have changed, or that the peer is gone.
    case pathChange
  }

  struct Ping: Sendable {
    fileprivate let sentAt: Instant
    fileprivate let deadline: Instant
    /// Whether this PING was sent because of the configured `http2KeepAlive`.
    let isKeepAlive: Bool
  }

  private(set) var heardAt: Instant
  /// The default PING settings towards another site; nil for any other peer.
  private let sitePings: HTTP2KeepAlive?
  /// The operator's `http2KeepAlive`.
  private let keepAlive: HTTP2KeepAlive?
  private var ping: Ping?
  /// Whether the connection's timer is already set to fire before the next PING is due.
  private var isWatching: Bool = false

  init(isToSite: Bool, keepAlive: HTTP2KeepAlive?, at now: Instant) {
    self.keepAlive = keepAlive
    heardAt = now
    sitePings = isToSite ? HTTP2KeepAlive(interval: ProxyLimits.silenceOfSite, timeout: ProxyLimits.pingTimeOfSite) : nil
  }

  @inline(__always) mutating func hear(at now: Instant) {
    heardAt = now
    ping = nil
  }

  /// Whether a new request requires an immediate liveness check with `look`.
  @inline(__always) func needsLook(at now: Instant) -> Bool {
    guard let sitePings, ping == nil else { return false }
    return now - heardAt > sitePings.interval || (!isWatching && keepAlive == nil)
  }

  /// The PING that has had no answer in time.
  func missed(at now: Instant) -> Ping? { ping.flatMap { now >= $0.deadline ? $0 : nil } }

  /// Clears a missed PING when the connection is kept open.
  mutating func forgetPing() { ping = nil }

  /// Returns whether to send a PING now, and after what time to look again.
  ///
  /// - Parameter isAwaited: whether a request is waiting for the peer.
  mutating func look(at now: Instant, for cause: Cause, isAwaited: Bool) -> (sendsPing: Bool, again: Duration?) {
    let usesSitePings = isAwaited && sitePings != nil && keepAlive == nil
    let silence = now - heardAt
    let hadPendingPing = ping != nil
    // A path change sets a new deadline even for a pending PING. Otherwise a PING is due after an interval of silence.
    if cause == .pathChange, isAwaited, let sitePings {
      let sentAt = ping?.sentAt ?? now
      let deadline = max(heardAt + sitePings.interval, sentAt) + ProxyLimits.pingTimeAfterPathChange
      ping = Ping(sentAt: sentAt, deadline: deadline, isKeepAlive: false)
    } else if !hadPendingPing, usesSitePings || cause == .request, let sitePings, silence >= sitePings.interval {
      ping = Ping(sentAt: now, deadline: now + sitePings.timeout, isKeepAlive: false)
    } else if !hadPendingPing, let keepAlive, silence >= keepAlive.interval {
      ping = Ping(sentAt: now, deadline: now + keepAlive.timeout, isKeepAlive: true)
    }
    isWatching = usesSitePings && ping == nil
    guard let ping else { return (false, (usesSitePings ? sitePings : keepAlive).map { $0.interval - silence }) }
    // Check again early: the ACK may come well before the deadline, and the next PING must precede any path update.
    guard usesSitePings, let sitePings else { return (!hadPendingPing, ping.deadline - now) }
    return (!hadPendingPing, min(ping.deadline - now, sitePings.interval))
  }
}
