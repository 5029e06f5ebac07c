import CLinux
import Glibc

/// The node's own TCP keepalives, which give way to an operator's `tcpKeepalive`.
enum DefaultKeepAlive {
  private static func start(on descriptor: Int32, every seconds: Int32) {
    var isOn = Int32(0)
    var size = socklen_t(MemoryLayout<Int32>.size)
    guard getsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &isOn, &size) == 0, isOn == 0 else { return }
    _ = cl_set_keep_alive(descriptor, seconds, seconds, 0)
  }

  static func start(onIdle descriptor: Int32) { start(on: descriptor, every: ProxyLimits.idleKeepAliveSeconds) }

  static func start(onHalfClosed descriptor: Int32) { start(on: descriptor, every: ProxyLimits.halfCloseKeepAliveSeconds) }
}
