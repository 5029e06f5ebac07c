import CLinux
import Networking
import Traffic

/// The TCP keepalive settings that both ends of every connection between nodes use from the start.
///
/// Keepalives stop a firewall from forgetting an idle connection, and let `PeerWatch` notice a silent peer even if no data is
/// being sent. Normally `PeerWatch` ends a dead connection. The kernel's timeout ends a connection in only two cases: the
/// connection has no streams, or the operator has configured a shorter timeout than the default.
struct PeerKeepAlive: Equatable {
  static let usual = PeerKeepAlive(patience: ReachLimits.lostAfter)

  private let idle: Duration
  private let timeout: Duration

  /// - Parameter idle: an operator's time before the first keepalive, which holds if it is shorter than the usual one.
  init(patience: Duration, idle: Duration? = nil) {
    self.idle = min(idle ?? ReachLimits.keepAliveIdle, ReachLimits.keepAliveIdle, patience / 2)
    let isEarly = patience < ReachLimits.lostAfter
    // The kernel counts from the last packet, which may have come before the silence began.
    timeout = isEarly ? patience : max(patience, ReachLimits.lostWithoutOtherAfter) + ReachLimits.keepAliveIdle
  }

  func apply(to descriptor: Int32) {
    let interval = Int32(ReachLimits.keepAliveInterval.components.seconds)
    _ = cl_set_keep_alive(descriptor, Int32(max(1, idle.components.seconds)), interval, 0)
    TCPUserTimeout.outlastPause(descriptor, of: timeout)
  }
}
