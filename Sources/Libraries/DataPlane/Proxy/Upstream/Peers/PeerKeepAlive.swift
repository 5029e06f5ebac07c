import Networking

/// Enables TCP keepalive on a node-to-node connection that carries idle tunnels.
///
/// A PING that is lost in a cut would be retransmitted ever more slowly, and stall the connection long after the cut has ended.
/// TCP's keepalive probes leave nothing behind.
enum TunnelLiveness {
  private static let firstProbeSeconds: Int32 = 30
  private static let probeIntervalSeconds: Int32 = 10

  /// Enables keepalive on the socket, unless it already has a configured `tcpKeepalive`.
  static func watch(_ descriptor: Int32) {
    guard DefaultKeepAlive.start(on: descriptor, after: firstProbeSeconds, interval: probeIntervalSeconds) else { return }
    TCPUserTimeout.outlastPause(descriptor)
  }
}
