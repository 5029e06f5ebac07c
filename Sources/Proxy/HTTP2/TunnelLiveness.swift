import Glibc

/// Lets the kernel watch a connection to another node that carries idle tunnels.
///
/// A PING that is lost in a cut would be retransmitted ever more slowly, and stall the connection long after the cut has ended.
/// TCP's keepalive probes leave nothing behind.
enum TunnelLiveness {
  /// Seconds without a sign of the other host after which its tunnels end: beyond the retransmission that follows a cut of a minute.
  private static let silenceSeconds: Int32 = 150
  private static let firstProbeSeconds: Int32 = 30
  private static let probeIntervalSeconds: Int32 = 10
  /// The longest pause between retransmissions, and so the longest stall after a cut.
  private static let retransmissionMilliseconds: Int32 = 3_000
  /// `TCP_RTO_MAX_MS`, since Linux 6.15.
  private static let retransmissionOption: Int32 = 44

  /// Leaves a socket alone that has an operator's `tcpKeepalive`.
  static func watch(_ descriptor: Int32) {
    guard DefaultKeepAlive.start(on: descriptor, after: firstProbeSeconds, interval: probeIntervalSeconds) else { return }
    // It takes the place of the numbers of probes and retransmissions.
    set(TCP_USER_TIMEOUT, to: silenceSeconds * 1_000, on: descriptor)
    set(retransmissionOption, to: retransmissionMilliseconds, on: descriptor)
  }

  private static func set(_ option: Int32, to value: Int32, on descriptor: Int32) {
    var value = value
    _ = setsockopt(descriptor, Int32(IPPROTO_TCP), option, &value, socklen_t(MemoryLayout<Int32>.size))
  }
}
