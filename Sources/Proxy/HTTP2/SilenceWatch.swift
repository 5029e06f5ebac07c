import Primitives
import SnapshotModel

/// Decides when the peer of an HTTP/2 connection gets a PING, and when it has missed one. Any bytes count as the answer.
struct SilenceWatch: Sendable {
  enum Peer: Sendable {
    /// It may take frequent pings for an attack (gRPC, `too_many_pings`), so it gets one only with a request.
    case application
    case node
    /// A node of another site. The borders notice first that the line is silent.
    case site
    /// The same, on a connection that hears no news from the borders any more. It applies their rule itself.
    case retiredSite
  }

  struct Ping: Sendable {
    fileprivate let sentAt: Instant
    fileprivate let deadline: Instant
    /// It follows the operator's `http2KeepAlive`.
    let isKeepAlive: Bool
  }

  private(set) var heardAt: Instant
  private var peer: Peer
  /// What holds for this kind of peer, and what the operator has written.
  private var usual: HTTP2KeepAlive
  private let keepAlive: HTTP2KeepAlive?
  private var ping: Ping?
  /// The owner's timer comes back before the next PING can be due.
  private var isWatching: Bool = false

  init(of peer: Peer, keepAlive: HTTP2KeepAlive?, at now: Instant) {
    (self.peer, self.keepAlive, heardAt, usual) = (peer, keepAlive, now, Self.rule(for: peer))
  }

  private static func rule(for peer: Peer) -> HTTP2KeepAlive {
    switch peer {
    case .application: HTTP2KeepAlive(interval: ProxyLimits.silenceBeforePing, timeout: ProxyLimits.pingTime)
    case .node: HTTP2KeepAlive(interval: ProxyLimits.silenceOfNode, timeout: ProxyLimits.pingTimeOfNode)
    case .site: HTTP2KeepAlive(interval: ProxyLimits.silenceOfNode, timeout: ProxyLimits.pingTimeOfSite)
    case .retiredSite: HTTP2KeepAlive(interval: ProxyLimits.silenceOfRetiredSite, timeout: ProxyLimits.pingTimeOfRetiredSite)
    }
  }

  @inline(__always) mutating func hear(at now: Instant) { (heardAt, ping) = (now, nil) }

  /// A connection to another site takes no more requests. The owner has to `look` next.
  mutating func retire() {
    (peer, usual) = (.retiredSite, Self.rule(for: .retiredSite))
    guard let sentAt = ping?.sentAt else { return }
    ping = Ping(sentAt: sentAt, deadline: deadline(ofPingAt: sentAt), isKeepAlive: false)
  }

  /// Whether something new that waits for the peer makes it necessary to `look` now.
  @inline(__always) func needsLook(at now: Instant) -> Bool {
    guard ping == nil, peer != .retiredSite else { return false }
    return now - heardAt > usual.interval || !isWatching && peer != .application && keepAlive == nil
  }

  /// The PING that has had no answer in time.
  func missed(at now: Instant) -> Ping? { ping.flatMap { now >= $0.deadline ? $0 : nil } }

  /// After a missed PING, if the connection stays.
  mutating func forgetPing() { ping = nil }

  /// Returns whether to send a PING now, and after what time to look again.
  ///
  /// - Parameters:
  ///   - isAwaited: somebody waits for the peer.
  ///   - withRequest: a request goes out now.
  mutating func look(at now: Instant, isAwaited: Bool, withRequest: Bool) -> (sendsPing: Bool, again: Duration?) {
    let isUsual = isAwaited && (peer == .retiredSite || peer != .application && keepAlive == nil)
    let rule = isUsual ? usual : keepAlive
    let (silence, wasAsking) = (now - heardAt, ping != nil)
    if !wasAsking, isUsual || withRequest, silence >= usual.interval {
      ping = Ping(sentAt: now, deadline: deadline(ofPingAt: now), isKeepAlive: false)
    } else if !wasAsking, !isUsual, let keepAlive, silence >= keepAlive.interval {
      ping = Ping(sentAt: now, deadline: now + keepAlive.timeout, isKeepAlive: true)
    }
    isWatching = isUsual && ping == nil
    guard let ping else { return (false, rule.map { $0.interval - silence }) }
    // No new request will have a retired connection looked at, once the answer has come.
    return (!wasAsking, peer == .retiredSite ? min(ping.deadline - now, usual.interval) : ping.deadline - now)
  }

  private func deadline(ofPingAt sentAt: Instant) -> Instant {
    guard peer == .retiredSite else { return sentAt + usual.timeout }
    // The silence before a late PING counts, too.
    return max(heardAt + usual.interval + usual.timeout, sentAt + usual.interval)
  }
}
