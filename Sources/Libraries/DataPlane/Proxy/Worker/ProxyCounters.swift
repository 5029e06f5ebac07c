/// Plain counts of one worker; added up over workers for `status` and metrics.
public struct ProxyCounters: Sendable, Hashable {
  public var connectionsAccepted: UInt64 = 0
  /// Connections closed immediately because a worker was at its limit.
  public var connectionsRefused: UInt64 = 0
  /// Idle, and closed to make room for others.
  public var connectionsEvicted: UInt64 = 0
  /// Stalled, and reset while memory was short.
  public var streamsDropped: UInt64 = 0
  public var acceptsExhausted: UInt64 = 0
  public var handshakeFailures: UInt64 = 0
  /// TLS handshakes with clients, and those of them that continued an earlier session.
  public var handshakes: UInt64 = 0
  public var handshakesResumed: UInt64 = 0
  public var headerTimeouts: UInt64 = 0
  public var http2Connections: UInt64 = 0
  /// Connections whose peer broke HTTP/2.
  public var http2Errors: UInt64 = 0
  public var requests: UInt64 = 0
  public var requestsRefused: UInt64 = 0
  public var localReplies: UInt64 = 0
  public var retries: UInt64 = 0
  /// Mirrored requests that were dropped because too many were in flight.
  public var mirrorsDropped: UInt64 = 0
  public var upstreamConnects: UInt64 = 0
  public var upstreamConnectFailures: UInt64 = 0
  /// TLS handshakes with servers and other nodes, and those of them that continued an earlier session.
  public var upstreamHandshakes: UInt64 = 0
  public var upstreamHandshakesResumed: UInt64 = 0
  /// Open now, idle ones included.
  public var upstreamConnections: Int64 = 0
  public var lastHandshakeFailure: String?

  /// Counts a handshake with a client. `resumed` is nil for a connection without TLS, which is not counted.
  mutating func shookHands(resumed: Bool?) {
    guard let resumed else { return }
    handshakes += 1
    if resumed { handshakesResumed += 1 }
  }

  /// Counts a handshake with a server or another node. `resumed` is nil for a connection without TLS, which is not counted.
  mutating func shookHandsUpstream(resumed: Bool?) {
    guard let resumed else { return }
    upstreamHandshakes += 1
    if resumed { upstreamHandshakesResumed += 1 }
  }

  mutating func add(_ other: ProxyCounters) {
    connectionsAccepted &+= other.connectionsAccepted
    connectionsRefused &+= other.connectionsRefused
    connectionsEvicted &+= other.connectionsEvicted
    streamsDropped &+= other.streamsDropped
    acceptsExhausted &+= other.acceptsExhausted
    handshakeFailures &+= other.handshakeFailures
    handshakes &+= other.handshakes
    handshakesResumed &+= other.handshakesResumed
    headerTimeouts &+= other.headerTimeouts
    http2Connections &+= other.http2Connections
    http2Errors &+= other.http2Errors
    requests &+= other.requests
    requestsRefused &+= other.requestsRefused
    localReplies &+= other.localReplies
    retries &+= other.retries
    mirrorsDropped &+= other.mirrorsDropped
    upstreamConnects &+= other.upstreamConnects
    upstreamConnectFailures &+= other.upstreamConnectFailures
    upstreamHandshakes &+= other.upstreamHandshakes
    upstreamHandshakesResumed &+= other.upstreamHandshakesResumed
    upstreamConnections &+= other.upstreamConnections
    lastHandshakeFailure = lastHandshakeFailure ?? other.lastHandshakeFailure
  }
}
