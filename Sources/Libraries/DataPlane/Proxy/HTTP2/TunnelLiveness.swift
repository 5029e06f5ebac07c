import Networking

/// Lets the kernel watch a connection to another node that carries idle tunnels.
///
/// A PING that is lost in a cut would be retransmitted ever more slowly, and stall the connection long after the cut has ended.
/// TCP's keepalive probes leave nothing behind.
enum TunnelLiveness {
  private static let firstProbeSeconds: Int32 = 30
  private static let probeIntervalSeconds: Int32 = 10

  /// Leaves a socket alone that has an operator's `tcpKeepalive`.
  static func watch(_ descriptor: Int32) {
    guard DefaultKeepAlive.start(on: descriptor, after: firstProbeSeconds, interval: probeIntervalSeconds) else { return }
    SilentLine.outlastPause(descriptor)
  }
}
